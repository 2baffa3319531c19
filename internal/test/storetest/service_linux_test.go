package storetest

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

var serviceFor = flag.Duration("service.for", 0, "run the small service on the real clock for this long, with a MaxDisk of 128 MiB")

// A service with every kind of message stays within MaxDisk, and its memory and descriptors stop growing. A third of the limit is
// retries and timers that wait. No put is refused, and the log gets at most three times the bytes. The full test is
//
//	go test ./internal/test/storetest -run SmallService -v -timeout 0 -service.for=1h
func TestASmallServiceNeedsNoOperator(t *testing.T) {
	longtest.SkipUnderRace(t)
	length, limit := longtest.Size(20*time.Second, 5*time.Minute), int64(6<<20)
	var limited written
	if *serviceFor > 0 {
		length, limit = *serviceFor, 128<<20
		limited = runService(t, length, limit, limit/3)
	} else {
		synctest.Test(t, func(t *testing.T) { limited = runService(t, length, limit, limit/3) })
	}
	sample := length / 10
	var free written
	synctest.Test(t, func(t *testing.T) { free = runService(t, sample, 0, 0) })
	unlimited := limited.waiting + free.later*int64(length/sample)
	t.Logf("the log has got %d bytes, and would get %d without a limit", limited.waiting+limited.later, unlimited)
	require.LessOrEqual(t, limited.waiting+limited.later, 3*unlimited)
}

// written is the bytes that a log has got for the waiting work, and after it.
type written struct{ waiting, later int64 }

const (
	jobsPerSecond = 500
	serviceTick   = 20 * time.Millisecond
	priceKeys     = 500
)

// service puts and handles jobs, and counts how often each was handled.
type service struct {
	*testing.T
	*rocketstore.Store
	handled []atomic.Int32
	done    atomic.Int64
}

func runService(t *testing.T, length time.Duration, limit, waiting int64) (log written) {
	dir := golden.TempDir(t)
	store, err := rocketstore.Open(dir, &rocketstore.Options{Retention: rocketstore.Retention{MaxDisk: limit}})
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(context.Background())) }()
	require.NoError(t, store.SetCompacted("Prices"))
	log.waiting = leaveWaiting(t, store, waiting, 1000)
	jobs, err := workqueue.Open(store, "Jobs", "workers", nil)
	require.NoError(t, err)
	s := &service{T: t, Store: store, handled: make([]atomic.Int32, int(length.Seconds())*jobsPerSecond)}

	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	var samples []footprint
	running.Go(func() { samples = s.watch(ctx, dir, length) })
	running.Go(func() { s.churn(ctx) })
	for range 4 {
		running.Go(func() { s.work(ctx, jobs) })
	}
	s.produce()
	for began := time.Now(); s.done.Load() < int64(len(s.handled)) && time.Since(began) < time.Minute; {
		time.Sleep(time.Second)
	}
	stop()
	running.Wait()
	for i := range s.handled {
		if n := s.handled[i].Load(); n != 1 {
			t.Fatalf("job %d of %d was handled %d times", i, len(s.handled), n)
		}
	}
	start, end := s.Bounds()
	log.later = end - log.waiting
	if limit == 0 {
		return log
	}
	require.Greater(t, start, log.waiting, "the waiting work has moved")
	n := len(samples)
	all, third, last := peakOf(samples), peakOf(samples[n/2:n*3/4]), peakOf(samples[n*3/4:])
	t.Logf("%d jobs; peaks %+v; in the third quarter %+v, in the last %+v", len(s.handled), all, third, last)
	require.LessOrEqual(t, all.blocks, limit+s.Store.Layout().SegmentSize)
	require.LessOrEqual(t, last.descriptors, third.descriptors+third.descriptors/5+10)
	require.LessOrEqual(t, last.heap, third.heap+third.heap/10+1<<20)
	return log
}

// fails reports an error from any goroutine, and whether there is one.
func (s *service) fails(err error) bool {
	if err != nil {
		s.Error(err)
	}
	return err != nil
}

// produce puts the jobs at their pace: a tenth as timers. Now and then it also sets a price and a value.
func (s *service) produce() {
	began, body := time.Now(), make([]byte, 300)
	for i := range s.handled {
		if due := time.Duration(i) * time.Second / jobsPerSecond; due%serviceTick == 0 {
			time.Sleep(due - time.Since(began))
		}
		binary.BigEndian.PutUint32(body, uint32(i))
		m := &message.Message{Topic: "Jobs", QueueID: int32(i % 4), Body: body}
		require.NoError(s, m.SetKeys("job-"+strconv.Itoa(i)))
		if i%10 == 0 {
			m.SetDeliverAt(time.Now().Add(time.Duration(1+i%7) * time.Second))
		}
		_, err := s.Put(s.Context(), m)
		require.NoError(s, err)
		if i%10 == 1 {
			_, err = s.Put(s.Context(), msg("Prices", 0, string(body[:100]), "tag", strconv.Itoa(i/10%priceKeys)))
			require.NoError(s, err)
		}
		if i%100 == 2 {
			b := s.NewBatch()
			b.SetValue("session-"+strconv.Itoa(i/100%50), body)
			_, err = b.Commit(s.Context())
			require.NoError(s, err)
		}
	}
}

// work fails the first attempt of one job in twenty.
func (s *service) work(ctx context.Context, q *workqueue.Queue) {
	for j, err := range q.Jobs(ctx) {
		if ctx.Err() != nil || s.fails(err) {
			return
		}
		i := binary.BigEndian.Uint32(j.Message.Body)
		if i%20 == 3 && j.Attempt == 1 {
			s.fails(j.Retry(s.Context(), 2*time.Second))
			continue
		}
		s.handled[i].Add(1)
		s.fails(j.Ack(s.Context()))
		s.done.Add(1)
	}
}

// churn makes, uses and deletes two topics a second.
func (s *service) churn(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		topic := "Inbox" + strconv.Itoa(i)
		_, err := s.Put(s.Context(), &message.Message{Topic: topic})
		q, openErr := workqueue.Open(s.Store, topic, "owner", nil)
		if s.fails(errors.Join(err, openErr)) {
			return
		}
		got, err := q.Receive(s.Context(), 1)
		if s.fails(err) || s.fails(errors.Join(got[0].Ack(s.Context()), q.Close(s.Context()), s.DeleteTopic(s.Context(), topic))) {
			return
		}
		time.Sleep(time.Second / 2)
	}
}

// footprint is what a process and its store take.
type footprint struct{ blocks, descriptors, heap int64 }

func (s *service) watch(ctx context.Context, dir string, length time.Duration) (samples []footprint) {
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < length; time.Sleep(max(time.Second, length/1200)) {
		var f footprint
		_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error { // files come and go
			if err != nil {
				return fs.SkipDir
			}
			if info, err := e.Info(); err == nil {
				f.blocks += fileinfo.Blocks(info)
			}
			return nil
		})
		open, err := os.ReadDir("/proc/self/fd")
		s.fails(err)
		var memory runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&memory)
		f.descriptors, f.heap = int64(len(open)), int64(memory.HeapAlloc)
		if samples = append(samples, f); *serviceFor > 0 && len(samples)%40 == 0 {
			s.Logf("%v: %+v", time.Since(began).Round(time.Second), f)
		}
	}
	return samples
}

func peakOf(samples []footprint) (p footprint) {
	for _, f := range samples {
		p = footprint{max(p.blocks, f.blocks), max(p.descriptors, f.descriptors), max(p.heap, f.heap)}
	}
	return p
}
