package storetest

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func requireLag(t *testing.T, c rocketstore.Cursor, want int64) {
	t.Helper()
	lag, err := c.Lag(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, lag)
}

func TestCursorResumesAfterTheLastSavedCommit(t *testing.T) {
	for name, save := range map[string]func(*rocketstore.Store, context.Context) error{
		"close":      (*rocketstore.Store).Close,
		"checkpoint": (*rocketstore.Store).Checkpoint,
		"save":       func(s *rocketstore.Store, _ context.Context) error { return s.SaveConsumerOffsets() },
		"interval":   func(*rocketstore.Store, context.Context) error { time.Sleep(11 * time.Second); return nil },
	} {
		for _, hold := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, HoldDelayed %t", name, hold), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					o := small()
					o.FS, o.HoldDelayed = memfs.New(), hold
					s := open(t, "", o)
					putNumbered(t, s, 0, 5)
					c := s.Cursor("T", "G", 0)
					for r, err := range c.Tail(t.Context()) {
						require.NoError(t, err)
						require.NoError(t, c.Commit(r))
						if r.QueueOffset == 1 {
							break
						}
					}
					require.NoError(t, save(s, t.Context()))
					require.NoError(t, s.Abandon())
					s = open(t, "", o)
					require.Equal(t, []progress.Offset{{Topic: "T", Group: "G", Offset: 2}}, (*assembly.Store)(s).ConsumerOffsets())
					c = s.Cursor("T", "G", 0)
					require.Equal(t, span(2, 5), follow(c.Messages()).numbers)
					require.Equal(t, span(2, 5), follow(c.Tail(t.Context())).numbers)
					requireLag(t, c, 3)
				})
			})
		}
	}
}

func TestCursorCommitsOnlyForwardAndInItsOwnQueue(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		c, r := s.Cursor("T", "G", 0), commitlog.Record{Topic: []byte("T"), QueueOffset: 4}
		require.Equal(t, rocketstore.FromOldest, c.Offset())
		require.NoError(t, c.Commit(r))
		r.QueueOffset = 2
		require.NoError(t, c.Commit(r))
		require.ErrorContains(t, s.Cursor("U", "G", 0).Commit(r), "the cursor reads")
		require.ErrorContains(t, s.Cursor("T", "G", 1).Commit(r), "the cursor reads")
		require.ErrorContains(t, s.Cursor("T", "a@b", 0).Commit(r), "invalid group")
		require.ErrorContains(t, s.Cursor("T", "", 0).Commit(r), "invalid group")
		require.ErrorContains(t, s.Cursor("T", names.TransactionGroup, 0).Commit(r), "reserved")
		require.Equal(t, []progress.Offset{{Topic: "T", Group: "G", Offset: 5}}, (*assembly.Store)(s).ConsumerOffsets())
	})
}

func TestLagIsNeverNegativeAndIgnoresDeletedMessages(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		c := s.Cursor("T", "G", 0)
		requireLag(t, c, 0)
		putNumbered(t, s, 0, 30)
		requireLag(t, c, 30)
		s.SetConsumerOffset("T", "G", 0, 99)
		requireLag(t, c, 0)
		s.SetConsumerOffset("T", "G", 0, 1)
		gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		requireLag(t, c, 30-gone.Messages)
	})
}

func TestCursorWaitsPastMessagesThatWereReadAndThenLost(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, o *rocketstore.Options) {
		putNumbered(t, s, 0, 3)
		s.SetConsumerOffset("T", "G", 0, 5)
		saveAndCrash(t, s)
		s = open(t, "", o)
		f := follow(s.Cursor("T", "G", 0).Tail(t.Context()))
		putNumbered(t, s, 5, 7)
		synctest.Wait()
		require.Empty(t, f.errs)
		require.Equal(t, span(5, 7), f.numbers)
	})
}

func TestAQueueThatWasLostWholeDoesNotReuseOffsetsThatWereRead(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, o *rocketstore.Options) {
		putNumbered(t, s, 0, 1)
		s.SetConsumerOffset("Lost", "G", 0, 5)
		require.NoError(t, s.SaveConsumerOffsets())
		require.NoError(t, s.Abandon())
		s = open(t, "", o)
		f := follow(s.Cursor("Lost", "G", 0).Tail(t.Context()))
		put, err := s.Put(t.Context(), msg("Lost", 0, "5", "", ""))
		require.NoError(t, err)
		require.EqualValues(t, 5, put.QueueOffset)
		synctest.Wait()
		require.Equal(t, []int{5}, f.numbers)
	})
}

func TestCursorMessagesReportsAPositionOutsideTheQueue(t *testing.T) {
	withSmallStore(t, func(t *testing.T, s *rocketstore.Store, _ *rocketstore.Options) {
		putNumbered(t, s, 0, 30)
		gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
		for offset, readable := range map[int64]int64{1: 30 - gone.Messages, 99: 0} {
			s.SetConsumerOffset("T", "G", 0, offset)
			var errs []error
			for _, err := range s.Cursor("T", "G", 0).Messages() {
				errs = append(errs, err)
			}
			want := make([]error, 1+readable)
			want[0] = &rocketstore.OffsetError{Topic: "T", Min: gone.Messages, Max: 30, Offset: offset}
			require.Equal(t, want, errs)
		}
	})
}
