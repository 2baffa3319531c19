package storetest

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/coldstore"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	coldMessages = 32000
	coldSegment  = 8 << 20
)

// coldDir is a closed store on the disk.
type coldDir string

func newColdDir(t *testing.T) coldDir {
	d := coldDir(t.TempDir())
	s := d.open(t, false)
	require.NoError(t, coldstore.Fill(t.Context(), s, coldMessages))
	require.NoError(t, s.Close(t.Context()))
	return d
}

func (d coldDir) open(t *testing.T, readOnly bool) *rocketstore.Store {
	require.NoError(t, coldstore.Evict(string(d)))
	return open(t, string(d), &rocketstore.Options{
		SegmentSize: coldSegment, IndexSlots: 10000, IndexEntries: 40000, ReadOnly: readOnly, HoldDelayed: true,
	})
}

// read requires that f waits in no page fault, and returns the bytes that it reads from the disk. It tries up to three
// times, because the kernel may take pages back at any time.
func (d coldDir) read(t *testing.T, readOnly bool, f func(s *rocketstore.Store)) (bytes int64) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	faults := int64(1)
	for try := 0; try < 3 && faults > 0; try++ {
		s := d.open(t, readOnly)
		faults, bytes = coldstore.DiskFaults(), coldstore.DiskBytes("self")
		f(s)
		faults, bytes = coldstore.DiskFaults()-faults, coldstore.DiskBytes("self")-bytes
		require.NoError(t, s.Close(t.Context()))
	}
	require.Zero(t, faults, "page faults that waited for the disk")
	return bytes
}

func TestColdReadsTakeFewBytesAndWaitInNoPageFault(t *testing.T) {
	longtest.Only(t)
	d := newColdDir(t)
	require.NoError(t, coldstore.Evict(string(d)))
	before := coldstore.DiskBytes("self")
	_, err := os.ReadFile(filepath.Join(string(d), "commitlog", mappedfile.SegmentName(0)))
	require.NoError(t, err)
	if coldstore.DiskBytes("self")-before < coldSegment || os.Getpagesize() != mappedfile.PageSize {
		t.Skip("the test needs pages of 4 KiB, and temporary files on a disk whose reads the kernel counts")
	}
	for _, of := range []int{4, 64, 1000} {
		for i, way := range coldstore.Ways {
			t.Run(coldstore.Topic(of)+"/"+way, func(t *testing.T) {
				bytes := d.read(t, i%2 == 1, func(s *rocketstore.Store) {
					n, err := coldstore.Read(t.Context(), s, coldstore.Topic(of), way)
					require.NoError(t, err)
					require.EqualValues(t, coldMessages/of, n)
				})
				if way == "query" {
					bytes -= coldMessages / 4 * 20 // the entries of the index
				}
				require.LessOrEqual(t, bytes, int64(10*coldMessages/of*coldstore.Body))
			})
		}
	}
	for _, queues := range []int{2, coldstore.RestQueues} {
		var n int64
		bytes := d.read(t, false, func(s *rocketstore.Store) {
			n, err = coldstore.ReadRest(t.Context(), s, queues)
			require.NoError(t, err)
		})
		require.Less(t, bytes, 10*n*coldstore.Body, queues)
	}
	require.Less(t, d.read(t, false, func(s *rocketstore.Store) {
		for at := range int64(2) {
			_, err := s.Message(t.Context(), coldstore.Topic(64), 0, 100+at)
			require.NoError(t, err)
		}
	}), int64(100<<10), "two messages start little read-ahead")
	d.read(t, false, func(s *rocketstore.Store) {
		_, err := s.OffsetAt(t.Context(), coldstore.Topic(4), 0, 1)
		require.NoError(t, err)
		require.NoError(t, s.ReadRaw(2*coldSegment, 1<<20, func(b []byte) error { runtime.KeepAlive(string(b)); return nil }))
		n := 0
		for _, err := range (*assembly.Store)(s).Records(0) {
			require.NoError(t, err)
			n++
		}
		require.Equal(t, coldMessages, n)
	})
}

func TestTheAgesOfColdSegmentsTakeFewBytes(t *testing.T) {
	longtest.Only(t)
	s := newColdDir(t).open(t, true)
	var bytes [2]int64
	var due rocketstore.Expired
	for i := range bytes {
		var err error
		before := coldstore.DiskBytes("self")
		due, err = s.Expire(t.Context(), rocketstore.ExpireOptions{OlderThan: time.Hour, DryRun: true})
		require.NoError(t, err)
		bytes[i] = coldstore.DiskBytes("self") - before
	}
	require.Empty(t, due.Files)
	require.LessOrEqual(t, bytes[0], int64(2*coldSegment), "only the oldest segment is read")
	require.Less(t, bytes[1], int64(100<<10))
}

func TestColdReadsMeetDamageRetentionAndACut(t *testing.T) {
	longtest.Only(t)
	d, topic, ctx := newColdDir(t), coldstore.Topic(64), t.Context()
	s := d.open(t, false)
	damaged, err := s.Message(ctx, topic, 0, 70)
	require.NoError(t, err)
	require.NoError(t, s.Close(ctx))
	f, err := os.OpenFile(filepath.Join(string(d), "commitlog", mappedfile.SegmentName(0)), os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte{0x7f}, damaged.PhysicalOffset) // its size
	require.NoError(t, errors.Join(err, f.Close()))
	for _, way := range coldstore.Ways {
		s = d.open(t, false)
		n, err := coldstore.Read(ctx, s, topic, way)
		require.ErrorIs(t, err, rocketstore.ErrCorrupt, way)
		require.Contains(t, []int64{70, coldMessages/64 - 71}, n, way)
		require.NoError(t, s.Close(ctx))
	}

	s = d.open(t, false)
	var readers sync.WaitGroup
	for _, of := range []int{4, 64, 1000} {
		readers.Go(func() {
			for open := true; open; {
				for r, err := range s.Messages(coldstore.Topic(of), 0, 0) {
					open = !errors.Is(err, rocketstore.ErrClosed)
					if err == nil && binary.BigEndian.Uint64(r.Body) != uint64(r.QueueOffset) {
						t.Errorf("wrong body at offset %d", r.QueueOffset)
					}
				}
			}
		})
	}
	_, err = s.Expire(ctx, rocketstore.ExpireOptions{MaxBytes: 1, Files: 1})
	err = errors.Join(err, s.Truncate(ctx, 3*coldSegment))
	start, end := s.Bounds()
	err = errors.Join(err, s.Close(ctx))
	readers.Wait()
	require.NoError(t, err)
	require.Equal(t, []int64{coldSegment, 3 * coldSegment}, []int64{start, end})
}
