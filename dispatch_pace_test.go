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

func TestFollowedDispatchRestsOnlyBehindAFastStream(t *testing.T) {
	for _, tt := range []struct {
		name                   string
		records, size          int64
		within                 time.Duration
		hurried, chores, rests bool
	}{
		{"a fast stream", 1000, 200, time.Millisecond, false, false, true},
		{"work is left", 1000, 200, time.Millisecond, false, true, false},
		{"a reader waits", 1000, 200, time.Millisecond, true, false, false},
		{"a slow stream", 1000, 200, time.Second, false, false, false},
		{"fewer records, but long ones", 1000, 4096, 15 * time.Millisecond, false, false, true},
		{"as few short records", 1000, 1024, 15 * time.Millisecond, false, false, false},
		{"one long record after a pause", 1, 4 << 20, time.Second, false, false, false},
		{"a short burst", 10, 200, time.Microsecond, false, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacer(func() bool { return tt.chores })
			p.followers.Add(1)
			p.rest(streamRecords, 1<<30)
			time.Sleep(tt.within)
			if tt.hurried {
				p.hurry()
			}
			before := time.Now() // the clock is simulated
			p.rest(streamRecords+tt.records, 1<<30+tt.records*tt.size)
			require.Equal(t, tt.rests, time.Now().After(before), tt.name)
		})
	}
}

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
	_, end := bounds(s.queues.Lookup("T", 0))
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
		time.Sleep(briskRest)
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
			require.NoError(t, s.waitReadable(t.Context()))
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
				if before := time.Now(); reader == "Get" {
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

func TestRestWithoutFollowersDependsOnTheRate(t *testing.T) {
	for gap, want := range map[time.Duration]time.Duration{
		time.Microsecond: streamRest, 100 * time.Microsecond: 2 * briskRest, 2 * time.Millisecond: 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPacer(func() bool { return false })
			p.rest(streamRecords, 0)
			time.Sleep(1000 * gap)
			before := time.Now() // the clock is simulated
			p.rest(streamRecords+1000, 0)
			p.rest(streamRecords+1001, 0) // too few records for a new measurement
			require.Equal(t, want, time.Since(before), gap)
		})
	}
}

func TestDispatchFinishesItsChoreWithoutNewRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := 3
		p := newPacer(func() bool { left--; return left > 0 })
		p.rest(streamRecords, 0)
		time.Sleep(time.Millisecond)
		for _, busy := range []bool{true, true, false, false} {
			require.Equal(t, busy, p.rest(1000, 0))
		}
		require.Zero(t, left)
	})
}
