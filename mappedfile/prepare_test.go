package mappedfile_test

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

const mib = 1 << 20

func populated(size, ahead int64) mappedfile.Options {
	return mappedfile.Options{SegmentSize: size, Ahead: true, Populate: ahead, Reserve: mappedfile.ReserveWhole}
}

// help prepares all the pages that a helper may prepare.
func help(q *mappedfile.Queue) {
	for q.Populate() {
	}
}

func TestAHelperPreparesFarAheadInHugePages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var huge []int64
		fsys := onWrite(memfs.New(), func(_ string, off int64, b []byte) {
			if len(b) > 256<<10 {
				require.Len(t, b, 2*mib)
				huge = append(huge, off/mib)
			}
		})
		q := open(t, fsys, "log", populated(20*mib, 4*mib))
		put(t, q, "x")
		synctest.Wait()
		require.Empty(t, huge, "a slow writer gets no huge pages")
		help(q)
		require.Equal(t, []int64{4, 6, 8, 10, 12, 14}, huge)
		require.NoError(t, q.Close())
	})
}

func TestTheGoroutinePreparesPagesOnlyWhenItsHelperStaysAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		steps := 0
		q := open(t, onPopulate(memfs.New(), func(int) { steps++ }), "log", populated(1024*page, 64*page))
		stepsAfter := func(pages int) int {
			steps = 0
			put(t, q, strings.Repeat("x", pages*page))
			synctest.Wait()
			return steps
		}
		require.Positive(t, stepsAfter(20))
		help(q)
		require.Zero(t, stepsAfter(20))
		help(q)
		require.Equal(t, 1, steps, "the helper does the work")
		require.Positive(t, stepsAfter(300))
		require.NoError(t, q.Close())
		require.False(t, q.Populate())
	})
}

func TestAYoungQueueGainsItsLeadInSmallSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const part = 256 << 10
		var step, longestStep int
		var prepared int64
		fsys := onWrite(memfs.New(), func(_ string, off int64, b []byte) {
			step += len(b)
			prepared = max(prepared, off+int64(len(b)))
		})
		o := populated(64*mib, 8*mib)
		o.Reserve = mappedfile.ReserveGrowing
		q := open(t, fsys, "log", o)
		for q.Written() < 16*mib {
			step = 0
			put(t, q, strings.Repeat("x", part/4))
			synctest.Wait()
			longestStep = max(longestStep, step)
		}
		require.LessOrEqual(t, longestStep, mib)
		require.GreaterOrEqual(t, prepared, q.Written()+8*mib-part)
		require.NoError(t, q.Close())
	})
}

// If an append waited here, the test would end in a deadlock.
func TestAppendsGoOnWhileLaterPagesAreZeroed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		goOn := make(chan struct{})
		fsys := onWrite(memfs.New(), func(name string, _ int64, _ []byte) {
			if name == seg(0) {
				<-goOn
			}
		})
		q := open(t, fsys, "log", populated(256*page, 64*page))
		put(t, q, "x")
		synctest.Wait()
		put(t, q, strings.Repeat("x", 4*page))
		close(goOn)
		require.NoError(t, q.Close())
		require.Equal(t, 4*page+1, bytes.Count(readFile(t, fsys, "log/"+seg(0)), []byte("x")))
	})
}

func TestHelpersNeverZeroAppendedBytes(t *testing.T) {
	const size, segments, line = 200 * page, 20, 1600
	fsys := memfs.New()
	q := open(t, fsys, "log", populated(size, 32*page))
	grown := make(chan struct{}, 1)
	var helpers sync.WaitGroup
	for range 2 {
		helpers.Go(func() {
			for range grown {
				q.Populate()
			}
		})
	}
	for i := range size * segments / line {
		put(t, q, strings.Repeat("x", line))
		if i%300 < 200 { // in between, the goroutine takes over
			grown <- struct{}{}
		}
	}
	close(grown)
	require.NoError(t, q.Close())
	helpers.Wait()
	for i := range int64(segments) {
		require.Equal(t, size, bytes.Count(readFile(t, fsys, "log/"+seg(i*size)), []byte("x")))
	}
}

func TestAnAppendPreparesAGapWhileItsHelperMakesSlowPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pieces []int64
		fsys := onWrite(memfs.New(), func(_ string, off int64, b []byte) {
			if len(b) == 2*mib {
				time.Sleep(time.Second)
			} else if len(b) <= 32<<10 {
				pieces = append(pieces, off>>10)
			}
		})
		q := open(t, fsys, "log", populated(32*mib, 4*mib))
		put(t, q, "x")
		synctest.Wait()
		require.True(t, q.Populate(), "from 4 to 6 MiB, which shows that pages come slowly")
		go q.Populate() // from 8 to 10 MiB
		synctest.Wait()
		began := time.Now()
		for q.Written() < 6*mib+90<<10 {
			put(t, q, strings.Repeat("x", 1000))
		}
		require.Equal(t, began, time.Now(), "no append waited for the helper")
		require.Equal(t, []int64{6144, 6176, 6208}, pieces)
		require.NoError(t, q.Close())
		require.EqualValues(t, q.Written(), bytes.Count(readFile(t, fsys, "log/"+seg(0)), []byte("x")))
	})
}

// The helper comes and goes, so the appends meet huge pages, zeros, skipped stretches and pages that nobody has prepared.
func TestRealFilesKeepEveryAppendHoweverTheirPagesWereMade(t *testing.T) {
	longtest.Only(t)
	const size = 9*mib + 100
	q, r := open(t, openDir(t, t.TempDir()), "log", populated(size, 4*mib)), rand.New(rand.NewPCG(1, 2))
	var helpers sync.WaitGroup
	defer helpers.Wait()
	var want []byte
	for i := 0; len(want) < 5*size; i++ {
		b := bytes.Repeat([]byte{byte(i | 1)}, min(1+r.IntN(1<<r.IntN(20)), int(q.Remaining())))
		put(t, q, string(b))
		want = append(want, b...)
		switch n := r.IntN(1000); {
		case n < 20:
			helpers.Go(func() { q.Populate() })
		case n == 20:
			want = want[:max(len(want)-r.IntN(mib), 0)]
			require.NoError(t, q.TruncateAfter(int64(len(want))))
		case n == 21:
			require.NoError(t, second(q.DropAhead()))
		}
	}
	for off := 0; off < len(want); off += size {
		part := want[off:min(off+size, len(want))]
		require.Zero(t, strings.Compare(string(part), text(t, q, int64(off), len(part))), "segment at %d", off)
	}
}

func TestDropAheadWaitsForZerosInItsSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var zeroing atomic.Bool
		fsys := onWrite(memfs.New(), func(name string, _ int64, _ []byte) {
			if name == seg(16*page) {
				zeroing.Store(true)
				time.Sleep(time.Second)
				zeroing.Store(false)
			}
		})
		q := open(t, fsys, "log", populated(16*page, 32*page))
		put(t, q, "x")
		synctest.Wait()
		require.True(t, zeroing.Load())
		began := time.Now()
		dropped, err := q.DropAhead()
		require.NoError(t, err)
		require.True(t, dropped)
		require.NotEqual(t, began, time.Now())
		require.NoError(t, q.Close())
	})
}
