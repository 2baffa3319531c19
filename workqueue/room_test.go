package workqueue_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// fullStore is a store under MaxDisk whose clock can jump. It runs in real time, so that workers can outrun retention.
type fullStore struct {
	*testing.T
	*rocketstore.Store
	disk  *memfs.FS
	limit int64
	skew  atomic.Int64 // ms
	peak  int64        // bytes of the disk
}

func newFullStore(t *testing.T, limit int64) *fullStore {
	s := &fullStore{T: t, disk: memfs.New(), limit: limit}
	var err error
	s.Store, err = rocketstore.Open("", &rocketstore.Options{
		FS: s.disk, Sync: rocketstore.SyncInterval, Retention: rocketstore.Retention{MaxDisk: limit}, Logger: slog.New(slog.DiscardHandler),
		Now: func() int64 { return time.Now().UnixMilli() + s.skew.Load() },
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Abandon() })
	return s
}

func (s *fullStore) open(group string, o workqueue.Options) *workqueue.Queue {
	q, err := workqueue.Open(s.Store, "Jobs", group, &o)
	require.NoError(s.T, err)
	return q
}

// fill puts jobs with some number of keys until one is refused, and returns how many were accepted.
func (s *fullStore) fill(size, keys int) (n int64) {
	for ; ; n++ {
		m := &message.Message{Topic: "Jobs", Body: make([]byte, size)}
		if keys > 0 {
			require.NoError(s.T, m.SetOrderKey(fmt.Sprint("k", n%int64(keys))))
		}
		if _, err := s.PutLoose(s.Context(), m); err != nil {
			require.ErrorIs(s.T, err, rocketstore.ErrDiskFull)
			return n
		}
	}
}

// work runs a handler until done returns true. The clock jumps whenever the workers are idle.
func (s *fullStore) work(q *workqueue.Queue, done func() bool, handler func(context.Context, *workqueue.Job) error) {
	ctx, stop := context.WithTimeout(s.Context(), 5*time.Minute)
	var calls atomic.Int64
	ended := make(chan error)
	go func() {
		o := &workqueue.RunOptions{Workers: 8, Backoff: func(int) time.Duration { return time.Minute }}
		ended <- q.Run(ctx, o, func(ctx context.Context, j *workqueue.Job) error {
			calls.Add(1)
			return handler(ctx, j)
		})
	}()
	for seen := int64(-1); !done() && ctx.Err() == nil; seen = calls.Swap(0) {
		if seen == 0 {
			s.skew.Add(time.Minute.Milliseconds())
		}
		for range 10 {
			time.Sleep(2 * time.Millisecond)
			s.peak = max(s.peak, s.disk.Used())
		}
	}
	stop()
	require.NoError(s.T, <-ended)
	require.True(s.T, done(), "the queue has stalled: %v", s.Err())
	s.Logf("the directory has taken %.2f times the limit", float64(s.peak)/float64(s.limit))
	require.LessOrEqual(s.T, s.peak, s.limit*3/2)
}

func (s *fullStore) requirePutsWork() {
	require.Eventually(s.T, func() bool {
		_, err := s.Put(s.Context(), &message.Message{Topic: "Jobs"})
		return err == nil
	}, time.Minute, 10*time.Millisecond)
}

func TestHalfOfMaxDiskHoldsJobsOfOneKiB(t *testing.T) {
	for _, limit := range longtest.Size([]int64{8 << 20}, []int64{8 << 20, 64 << 20}) {
		s := newFullStore(t, limit)
		s.open("workers", workqueue.Options{})
		require.GreaterOrEqual(t, s.fill(1024, 0)*1024, limit/2)
	}
}

func TestAFullStoreDrainsWithinItsBoundHoweverOftenTheJobsFail(t *testing.T) {
	for name, c := range map[string]struct {
		limit            int64
		size, keys, text int
		opensLate, long  bool
	}{
		"a small store":                  {limit: 2 << 20, size: 4000, text: 2000},
		"jobs of 1 KiB":                  {limit: 8 << 20, size: 1024, text: 20, long: true},
		"tiny jobs":                      {limit: 8 << 20, size: 1, text: 20, long: true},
		"long errors":                    {limit: 8 << 20, size: 1024, text: 2000, long: true},
		"keys":                           {limit: 8 << 20, size: 100, keys: 500, text: 20, long: true},
		"large jobs":                     {limit: 32 << 20, size: 200_000, text: 20, long: true},
		"a larger store":                 {limit: 64 << 20, size: 1024, text: 20, long: true},
		"a group that begins on backlog": {limit: 8 << 20, size: 100, text: 20, opensLate: true, long: true},
	} {
		t.Run(name, func(t *testing.T) {
			if c.long {
				longtest.Only(t)
				longtest.SkipUnderRace(t)
			}
			s, o := newFullStore(t, c.limit), workqueue.Options{OrderByKey: c.keys > 0, MaxAttempts: math.MaxInt}
			var accepted int64
			if c.opensLate {
				accepted = c.limit / 2 / int64(c.size+165) // with its header, seal and unit
				for range accepted {
					_, err := s.PutLoose(t.Context(), &message.Message{Topic: "Jobs", Body: make([]byte, c.size)})
					require.NoError(t, err)
				}
			}
			q := s.open("workers", o)
			accepted += s.fill(c.size, c.keys)
			require.ErrorContains(t, s.Err(), "Jobs@workers")
			var finished atomic.Int64
			failure := errors.New(strings.Repeat("x", c.text))
			s.work(q, func() bool { return finished.Load() == accepted }, func(_ context.Context, j *workqueue.Job) error {
				if j.Attempt <= 4 {
					return failure
				}
				finished.Add(1)
				return nil
			})
			s.requirePutsWork()
		})
	}
}

func TestPutsFailDuringAnOutageAlthoughItsRetriesMakeGarbage(t *testing.T) {
	s := newFullStore(t, 2<<20)
	q := s.open("workers", workqueue.Options{MaxAttempts: math.MaxInt})
	s.fill(4000, 0)
	ctx, stop := context.WithCancel(t.Context())
	var attempts atomic.Int64
	ended := make(chan error)
	go func() {
		ended <- q.Run(ctx, &workqueue.RunOptions{Backoff: func(int) time.Duration { return time.Millisecond }}, func(context.Context, *workqueue.Job) error {
			attempts.Add(1)
			return errors.New("down")
		})
	}()
	for attempts.Load() < 2000 {
		s.fill(4000, 0)
		time.Sleep(time.Millisecond)
	}
	require.ErrorContains(t, s.Err(), "Jobs@workers")
	stop()
	require.NoError(t, <-ended)
}

func TestFollowUpsAreAcceptedInAFullStore(t *testing.T) {
	for _, inBatch := range []bool{false, true} {
		s := newFullStore(t, 8<<20)
		q := s.open("workers", workqueue.Options{MaxAttempts: 1})
		accepted := s.fill(8000, 0)
		var finished atomic.Int64
		s.work(q, func() bool { return finished.Load() == accepted }, func(ctx context.Context, j *workqueue.Job) (err error) {
			next := &message.Message{Topic: "Jobs", Body: j.Message.Body[1:]}
			switch {
			case len(j.Message.Body) < 8000:
				finished.Add(1)
			case inBatch:
				b := s.NewBatch()
				b.Put(next)
				j.AckIn(b)
				_, err = b.Commit(ctx)
			default:
				_, err = s.Put(ctx, next)
			}
			return err
		})
	}
}

func TestAJobWhoseFollowUpIsRefusedUsesNoAttempt(t *testing.T) {
	s := newFullStore(t, 8<<20)
	q := s.open("workers", workqueue.Options{MaxAttempts: 1})
	s.fill(50_000, 0)
	var refused atomic.Int64
	s.work(q, func() bool { return refused.Load() > 200 }, func(ctx context.Context, _ *workqueue.Job) error {
		_, err := s.Put(ctx, &message.Message{Topic: "Jobs", Body: make([]byte, 200_000)})
		if err != nil {
			refused.Add(1)
			return fmt.Errorf("the next step is not stored: %v", err) //nolint:errorlint // a handler need not wrap the cause
		}
		return nil
	})
	status, err := s.ConsumerGroup("workers").Status(t.Context(), "Jobs")
	require.NoError(t, err)
	require.Zero(t, status.DeadLetters)
	cause := regexp.MustCompile("Jobs@workers.*the puts of handlers are refused too")
	require.Eventually(t, func() bool { return cause.MatchString(fmt.Sprint(s.Err())) }, time.Minute, time.Millisecond)
}
