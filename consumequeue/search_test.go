package consumequeue_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// The first offset is that of the first unit whose record the log still has; fillers are skipped, also those in a gap.
func TestMinFollowsTheLog(t *testing.T) {
	q := ensure(t, openTable(t, memfs.New(), nil), "T", 0)
	appendRange(t, q, 8, 17)
	require.NoError(t, q.Append(22, nth(22)))
	for _, tt := range []struct{ logMin, want int64 }{
		{0, 8}, {80, 8}, {81, 9}, {90, 9}, {155, 16}, {160, 16}, {161, 22}, {220, 22}, {221, 23}, {1 << 40, 23},
	} {
		got, err := q.MinFor(tt.logMin)
		require.NoError(t, err)
		require.Equal(t, tt.want, got, "%d", tt.logMin)
		require.NoError(t, q.SetMin(tt.logMin))
		first, end := q.Bounds()
		require.Equal(t, [2]int64{tt.want, 23}, [2]int64{first, end})
	}
	require.NoError(t, q.SetMin(0))
	first, _ := q.Bounds()
	require.Equal(t, int64(8), first)
}

// A file that begins with fillers keeps its first offset when it is opened again and the log's start is known.
func TestFillersCountAsBeforeTheLog(t *testing.T) {
	fsys := memfs.New()
	writeFile(t, fsys, segmentName(0), pad(units(consumequeue.Filler(), consumequeue.Filler(), nth(2)), small))
	q := openTable(t, fsys, nil).Lookup("T", 0)
	first, end := q.Bounds()
	require.Equal(t, [2]int64{0, 3}, [2]int64{first, end})
	require.NoError(t, q.SetMin(0))
	first, _ = q.Bounds()
	require.Equal(t, int64(2), first)

	writeFile(t, fsys, "consumequeue/U/0/00000000000000000000", pad(units(consumequeue.Filler(), consumequeue.Filler()), small))
	q = ensure(t, openTable(t, fsys, nil), "U", 0)
	require.NoError(t, q.SetMin(0))
	first, end = q.Bounds()
	require.Equal(t, [2]int64{2, 2}, [2]int64{first, end}, "nothing but fillers")
	require.Equal(t, int64(-1), q.MaxPhysical())
}

// Retention removes whole files below the log's start and never the last file.
func TestDeleteBeforeRemovesWholeDeadFiles(t *testing.T) {
	fsys := memfs.New()
	q := ensure(t, openTable(t, fsys, nil), "T", 0)
	appendRange(t, q, 0, 17)
	for _, tt := range []struct {
		logMin int64
		gone   []string
		first  int64
	}{
		{0, nil, 0},
		{40, nil, 0},
		{41, []string{segmentName(0)}, 5},
		{1 << 40, []string{segmentName(100), segmentName(200)}, 15},
		{1 << 40, nil, 15},
	} {
		gone, err := q.DeleteBefore(tt.logMin)
		require.NoError(t, err)
		require.Equal(t, tt.gone, gone)
		first, end := q.Bounds()
		require.Equal(t, [2]int64{tt.first, 17}, [2]int64{first, end})
	}
	require.Equal(t, []string{"00000000000000000300"}, names(t, fsys, "consumequeue/T/0"))
	appendRange(t, q, 17, 18)
	requireUnits(t, q, 15, 18)
}

func TestDeleteBeforeLooksBehindFillers(t *testing.T) {
	q := ensure(t, openTable(t, memfs.New(), nil), "T", 0)
	appendRange(t, q, 2, 3)
	require.NoError(t, q.Append(11, nth(11)))
	gone, err := q.DeleteBefore(20)
	require.NoError(t, err)
	require.Empty(t, gone, "the first file's last message is in the log")
	gone, err = q.DeleteBefore(21)
	require.NoError(t, err)
	require.Equal(t, []string{segmentName(0), segmentName(100)}, gone, "a file of fillers goes with it")
}

// FindEnd sees only the files.
func TestFindEnd(t *testing.T) {
	full := func(from int64) []byte { return units(nth(from), nth(from+1), nth(from+2), nth(from+3), nth(from+4)) }
	zero := consumequeue.Unit{}
	for _, tt := range []struct {
		name           string
		files          map[int64][]byte
		quick, careful int64
	}{
		{"no file", nil, 0, 0},
		{"zeros only", map[int64][]byte{0: nil}, 0, 0},
		{"zeros only, not at 0", map[int64][]byte{500: nil}, 25, 25},
		{"in the middle", map[int64][]byte{0: units(nth(0), nth(1), nth(2))}, 3, 3},
		{"full", map[int64][]byte{0: full(0)}, 5, 5},
		{"full, then zeros", map[int64][]byte{0: full(0), 100: nil}, 5, 5},
		{"full, then two files of zeros", map[int64][]byte{0: full(0), 100: nil, 200: nil}, 5, 5},
		{"in the second", map[int64][]byte{0: full(0), 100: units(nth(5))}, 6, 6},
		{"fillers are units", map[int64][]byte{0: units(consumequeue.Filler(), nth(1))}, 2, 2},
		{"fillers only", map[int64][]byte{0: units(consumequeue.Filler(), consumequeue.Filler())}, 2, 2},
		{"stale unit behind a zero one", map[int64][]byte{0: units(nth(0), nth(1), zero, nth(3))}, 2, 2},
		{"torn: an offset without size", map[int64][]byte{0: units(nth(0), nth(1), consumequeue.Unit{PhysicalOffset: 20})}, 2, 2},
		{"torn: only tags", map[int64][]byte{0: units(nth(0), consumequeue.Unit{TagsCode: 9}, nth(2))}, 1, 1},
		{"bad unit in the third file from the end", map[int64][]byte{0: full(0), 100: units(nth(5), zero, nth(7), nth(8), nth(9)), 200: full(10), 300: units(nth(15))}, 16, 6},
		{"bad unit before that is not seen", map[int64][]byte{0: units(nth(0), zero, nth(2), nth(3), nth(4)), 100: full(5), 200: full(10), 300: units(nth(15))}, 16, 16},
		{"units left from before a cut", map[int64][]byte{0: units(nth(0), consumequeue.Unit{PhysicalOffset: 10, Size: 15}, nth(2), nth(3))}, 4, 2},
		{"left units behind a filler", map[int64][]byte{0: units(nth(4), consumequeue.Filler(), nth(3))}, 3, 2},
		{"left units in the next file", map[int64][]byte{0: units(nth(0), nth(1), nth(2), nth(3), nth(9)), 100: full(5)}, 10, 5},
		{"a gap", map[int64][]byte{0: full(0), 300: units(nth(15))}, 16, 16},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fsys := memfs.New()
			for start, b := range tt.files {
				writeFile(t, fsys, segmentName(start), pad(b, small))
			}
			q := ensure(t, openTable(t, fsys, nil), "T", 0)
			for range 2 {
				got, err := q.FindEnd(false)
				require.NoError(t, err)
				require.Equal(t, tt.quick, got)
				got, err = q.FindEnd(true)
				require.NoError(t, err)
				require.Equal(t, tt.careful, got)
			}
			_, end := q.Bounds()
			require.Equal(t, tt.quick, end, "after opening")
		})
	}
}

// Pages reach the disk in any order: units may lie after zeros. The quick search sees that within two pages.
func TestFindEndLooksBackFromStaleUnits(t *testing.T) {
	const n = 1000
	b := make([]byte, 0, n*consumequeue.UnitSize)
	for i := range int64(500) {
		b = nth(i).AppendTo(b)
	}
	clear(b[300*consumequeue.UnitSize : 301*consumequeue.UnitSize])
	fsys := memfs.New()
	writeFile(t, fsys, segmentName(0), pad(b, n*consumequeue.UnitSize))
	q := openTable(t, fsys, &consumequeue.Options{SegmentSize: n * consumequeue.UnitSize}).Lookup("T", 0)
	for _, thorough := range []bool{false, true} {
		end, err := q.FindEnd(thorough)
		require.NoError(t, err)
		require.Equal(t, int64(300), end)
	}
}
