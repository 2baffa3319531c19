package restore_test

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

// roundTrips delays each request, and returns how many there were, and how many delays have passed one after another.
func (s *site) roundTrips(work func(*site)) (requests, inTurn int) {
	var mu sync.Mutex
	starts := map[time.Time]bool{}
	s = s.cloned()
	s.bucket.SetHook(func(context.Context, buckettest.Op, string) error {
		mu.Lock()
		starts[time.Now()] = true
		mu.Unlock()
		time.Sleep(50 * time.Millisecond)
		return nil
	})
	work(s)
	return s.bucket.Counts().Requests(), len(starts)
}

func TestRestoreVerifyAndPruneSendSeveralRequestsAtOnce(t *testing.T) {
	uploads := longtest.Size(32, 350)
	withSite(t, func(t *testing.T, s *site) {
		for range uploads { // each leaves a full pack, a tail pack and a state
			s.put(long[:11])
			s.upload()
		}
		requireFast := func(name string, work func(*site)) {
			requests, inTurn := s.roundTrips(work)
			t.Logf("%s: %d objects, %d requests, %d in turn", name, len(s.objects()), requests, inTurn)
			require.GreaterOrEqual(t, requests, uploads, name)
			require.Less(t, inTurn, requests/4, name)
		}
		prune := func(age time.Duration) func(*site) {
			return func(s *site) {
				_, err := backups.New(s.bucket, nil).Prune(s.ctx, age, history.PruneOptions{})
				require.NoError(t, err)
			}
		}
		requireFast("restore", func(s *site) {
			require.Equal(t, strings.Repeat(long[:11], uploads), s.restore(backup.Point{}).letters())
		})
		requireFast("verify", func(s *site) { require.Empty(t, s.problems()) })
		requireFast("prune", prune(0))
		s.expire()
		s.upload()
		time.Sleep(time.Hour)
		requireFast("prune by age", prune(time.Minute))
	})
}

// inflated lists each object with 20 MiB.
type inflated struct{ backup.Bucket }

func (b inflated) List(ctx context.Context, prefix string) iter.Seq2[backup.Object, error] {
	return func(yield func(backup.Object, error) bool) {
		for o, err := range b.Bucket.List(ctx, prefix) {
			if !yield(backup.Object{Name: o.Name, Size: 20 << 20}, err) {
				return
			}
		}
	}
}

func TestFewLargeObjectsAreFetchedAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := buckettest.New()
		for i := range int64(10) {
			forged(t, b, pack.Name{Kind: pack.Full, From: i, To: i + 1, Before: pack.Sum(i), After: pack.Sum(i + 1)}, "any")
		}
		l, err := history.List(t.Context(), inflated{b}, nil)
		require.NoError(t, err)
		defer l.FetchAhead(t.Context(), l.States)()
		for i, o := range l.States[:5] {
			_, err := l.State(t.Context(), o)
			require.NoError(t, err)
			synctest.Wait()
			require.Equal(t, i+1+2, b.Counts().Gets)
		}
	})
}

func TestAPruneThatEndsInsideABatchLeavesNoAlarm(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for range 6 {
			s.put(long[:11])
			s.upload()
		}
		s.expire()
		s.upload()
		time.Sleep(time.Hour)
		all := s.prune(time.Minute, true).Deleted
		for _, kept := range all {
			s := s.cloned()
			s.bucket.SetHook(func(_ context.Context, op buckettest.Op, name string) error {
				if op == buckettest.Delete && name == kept {
					return buckettest.ErrRefused
				}
				return nil
			})
			first := s.prune(time.Minute, false)
			require.Contains(t, first.Warnings[0], kept)
			require.Empty(t, s.problems(), kept)
			require.Empty(t, s.histories()[0].Gaps, kept)
			require.Equal(t, s.letters(), s.restore(backup.Point{}).letters())
			s.bucket.SetHook(nil)
			require.ElementsMatch(t, all, slices.Concat(first.Deleted, s.prune(time.Minute, false).Deleted))
		}

		ctx, cancel := context.WithCancel(s.ctx)
		s.bucket.SetHook(func(ctx context.Context, op buckettest.Op, name string) error {
			if op == buckettest.Delete && name == all[1] {
				cancel()
				time.Sleep(time.Second)
			}
			return ctx.Err()
		})
		stopped, err := backups.New(s.bucket, nil).Prune(ctx, time.Minute, history.PruneOptions{})
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, all[:3], stopped.Deleted, "the batch is finished, and no other begins")
	})
}
