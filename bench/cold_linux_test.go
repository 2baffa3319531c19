package bench_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/test/coldstore"
	"github.com/rocketstore/rocketstore/mappedfile"
)

var coldMessages = flag.Int("bench.cold", 1_800_000, "messages of 1 KiB in the log of BenchmarkCatchUp")

// BenchmarkCatchUp reads one queue of many from start to end, beside a bare program. The store is on the disk (cold), in
// the page cache (cached), or has also been read before (warm).
func BenchmarkCatchUp(b *testing.B) {
	onlyNamed(b)
	l := catchUp{dir: newDir(b), places: map[int][]commitlog.Place{}}
	require.GreaterOrEqual(b, *coldMessages, 1000, "-bench.cold")
	s := l.open(b)
	require.NoError(b, coldstore.Fill(b.Context(), s, *coldMessages))
	shares := []int{4, 64, 1000}
	for _, of := range shares {
		for r, err := range s.Messages(coldstore.Topic(of), 0, 0) {
			require.NoError(b, err)
			l.places[of] = append(l.places[of], commitlog.Place{Offset: r.PhysicalOffset, Size: r.Size})
		}
	}
	require.NoError(b, s.Close(b.Context()))
	for _, cache := range []string{"warm", "cached", "cold"} {
		b.Run("cache="+cache+"/of=all/by=group", func(b *testing.B) { l.run(b, cache, 0, "group") })
		for _, of := range shares {
			for _, way := range append([]string{"bare"}, coldstore.Ways...) {
				b.Run(fmt.Sprintf("cache=%s/of=%d/by=%s", cache, of, way), func(b *testing.B) { l.run(b, cache, of, way) })
			}
		}
	}
}

type catchUp struct {
	dir    string
	places map[int][]commitlog.Place
}

const catchUpSegment = 256 << 20

func (l *catchUp) open(b *testing.B) *rocketstore.Store {
	s, err := rocketstore.Open(l.dir, &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: catchUpSegment})
	require.NoError(b, err)
	return s
}

func (l *catchUp) run(b *testing.B, cache string, of int, way string) {
	b.StopTimer()
	var fromDisk, messages int64
	for range b.N {
		if cache == "cold" {
			require.NoError(b, coldstore.Evict(l.dir))
		}
		s := l.open(b)
		if cache == "warm" {
			l.read(b, s, of, way)
		}
		fromDisk -= coldstore.DiskBytes("self")
		b.StartTimer()
		messages += l.read(b, s, of, way)
		b.StopTimer()
		fromDisk += coldstore.DiskBytes("self")
		require.NoError(b, s.Close(b.Context()))
	}
	b.ReportMetric(float64(messages)/b.Elapsed().Seconds(), "msgs/s")
	b.ReportMetric(float64(fromDisk)/float64(messages*coldstore.Body), "disk/body")
}

func (l *catchUp) read(b *testing.B, s *rocketstore.Store, of int, way string) (n int64) {
	var err error
	switch way {
	case "bare":
		l.readBare(b, l.places[of])
		n = int64(len(l.places[of]))
	case "group":
		n, err = coldstore.ReadRest(b.Context(), s, coldstore.RestQueues)
	default:
		n, err = coldstore.Read(b.Context(), s, coldstore.Topic(of), way)
	}
	require.NoError(b, err)
	return n
}

// readBare announces 64 records, and then reads exactly those. It reads no queue and checks nothing.
func (l *catchUp) readBare(b *testing.B, places []commitlog.Place) {
	var files []int
	for start := int64(0); start <= places[len(places)-1].Offset; start += catchUpSegment {
		f, err := os.Open(filepath.Join(l.dir, "commitlog", mappedfile.SegmentName(start)))
		require.NoError(b, err)
		defer f.Close()
		files = append(files, int(f.Fd()))
	}
	record := make([]byte, 2*coldstore.Body)
	for batch := range slices.Chunk(places, 64) {
		for _, p := range batch {
			_ = unix.Fadvise(files[p.Offset/catchUpSegment], p.Offset%catchUpSegment, int64(p.Size), unix.FADV_WILLNEED)
		}
		for _, p := range batch {
			if _, err := unix.Pread(files[p.Offset/catchUpSegment], record[:p.Size], p.Offset%catchUpSegment); err != nil {
				b.Fatal(err)
			}
		}
	}
}
