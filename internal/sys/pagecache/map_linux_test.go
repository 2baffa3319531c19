package pagecache

import (
	"math/bits"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

const mib = 1 << 20

// coldFile maps a file that is not cached. It is one hole, which the kernel caches like data.
func coldFile(tb testing.TB, size int, w *Window) (*Map, *os.File) {
	tb.Helper()
	f, err := os.Create(filepath.Join(tb.TempDir(), "log"))
	require.NoError(tb, err)
	require.NoError(tb, f.Truncate(int64(size)))
	b, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	require.NoError(tb, err)
	m := New(b, f, false, w)
	tb.Cleanup(func() {
		m.Close()
		require.NoError(tb, unix.Munmap(b))
		require.NoError(tb, f.Close())
	})
	_, err = f.ReadAt([]byte{0}, 0)
	require.NoError(tb, err)
	read := inCache(m, 0, size)
	dontNeed(b, f.Fd(), 0)
	if read == 0 || inCache(m, 0, size) > 0 {
		tb.Skip("the directory for temporary files does not use the page cache as a disk does")
	}
	return m, f
}

// inCache asks the kernel how many bytes of a range are cached.
func inCache(m *Map, off, n int) (bytes int) {
	for p := pagesOf(off, n); p.from < p.to; {
		bytes += bits.OnesCount32(resident(m.slice(span(p.next())))) << pageShift
	}
	return bytes
}

// attempt records that a check has failed, and goes on.
type attempt struct{ failed bool }

func (a *attempt) Errorf(string, ...any) { a.failed = true }

func (a *attempt) FailNow() {}

// patiently gives checks five tries, because some kernels take pages back even while memory is free.
func patiently(t *testing.T, checks func(require.TestingT)) {
	for range 4 {
		var a attempt
		checks(&a)
		if !a.failed {
			return
		}
	}
	checks(t)
}

func TestLoadReadsOnlyTheWantedPages(t *testing.T) {
	patiently(t, func(c require.TestingT) {
		const size = 8*mib + 100
		m, _ := coldFile(t, size, nil)
		for _, off := range []int{0, mib - 10, 4*mib + 5000, size - 20} {
			before := inCache(m, 0, size)
			require.True(c, m.Missing(off, 20))
			require.True(c, m.Load(off, 20, size))
			require.False(c, m.Missing(off, 20))
			require.False(c, m.Load(off, 20, size))
			require.EqualValues(c, pagesOf(off, 20).bytes(), inCache(m, 0, size)-before)
		}
	})
}

func TestLoadInOrderReadsAheadUpToTheEnd(t *testing.T) {
	patiently(t, func(c require.TestingT) {
		m, _ := coldFile(t, 8*mib, nil)
		waits := 0
		for off := 0; off < mib; off += 1024 {
			if m.Load(off, 1024, mib) {
				waits++
			}
		}
		require.Less(c, waits, 32)
		require.Equal(c, mib, inCache(m, 0, 8*mib))
	})
}

func TestAMapNoticesThatTheKernelTookPagesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, f := coldFile(t, mib, nil)
		for range 3 {
			require.True(t, m.Load(5000, 100, mib))
			dontNeed(m.bytes, f.Fd(), 0)
			require.GreaterOrEqual(t, m.Cached(5000, 100), 100)
			time.Sleep(2 * trustFor)
		}
	})
}

func TestAUserWhoMayNotWriteLoadsAllTheSame(t *testing.T) {
	patiently(t, func(c require.TestingT) {
		own, f := coldFile(t, mib, nil)
		if os.Getuid() != 0 {
			t.Skip("only root can become another user")
		}
		require.NoError(c, f.Chmod(0o644))
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		require.NoError(c, unix.Setfsuid(65534))
		New(own.bytes, f, false, nil).Load(5000, 100, mib)
		require.NoError(c, unix.Setfsuid(0))
		require.Equal(c, 1<<pageShift, inCache(own, 0, mib))
	})
}

// A reader goes through 96 MiB, of which the last 8 are cached.
func TestAReaderThatCatchesUpKeepsToTheWindow(t *testing.T) {
	longtest.Only(t)
	patiently(t, func(c require.TestingT) {
		const size, old = 96 * mib, 88 * mib
		for step, end := range map[int]int{64 << 10: size, 128 << 10: 0} { // with the kernel's read-ahead, and with none
			for _, short := range []bool{true, false} {
				m, _ := coldFile(t, size, &Window{memory: func() memory { return memory{short: short} }})
				for off := old; off < size; off += 64 << 10 {
					willNeed(m.bytes[off:][:64<<10])
				}
				for off := 0; off < size; off += step {
					m.Load(off, 64<<10, end)
					require.Zero(c, m.bytes[off])
				}
				if short {
					require.LessOrEqual(c, inCache(m, 0, old), minWindow+2*largestPage, step)
				} else {
					require.Equal(c, old/step*64<<10, inCache(m, 0, old), "while memory is free, nothing is dropped")
				}
				other, _ := coldFile(t, 2*minWindow, m.window)
				other.Load(0, 2*minWindow, 2*minWindow)
				require.Equal(c, size-old, inCache(m, old, size-old), "what was cached before stays")
			}
		}
	})
}

func TestAWindowLosesNoWriteAndOutlivesItsFiles(t *testing.T) {
	w := &Window{memory: func() memory { return memory{short: true} }}
	t.Run("closed", func(t *testing.T) {
		m, _ := coldFile(t, mib, w)
		m.Load(0, mib, mib)
	})
	m, f := coldFile(t, 2*minWindow, w)
	m.Load(0, 1, 1)
	_, err := f.WriteAt([]byte{7}, 0)
	require.NoError(t, err)
	m.Load(0, 2*minWindow, 2*minWindow)
	require.EqualValues(t, 7, m.bytes[0])
}

func BenchmarkLoadCached(b *testing.B) {
	m, _ := coldFile(b, 2*mib, nil)
	m.Load(0, 2*mib, 2*mib)
	b.ReportAllocs()
	for off := 0; b.Loop(); off += 4600 {
		m.Load(off%mib, 1150, 2*mib)
	}
}
