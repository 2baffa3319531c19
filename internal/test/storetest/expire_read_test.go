package storetest

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// afterSegment is a log that calls a function after each deletion of a segment.
type afterSegment func()

func (f afterSegment) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("msg=deleted files=[commitlog/")) {
		f()
	}
	return len(line), nil
}

// Retention deletes the segments before it raises the minimum of the queues.
func TestAReadDuringRetentionReportsWhatItSkips(t *testing.T) {
	var s *rocketstore.Store
	var results []rocketstore.PollResult
	s = open(t, golden.TempDir(t), &rocketstore.Options{
		SegmentSize: 4096, QueueSegmentSize: 2000, NoIndex: true,
		Logger: slog.New(slog.NewTextHandler(afterSegment(func() {
			requests := []rocketstore.GetRequest{{Topic: "A"}}
			for range 2 {
				found, _ := s.Poll(t.Context(), requests) // a failure leaves a result out
				results = append(results, found...)
			}
		}), nil)),
	})
	putSome(t, s, 0, 100)
	_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 4096, Files: 1})
	require.NoError(t, err)
	after, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "A"})
	require.NoError(t, err)
	require.Equal(t, rocketstore.OffsetTooSmall, after.Status)

	require.Len(t, results, 2)
	skip, rest := results[0], results[1]
	defer skip.Release()
	defer rest.Release()
	require.ErrorAs(t, skip.Err, new(*rocketstore.OffsetError))
	require.Equal(t, []int64{after.Min, after.Min}, []int64{skip.Min, skip.Next})
	require.NoError(t, rest.Err)
	require.Equal(t, after.Min, rest.Offsets[0])
}

func TestAResultEndsWhereRetentionOvertakesIt(t *testing.T) {
	t.Parallel() // retention waits a second for the borrowed segments
	s := open(t, "", &rocketstore.Options{FS: memfs.New(), SegmentSize: 4096, QueueSegmentSize: 20000, NoIndex: true})
	putSome(t, s, 0, 400)
	asked := 0
	requests := []rocketstore.GetRequest{{Topic: "A", Max: 400, Filter: func(int64) bool {
		asked++
		if asked == 100 {
			_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 8192})
			require.NoError(t, err)
		}
		return true
	}}}
	results, err := s.Poll(t.Context(), requests)
	require.NoError(t, err)
	defer results[0].Release()
	require.Len(t, results[0].Offsets, int(results[0].Next))
	results, err = s.Poll(t.Context(), requests)
	require.NoError(t, err)
	require.ErrorAs(t, results[0].Err, new(*rocketstore.OffsetError))
}
