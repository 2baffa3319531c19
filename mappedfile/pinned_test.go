package mappedfile_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// pinnedQueue returns three full segments, and a view that pins the second.
func pinnedQueue(t *testing.T) (*mappedfile.Queue, mappedfile.View) {
	t.Helper()
	q, err := mappedfile.Open(faultfs.WithRules(memfs.New(), faultfs.Rules{PinOpenFiles: true}), "q", &mappedfile.Options{SegmentSize: 4096})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, q.Close()) })
	for range 3 {
		_, err := q.Append(make([]byte, 4096))
		require.NoError(t, err)
	}
	v, err := q.View(4096, 10)
	require.NoError(t, err)
	return q, v
}

func TestATruncationWaitsForTheViewThatPinsItsFile(t *testing.T) {
	for _, end := range []int64{100, 5000} { // the file is removed, or replaced
		synctest.Test(t, func(t *testing.T) {
			q, v := pinnedQueue(t)
			done := make(chan error, 1)
			go func() { done <- q.TruncateLive(end) }()
			synctest.Wait()
			require.Empty(t, done)
			v.Release()
			require.NoError(t, <-done)
			require.Equal(t, end, q.Written())
		})
	}
}

func TestAClearedQueueGoesOnOnceItsFilesAreNoLongerPinned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, v := pinnedQueue(t)
		require.ErrorIs(t, q.Clear(4096), inuse.Err)
		v.Release()
		at, err := q.Append([]byte("x"))
		require.NoError(t, err)
		require.EqualValues(t, 4096, at)
	})
}
