package pagecache

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// touched is a file that records which of its pages are read.
type touched map[int]bool

func (f touched) ReadAt(b []byte, off int64) (int, error) {
	for i := range b {
		f[(int(off)+i)>>pageShift] = true
	}
	return len(b), nil
}

func TestLoadCountsInPagesOfAnySize(t *testing.T) {
	defer func(own uint) { pageShift = own }(pageShift)
	for _, shift := range []uint{12, 14, 16} {
		pageShift = shift
		synctest.Test(t, func(t *testing.T) { // so that the Map forgets nothing
			random, page := rand.New(rand.NewPCG(1, 2)), 1<<shift
			for _, size := range []int{20, 4096, page + 1, wordPages * page, 6_000_000} {
				file := touched{}
				m := New(make([]byte, size), file, false, nil)
				m.blind = true // the kernel would answer in its own pages
				for range 50 {
					off := random.IntN(size)
					n := 1 + random.IntN(min(size-off, 3*page))
					m.Load(off, n, size)
					cached := m.Cached(off, n)
					require.GreaterOrEqual(t, cached, n)
					require.False(t, m.Missing(off, n))
					for p := off / page; p*page < off+cached; p++ {
						require.True(t, file[p], "page %d of %d bytes counts as cached, but was never read", p, page)
					}
				}
				require.NotContains(t, file, (size+page-1)/page)
			}
		})
	}
}
