package storetest

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// The runtime keeps a sync.Pool for one more collection, with the struct around it and all that its items point to.
// A closed store would then count as live. With a high GOGC, a program that opens one store after another would run out of memory.
func TestOneCollectionFreesAClosedStore(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	var disk weak.Pointer[memfs.FS] // each part of the store points to it
	synctest.Test(t, func(t *testing.T) {
		o, fsys := small(), memfs.New()
		o.FS, disk = fsys, weak.Make(fsys)
		for range 2 { // the second opening finds queues
			s, err := rocketstore.Open("", o)
			require.NoError(t, err)
			useEachPool(t, s)
			require.NoError(t, s.Close(t.Context()))
		}
	})
	runtime.GC()
	freed := disk.Value() == nil
	require.True(t, freed)
}

func useEachPool(t *testing.T, s *rocketstore.Store) {
	t.Helper()
	timed := &message.Message{Topic: "T", Body: []byte("later")}
	timed.SetDeliverAt(time.Now().Add(time.Hour))
	_, err := s.Put(t.Context(), timed)
	require.NoError(t, err)

	b := s.NewBatch()
	for range 3 {
		b.Put(&message.Message{Topic: "T", Body: []byte("now")})
	}
	_, err = b.Commit(t.Context())
	require.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, err = s.Poll(ctx, []rocketstore.GetRequest{{Topic: "Empty"}})
	require.ErrorIs(t, err, context.DeadlineExceeded)

	got, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T"})
	require.NoError(t, err)
	require.NotEmpty(t, got.Records)
	got.Release()

	q, err := workqueue.Open(s, "T", "workers", nil)
	require.NoError(t, err)
	jobs, err := q.Receive(t.Context(), 3)
	require.NoError(t, err)
	for _, j := range jobs {
		require.NoError(t, j.Ack(t.Context()))
	}
	require.NoError(t, q.Close(t.Context()))
}
