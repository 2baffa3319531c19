package bench_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/coldstore"
	"github.com/rocketstore/rocketstore/message"
)

func keptOptions() *rocketstore.Options {
	return &rocketstore.Options{SegmentSize: 64 << 20, Sync: rocketstore.SyncInterval, Retention: rocketstore.Retention{Interval: 1}}
}

// fillAround puts messages of some size into the topic Audit, and four times their bytes into the topic Clicks.
func fillAround(b *testing.B, s *rocketstore.Store, messages, size int) {
	const run = 10
	audit := &message.Message{Topic: "Audit", Body: make([]byte, size)}
	click := &message.Message{Topic: "Clicks", Body: make([]byte, 4*run*(size+100))}
	for i := range messages {
		_, err := s.Put(b.Context(), audit)
		if err == nil && i%run == 0 {
			_, err = s.Put(b.Context(), click)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

func keepAudit(b *testing.B, s *rocketstore.Store) {
	require.NoError(b, s.DeleteTopic(b.Context(), "Clicks"))
	done, err := s.Expire(b.Context(), rocketstore.ExpireOptions{})
	require.NoError(b, err)
	require.Positive(b, done.LogStart)
}

func openKept(b *testing.B, dir string, o *rocketstore.Options) *rocketstore.Store {
	s, err := rocketstore.Open(dir, o)
	require.NoError(b, err)
	return s
}

func heapInUse() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkKeptOpen opens a store with a long kept run, and reads the first message of that.
func BenchmarkKeptOpen(b *testing.B) {
	onlyNamed(b)
	for _, millions := range []int{1, 10} {
		b.Run(fmt.Sprint(millions, "M"), func(b *testing.B) {
			dir := newDir(b)
			s := openKept(b, dir, keptOptions())
			for range millions {
				fillAround(b, s, 1_000_000, 10)
				keepAudit(b, s)
			}
			require.NoError(b, s.Close(b.Context()))
			var heap float64
			for b.Loop() {
				b.StopTimer()
				s = nil
				before := heapInUse()
				b.StartTimer()
				s = openKept(b, dir, keptOptions())
				_, err := s.Message(b.Context(), "Audit", 0, 0)
				b.StopTimer()
				require.NoError(b, err)
				heap = heapInUse() - before
				require.NoError(b, s.Close(b.Context()))
				b.StartTimer()
			}
			b.ReportMetric(heap/1024, "heap-KiB")
		})
	}
}

// BenchmarkKeptRead reads one queue from the disk, first from the log and then from kept files.
func BenchmarkKeptRead(b *testing.B) {
	onlyNamed(b)
	const messages = 200_000
	dir := newDir(b)
	s := openKept(b, dir, keptOptions())
	fillAround(b, s, messages, 1000)
	for _, place := range []string{"log", "kept"} {
		require.NoError(b, s.Close(b.Context()))
		b.Run(place, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				require.NoError(b, coldstore.Evict(dir))
				s := openKept(b, dir, &rocketstore.Options{ReadOnly: true})
				b.StartTimer()
				for at := int64(0); at < messages; {
					res, err := s.Get(b.Context(), rocketstore.GetRequest{Topic: "Audit", Offset: at})
					require.NoError(b, err)
					at = res.Next
					res.Release()
				}
				require.NoError(b, s.Close(b.Context()))
			}
			b.ReportMetric(messages*float64(b.N)/b.Elapsed().Seconds(), "msgs/s")
		})
		s = openKept(b, dir, keptOptions())
		keepAudit(b, s)
	}
	require.NoError(b, s.Close(b.Context()))
}

// BenchmarkKeptPass times one writer's puts that wait for the disk during a pass, and then for as long again.
func BenchmarkKeptPass(b *testing.B) {
	onlyNamed(b)
	var alone, during []time.Duration
	for b.Loop() {
		dir := newDir(b)
		s := openKept(b, dir, keptOptions())
		fillAround(b, s, 400_000, 1000)
		require.NoError(b, s.Close(b.Context()))
		o := keptOptions()
		o.Sync, o.Retention = rocketstore.SyncGroup, rocketstore.Retention{} // the defaults
		s = openKept(b, dir, o)
		began := time.Now()
		during = append(during, timePuts(b, s, func() { keepAudit(b, s) })...)
		took := time.Since(began)
		alone = append(alone, timePuts(b, s, func() { time.Sleep(took) })...)
		require.NoError(b, s.Close(b.Context()))
	}
	for name, times := range map[string][]time.Duration{"p99-alone-µs": alone, "p99-pass-µs": during} {
		slices.Sort(times)
		b.ReportMetric(float64(times[len(times)*99/100].Microseconds()), name)
	}
}

// timePuts returns how long each put has taken during a call.
func timePuts(b *testing.B, s *rocketstore.Store, meanwhile func()) (times []time.Duration) {
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for m := (&message.Message{Topic: "Orders", Body: make([]byte, 1000)}); ; {
			select {
			case <-stop:
				return
			default:
			}
			began := time.Now()
			if _, err := s.Put(b.Context(), m); err != nil {
				b.Error(err)
			}
			times = append(times, time.Since(began))
		}
	}()
	meanwhile()
	close(stop)
	<-stopped
	return times
}
