package broker_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replica"
	"github.com/rocketstore/rocketstore/workqueue"
)

// The master holds its own writes back, so its log does not show that a work queue must go back.
func TestACopyLosesNoJobWhoseCheckPointTheMasterHasSkipped(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	master := rocketstore.Options{FS: memfs.New(), SegmentSize: 1 << 16, QueueSegmentSize: 400, NoIndex: true}
	store, err := rocketstore.Open("", &master)
	require.NoError(t, err)
	_, err = store.Put(ctx, &message.Message{Topic: "Jobs", Body: []byte("open")})
	require.NoError(t, err)
	queue, err := workqueue.Open(store, "Jobs", "g", nil)
	require.NoError(t, err)
	jobs, err := queue.Receive(ctx, 1)
	require.NoError(t, err)
	require.NoError(t, jobs[0].Retry(ctx, time.Hour))
	require.NoError(t, queue.Close(ctx))
	_, err = store.Put(ctx, &message.Message{Topic: "Later"})
	require.NoError(t, err)
	skipTimers(t, store, master.FS)

	master.HoldDelayed = true
	b, err := broker.Start(ctx, &broker.Options{Name: "b", Port: -1, HA: true, Store: master})
	require.NoError(t, err)
	c := &replica.Copy{Master: b.Addr(), Store: rocketstore.Options{FS: memfs.New()}, UntilCaughtUp: true}
	require.NoError(t, c.Run(ctx))
	require.NoError(t, b.Shutdown(ctx))

	store, err = rocketstore.Open("", &c.Store)
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(t.Context())) }()
	queue, err = workqueue.Open(store, "Jobs", "g", nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, queue.Close(t.Context())) }()
	jobs, err = queue.Receive(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, "open", string(jobs[0].Message.Body))
}

// skipTimers closes a store of one segment, destroys its timers and skips the damage.
func skipTimers(t *testing.T, store *rocketstore.Store, disk mappedfile.FS) {
	sizes := map[int64]int32{} // by physical offset
	for r, err := range store.Messages(names.TimerTopic, 0, rocketstore.FromOldest) {
		require.NoError(t, err)
		sizes[r.PhysicalOffset] = r.Size
	}
	require.NoError(t, store.Close(t.Context()))
	segment, err := disk.OpenFile("commitlog/"+mappedfile.SegmentName(0), os.O_RDWR, 0)
	require.NoError(t, err)
	for at, size := range sizes {
		_, err = segment.WriteAt(make([]byte, size), at)
		require.NoError(t, err)
	}
	require.NoError(t, segment.Close())
	fix, err := repair.Open(disk)
	require.NoError(t, err)
	_, err = fix.Skip(t.Context())
	require.NoError(t, err)
	require.NoError(t, fix.Close())
}
