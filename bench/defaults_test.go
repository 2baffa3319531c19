package bench_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// durableCall is a feature whose calls wait for the disk.
type durableCall struct {
	body  int // bytes
	syncs int // that one call needs, one after the other
	// call gets a plain message, and a number that no other call has.
	call func(ctx context.Context, s *rocketstore.Store, m *message.Message, number int64) error
}

const manyQueues = 2000

func durableCalls(b *testing.B) map[string]durableCall {
	put := func(ctx context.Context, s *rocketstore.Store, m *message.Message, _ int64) error {
		_, err := s.Put(ctx, m)
		return err
	}
	half := prepared(b, 0, make([]byte, 1024))
	return map[string]durableCall{
		"put-16": {16, 1, put},
		"put-1k": {1024, 1, put},
		"put-1m": {1 << 20, 1, put},
		"queues": {1024, 1, func(ctx context.Context, s *rocketstore.Store, m *message.Message, n int64) error {
			m.QueueID = int32(n % manyQueues)
			return put(ctx, s, m, n)
		}},
		"transaction": {1024, 2, func(ctx context.Context, s *rocketstore.Store, _ *message.Message, _ int64) error {
			return prepareAndCommit(ctx, s, half)
		}},
		"timer": {1024, 1, func(ctx context.Context, s *rocketstore.Store, m *message.Message, n int64) error {
			m.SetDeliverAt(time.Now().Add(100 * time.Millisecond))
			return put(ctx, s, m, n)
		}},
		"cancelled-timer": {1024, 2, func(ctx context.Context, s *rocketstore.Store, m *message.Message, _ int64) error {
			m.SetDeliverAt(time.Now().Add(time.Hour))
			r, err := s.Put(ctx, m)
			if err != nil {
				return err
			}
			return s.CancelTimer(ctx, r.PhysicalOffset)
		}},
		"batch": {1024, 1, func(ctx context.Context, s *rocketstore.Store, m *message.Message, n int64) error {
			batch, id := s.NewBatch(), strconv.FormatInt(n, 10)
			batch.Put(m)
			batch.IfNew(id)
			batch.SetOffset("In", "group", 0, n)
			batch.SetValue("last", []byte(id))
			_, err := batch.Commit(ctx)
			return err
		}},
		"put-and-read": {1024, 1, func(ctx context.Context, s *rocketstore.Store, m *message.Message, _ int64) error {
			r, err := s.Put(ctx, m)
			if err == nil {
				_, err = s.Message(ctx, m.Topic, m.QueueID, r.QueueOffset)
			}
			return err
		}},
	}
}

// BenchmarkDefaults times features under the default options, also on a disk whose syncs take 5 ms longer. Each turn then appends
// the bodies of all callers to a bare file, with one write and one sync. of-disk is the share of that rate which the store reaches.
func BenchmarkDefaults(b *testing.B) {
	onlyNamed(b)
	calls := durableCalls(b)
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		for _, delay := range []time.Duration{0, 5 * time.Millisecond} {
			for _, callers := range []int{1, 64} {
				b.Run(fmt.Sprintf("%s/sync=+%v/callers=%d", name, delay, callers), func(b *testing.B) {
					calls[name].compare(b, slowDisk(b, delay), callers)
				})
			}
		}
	}
}

func slowDisk(b *testing.B, delay time.Duration) mappedfile.FS {
	disk, err := mappedfile.OpenDir(newDir(b), nil)
	require.NoError(b, err)
	if delay == 0 {
		return disk
	}
	return faultfs.On(disk, faultfs.Sync, func(c faultfs.Call) error {
		time.Sleep(delay)
		return c.Do()
	})
}

// durableTurn is how long the store and the bare file each run at a time.
const durableTurn = 250 * time.Millisecond

func (c durableCall) compare(b *testing.B, disk mappedfile.FS, callers int) {
	s, err := rocketstore.Open("", &rocketstore.Options{FS: disk})
	require.NoError(b, err)
	defer func() { require.NoError(b, s.Close(context.Background())) }()
	var numbers atomic.Int64
	var ours, bare float64
	c.rateOfStore(b, s, min(manyQueues, (64<<20)/c.body), &numbers) // it creates the files
	for b.Loop() {
		ours += c.rateOfStore(b, s, callers, &numbers)
		bare += c.rateOfFile(b, disk, callers)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(ours/float64(b.N), "calls/s")
	b.ReportMetric(ours/bare, "of-disk")
}

// rateOfStore runs one turn. It lasts until the messages can be read.
func (c durableCall) rateOfStore(b *testing.B, s *rocketstore.Store, callers int, numbers *atomic.Int64) float64 {
	body, errs := make([]byte, c.body), make([]error, callers)
	began, before := time.Now(), numbers.Load()
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() {
			for m := new(message.Message); errs[i] == nil && time.Since(began) < durableTurn; {
				*m = message.Message{Topic: "Bench", Body: body}
				errs[i] = c.call(b.Context(), s, m, numbers.Add(1))
			}
		})
	}
	all.Wait()
	_, end := s.Bounds()
	require.NoError(b, errors.Join(append(errs, s.WaitDispatched(b.Context(), end))...))
	return float64(numbers.Load()-before) / time.Since(began).Seconds()
}

func (c durableCall) rateOfFile(b *testing.B, disk mappedfile.FS, callers int) float64 {
	const name = "bare"
	f, err := disk.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	require.NoError(b, err)
	defer func() { require.NoError(b, errors.Join(f.Close(), disk.Remove(name))) }()
	require.NoError(b, f.Allocate(0, 256<<20))
	group, began, n := make([]byte, callers*c.body), time.Now(), 0
	for ; time.Since(began) < durableTurn; n++ {
		_, err := f.WriteAt(group, int64(n*len(group)))
		require.NoError(b, errors.Join(err, f.Sync()))
	}
	return float64(n*callers) / float64(c.syncs) / time.Since(began).Seconds()
}
