package bench_test

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench"
)

// BenchmarkBare appends records to a new file without a store, and syncs every 500 ms. Writers take turns under a mutex.
// It shows which rates and stalls of BenchmarkStore are the machine's. synced-MB/s includes the last sync; no store can
// keep up a higher rate for long.
func BenchmarkBare(b *testing.B) {
	onlyNamed(b)
	for _, buffer := range []int{1, 32 << 10} {
		for _, body := range []int{128, 1 << 10, 4 << 10} {
			for _, writers := range []int{1, 4} {
				b.Run(fmt.Sprintf("buffered=%t/body=%d/writers=%d", buffer > 1, body, writers), func(b *testing.B) {
					appendBare(b, buffer, body, writers)
				})
			}
		}
	}
}

func appendBare(b *testing.B, buffer, body, writers int) {
	const overhead = 128 // bytes of a record besides its body
	f, err := os.Create(filepath.Join(newDir(b), "log"))
	require.NoError(b, err)
	var mu sync.Mutex
	w, record := bufio.NewWriterSize(f, buffer), (&bench.Workload{Body: body + overhead}).BodyOf()
	began, stop := time.Now(), syncEvery(f, 500*time.Millisecond)
	drive(b, &bench.Run{
		Bytes: int64(len(record)), Writers: writers,
		Step: func(int) error {
			mu.Lock()
			defer mu.Unlock()
			_, err := w.Write(record)
			return err
		},
		Finish: w.Flush,
		Close:  func() error { return errors.Join(stop(), f.Sync(), f.Close()) },
	})
	b.ReportMetric(float64(b.N)*float64(len(record))/1e6/time.Since(began).Seconds(), "synced-MB/s")
}

// BenchmarkPageCache fills the page cache as fast as the machine can: all processors write pieces of 2 MiB, each to its own
// file, and nothing is synced. No store that keeps its log cached takes more MB/s. Use -benchtime 1000x to stay below the
// amount at which the kernel makes writers wait for the disk.
func BenchmarkPageCache(b *testing.B) {
	onlyNamed(b)
	dir, piece := newDir(b), make([]byte, 2<<20)
	b.SetBytes(int64(len(piece)))
	b.RunParallel(func(pb *testing.PB) {
		f, err := os.CreateTemp(dir, "")
		for err == nil && pb.Next() {
			_, err = f.Write(piece)
		}
		if err := errors.Join(err, f.Close()); err != nil {
			b.Error(err)
		}
	})
}

// BenchmarkPauses times steps that do nothing. Meanwhile a second goroutine is busy, as dispatch is, and writes at most
// 1 MiB each millisecond to a file that is synced every 500 ms. The stalls are the machine's: some hosts stop a whole
// virtual machine when its processors and its disk together have used up their share.
func BenchmarkPauses(b *testing.B) {
	onlyNamed(b)
	f, err := os.Create(filepath.Join(newDir(b), "log"))
	require.NoError(b, err)
	var finished atomic.Bool
	written, stop := make(chan error), syncEvery(f, 500*time.Millisecond)
	go func() {
		var err error
		for piece, due := make([]byte, 1<<20), time.Now(); err == nil && !finished.Load(); {
			if time.Now().After(due) {
				due = time.Now().Add(time.Millisecond)
				_, err = f.Write(piece)
			}
		}
		written <- err
	}()
	drive(b, &bench.Run{
		Step: func(int) error { return nil },
		Close: func() error {
			finished.Store(true)
			return errors.Join(<-written, stop(), f.Close())
		},
	})
}

// syncEvery syncs a file in the background until stop is called.
func syncEvery(f *os.File, period time.Duration) (stop func() error) {
	result := make(chan error)
	go func() {
		var err error
		for tick := time.Tick(period); ; {
			select {
			case <-tick:
				err = errors.Join(err, f.Sync())
			case result <- err:
				return
			}
		}
	}()
	return func() error { return <-result }
}
