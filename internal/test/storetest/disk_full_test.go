package storetest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// A put that cannot create the next segment has already ended the previous segment. Nothing hangs, and puts work again
// once there is room.
func TestNothingHangsAfterAPutThatFailsAtTheEndOfALogFile(t *testing.T) {
	for _, write := range []mappedfile.WriteMode{mappedfile.Mapped, mappedfile.Pwrite, mappedfile.Staged} {
		for _, policy := range []rocketstore.SyncPolicy{rocketstore.SyncInterval, rocketstore.SyncGroup} {
			t.Run(fmt.Sprintf("mode %v, sync %v", write, policy), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					o := small()
					o.Write, o.Sync = write, policy
					failedRoll(t, o)
				})
			})
		}
	}
}

func failedRoll(t *testing.T, o *rocketstore.Options) {
	fsys := memfs.New()
	o.FS = faultfs.AsDisk(fsys)
	s, err := rocketstore.Open("", o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Abandon() })
	put := func() error {
		_, err := s.Put(t.Context(), msg("T", 0, strings.Repeat("x", 1000), "tag", "key"))
		return err
	}
	require.NoError(t, put())
	time.Sleep(time.Second) // fake clock: lets the next segment and the queue and index files be created
	fsys.Limit(fsys.Used())
	n := 1
	for err = put(); err == nil; err = put() {
		time.Sleep(time.Second) // the dispatch is idle when the put fails
		n++
	}
	require.ErrorIs(t, err, rocketstore.ErrDiskFull)
	require.Greater(t, n, 8, "the log did not reach its second file")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	res, err := s.Get(ctx, rocketstore.GetRequest{Topic: "T", Offset: int64(n)})
	require.NoError(t, err)
	require.Equal(t, rocketstore.OffsetOverflowOne, res.Status)
	for q, err := range s.Queues(ctx) {
		require.NoError(t, err)
		require.Equal(t, int64(n), q.Max)
	}
	found := 0
	for _, err := range s.Query(ctx, rocketstore.QueryRequest{Topic: "T", Key: "key"}) {
		require.NoError(t, err)
		found++
	}
	require.Equal(t, n, found)

	fsys.Limit(0)
	require.NoError(t, put())
	for fsys.Limit(fsys.Used()); err == nil; {
		err = put()
	}
	if err := s.Close(ctx); err != nil {
		require.ErrorIs(t, err, rocketstore.ErrDiskFull)
	}
	require.NoError(t, ctx.Err())
}
