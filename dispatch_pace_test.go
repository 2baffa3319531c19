package rocketstore

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// putBriskly puts 200 messages, ten in each millisecond of the simulated clock. It calls check after each.
func putBriskly(t *testing.T, s *Store, check func(offset int64)) {
	t.Helper()
	for range 200 {
		res, err := s.Put(t.Context(), &message.Message{Topic: "T"})
		require.NoError(t, err)
		synctest.Wait()
		check(res.QueueOffset)
		time.Sleep(100 * time.Microsecond)
	}
}

func openInMemory(t *testing.T, queued func(QueuedUnit)) *Store {
	t.Helper()
	s, err := Open("", &Options{FS: memfs.New(), SegmentSize: 1 << 20, NoIndex: true, Queued: queued})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close(context.Background())) })
	return s
}

// queueEnd returns the end of the queue without waking dispatch.
func queueEnd(s *Store) int64 {
	_, end := s.core().Stored(s.core().Queues().Lookup("T", 0))
	return end
}

func TestDispatchTakesBriskPutsInStepsIfNobodyFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, behind := openInMemory(t, nil), int64(0)
		for _, err := range s.Tail(t.Context(), "T", 0, 1) { // a loop that has ended does not count
			require.ErrorAs(t, err, new(*OffsetError))
		}
		putBriskly(t, s, func(offset int64) { behind = max(behind, offset+1-queueEnd(s)) })
		require.InDelta(t, 40, behind, 1)
		time.Sleep(4 * time.Millisecond) // one rest
		require.EqualValues(t, 200, queueEnd(s), "the last puts need no reader to get into their queue")
	})
}

func TestNoReaderWaitsForTheRestBehindBriskPuts(t *testing.T) {
	for _, reader := range []string{"Get", "Tail", "Queued"} {
		synctest.Test(t, func(t *testing.T) {
			var seen atomic.Int64
			var hook func(QueuedUnit)
			if reader == "Queued" {
				hook = func(u QueuedUnit) { seen.Store(u.QueueOffset) }
			}
			s := openInMemory(t, hook)
			putBriskly(t, s, func(int64) {})
			require.NoError(t, s.core().WaitReadable(t.Context()))
			synctest.Wait() // the reader comes during a rest
			if reader == "Tail" {
				go func() {
					for r, err := range s.Tail(t.Context(), "T", 0, FromEnd) {
						if err == nil {
							seen.Store(r.QueueOffset)
						}
					}
				}()
				synctest.Wait()
			}
			putBriskly(t, s, func(offset int64) {
				before := time.Now()
				if reader == "Get" {
					res, err := s.Get(t.Context(), GetRequest{Topic: "T", Offset: offset})
					require.NoError(t, err)
					require.Zero(t, time.Since(before)) // the clock is simulated
					seen.Store(res.Next - 1)
					res.Release()
				}
				require.Equal(t, offset, seen.Load(), reader)
			})
		})
	}
}
