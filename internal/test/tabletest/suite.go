package tabletest

import (
	"fmt"
	"math"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// PerFile is the number of entries in a segment of a [Suite]'s layout.
const PerFile = 10

// realPerFile is the number of entries in a segment of the default size.
const realPerFile = 2_000_000

// Table lists the methods that both tables have. Entries are counted from 0, over all segments.
type Table interface {
	Bounds() (first, next int64)
	SegmentSize() int64
	Segments() []mappedfile.SegmentInfo
	Notices() []mappedfile.Notice
	SetEnd(next int64) error
	FindEnd(thorough bool) (int64, error)
	Repair() ([]mappedfile.Notice, error)
	TruncateAfter(next int64) error
	DeletableBefore(logStart int64) ([]mappedfile.SegmentInfo, error)
	DeleteBefore(logStart int64) ([]string, error)
	Sync(leastPages int) error
	Close() error
	Abandon() error
}

// Damage makes an entry invalid by setting its byte At.
type Damage struct {
	Name string
	At   int64
	Byte byte
}

// Suite tests the rules that both tables follow. It fills them with samples: one valid entry for each number.
type Suite[T Table] struct {
	Layout      Layout   // with PerFile entries in a segment
	Noun        string   // what errors call an entry
	ErrNotFound error    // of Get, for a number outside the bounds
	Damages     []Damage // one for each check of an entry

	// Open opens a table. A segment size of 0 means the default.
	Open func(fsys mappedfile.FS, segmentSize int64, readOnly bool) (T, error)
	// Sample returns the bytes of sample n, and Offset the physical offset of its message.
	Sample func(n int64) []byte
	Offset func(n int64) int64
	// Append appends sample n.
	Append func(table T, n int64) error
	// Get returns the bytes of entry n.
	Get func(table T, n int64) ([]byte, error)
	// Change writes to the table in another way than by appending. It concerns the existing entry n.
	Change func(table T, n int64) error
	// ChangesInPlace is set if Change needs no other entry than n.
	ChangesInPlace bool
	// EraseTail erases the bytes after the last entry, as a recovery does.
	EraseTail func(table T) error
	// RequireReads requires that the table's own ways of reading find the samples from first up to next.
	RequireReads func(tb testing.TB, table T, first, next int64)
}

// Run runs all tests of the suite.
func (s Suite[T]) Run(t *testing.T) {
	t.Helper()
	t.Run("OpenMakesNothing", s.openMakesNothing)
	t.Run("OpenRefusesSizesThatCutAnEntry", s.openRefusesSizesThatCutAnEntry)
	t.Run("OpenRefusesFilesOfAnotherSize", s.openRefusesFilesOfAnotherSize)
	t.Run("AppendRollsToTheNextFile", s.appendRollsToTheNextFile)
	t.Run("FilesOfTheRealSizeHaveTheRealNames", s.filesOfTheRealSizeHaveTheRealNames)
	t.Run("ReadOnlyTableRefusesWrites", s.readOnlyTableRefusesWrites)
	t.Run("ClosedTableRefuses", s.closedTableRefuses)
	t.Run("AppendWithoutRoomChangesNothing", s.appendWithoutRoomChangesNothing)
	t.Run("FailedSyncIsFinal", s.failedSyncIsFinal)
	t.Run("DeleteBeforeRemovesWholeFiles", s.deleteBeforeRemovesWholeFiles)
	t.Run("EmptyFilesAtTheEndAreSkipped", s.emptyFilesAtTheEndAreSkipped)
	t.Run("RepairOfAShortFile", s.repairOfAShortFile)
	for _, d := range s.Damages {
		t.Run("FindEndWalksTheLastThreeFiles/"+d.Name, func(t *testing.T) { s.findEndWalksTheLastThreeFiles(t, d) })
		t.Run("DeleteBeforeSkipsDamage/"+d.Name, func(t *testing.T) { s.deleteBeforeSkipsDamage(t, d) })
	}
}

// Filled opens a table and appends the first n samples.
func (s Suite[T]) Filled(tb testing.TB, fsys mappedfile.FS, n int64) T {
	tb.Helper()
	table := s.open(tb, fsys)
	for i := range n {
		require.NoError(tb, s.Append(table, i))
	}
	return table
}

// Reopen syncs and closes a table, and opens it again.
func (s Suite[T]) Reopen(tb testing.TB, fsys mappedfile.FS, table T) T {
	tb.Helper()
	require.NoError(tb, table.Sync(0))
	require.NoError(tb, table.Close())
	return s.openWith(tb, fsys, table.SegmentSize(), false)
}

func (s Suite[T]) open(tb testing.TB, fsys mappedfile.FS) T {
	tb.Helper()
	return s.openWith(tb, fsys, s.Layout.SegmentSize, false)
}

func (s Suite[T]) openWith(tb testing.TB, fsys mappedfile.FS, segmentSize int64, readOnly bool) T {
	tb.Helper()
	table, err := s.Open(fsys, segmentSize, readOnly)
	require.NoError(tb, err)
	tb.Cleanup(func() { require.NoError(tb, table.Abandon()) })
	return table
}

// diskWith returns a disk with a closed table of n samples.
func (s Suite[T]) diskWith(tb testing.TB, n int64) mappedfile.FS {
	tb.Helper()
	fsys := memfs.New()
	require.NoError(tb, s.Filled(tb, fsys, n).Close())
	return fsys
}

// requireSamples requires that the table holds exactly the samples from first up to next.
func (s Suite[T]) requireSamples(tb testing.TB, table T, first, next int64) {
	tb.Helper()
	lo, hi := table.Bounds()
	require.Equal(tb, [2]int64{first, next}, [2]int64{lo, hi})
	for n := first; n < next; n++ {
		b, err := s.Get(table, n)
		require.NoError(tb, err)
		require.Equal(tb, s.Sample(n), b)
	}
	for _, n := range []int64{-1, first - 1, next, 1 << 62} {
		_, err := s.Get(table, n)
		require.ErrorIs(tb, err, s.ErrNotFound, "entry %d", n)
	}
	s.RequireReads(tb, table, first, next)
}

func requireNext(tb testing.TB, table Table, want int64) {
	tb.Helper()
	_, next := table.Bounds()
	require.Equal(tb, want, next)
}

// firstThreeNames returns the names of the first three segments of a size.
func firstThreeNames(size int64) []string {
	return []string{"00000000000000000000", fmt.Sprintf("%020d", size), fmt.Sprintf("%020d", 2*size)}
}

// A table is usable alone, and nothing is made before the first append.
func (s Suite[T]) openMakesNothing(t *testing.T) {
	fsys := memfs.New()
	table := s.openWith(t, fsys, 0, false)
	s.requireSamples(t, table, 0, 0)
	require.NoError(t, table.Sync(0))
	entries, err := fsys.ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, entries)
	require.Equal(t, realPerFile*s.Layout.EntrySize, table.SegmentSize())
}

// RocketMQ 3.1 accepts such a size for the redo log, and loses units.
func (s Suite[T]) openRefusesSizesThatCutAnEntry(t *testing.T) {
	entry := s.Layout.EntrySize
	for _, size := range []int64{110, -entry, entry - 1} {
		_, err := s.Open(memfs.New(), size, false)
		require.ErrorContains(t, err, fmt.Sprintf("must be a positive multiple of the %s's %d bytes", s.Noun, entry))
	}
}

// The error names both sizes.
func (s Suite[T]) openRefusesFilesOfAnotherSize(t *testing.T) {
	other := 12 * s.Layout.EntrySize
	_, err := s.Open(s.diskWith(t, 25), other, false)
	require.ErrorIs(t, err, mappedfile.ErrCorrupt)
	require.ErrorContains(t, err, strconv.FormatInt(s.Layout.SegmentSize, 10))
	require.ErrorContains(t, err, strconv.FormatInt(other, 10))
}

func (s Suite[T]) appendRollsToTheNextFile(t *testing.T) {
	fsys := memfs.New()
	table := s.Filled(t, fsys, 25)
	require.Equal(t, firstThreeNames(s.Layout.SegmentSize), s.Layout.Names(t, fsys))
	require.Equal(t, s.Sample(10), s.Layout.Read(t, fsys, s.Layout.SegmentSize)[:s.Layout.EntrySize])
	for range 2 {
		s.requireSamples(t, table, 0, 25)
		require.Len(t, table.Segments(), 3)
		table = s.Reopen(t, fsys, table)
	}
}

func (s Suite[T]) filesOfTheRealSizeHaveTheRealNames(t *testing.T) {
	fsys := ostest.OpenDir(t, t.TempDir(), nil)
	table := s.openWith(t, fsys, 0, false)
	for _, n := range []int64{0, realPerFile - 1, realPerFile, 2*realPerFile - 1, 2 * realPerFile} {
		if n%realPerFile != 0 {
			require.NoError(t, table.SetEnd(n))
		}
		require.NoError(t, s.Append(table, n))
	}
	size := realPerFile * s.Layout.EntrySize
	require.Equal(t, firstThreeNames(size), s.Layout.Names(t, fsys))
	for _, segment := range table.Segments() {
		require.Equal(t, size, segment.Length)
	}
	table = s.Reopen(t, fsys, table)
	requireNext(t, table, 2*realPerFile+1)
	if s.ChangesInPlace { // any other change would search among the entries that SetEnd has skipped
		require.NoError(t, s.Change(table, realPerFile))
	}
}

func (s Suite[T]) readOnlyTableRefusesWrites(t *testing.T) {
	table := s.openWith(t, s.diskWith(t, 12), s.Layout.SegmentSize, true)
	require.ErrorIs(t, s.Append(table, 12), mappedfile.ErrReadOnly)
	require.ErrorIs(t, s.Change(table, 1), mappedfile.ErrReadOnly)
	require.ErrorIs(t, table.TruncateAfter(3), mappedfile.ErrReadOnly)
	_, err := table.DeleteBefore(math.MaxInt64)
	require.ErrorIs(t, err, mappedfile.ErrReadOnly)
	s.requireSamples(t, table, 0, 12)
}

func (s Suite[T]) closedTableRefuses(t *testing.T) {
	table := s.Filled(t, memfs.New(), 2)
	require.NoError(t, table.Close())
	require.NoError(t, table.Close())
	require.ErrorIs(t, s.Append(table, 2), mappedfile.ErrClosed)
	_, err := s.Get(table, 0)
	require.ErrorIs(t, err, mappedfile.ErrClosed)
}

// A file that cannot be created is an error. The same append succeeds once there is room.
func (s Suite[T]) appendWithoutRoomChangesNothing(t *testing.T) {
	fsys := crashfs.New(memfs.New())
	table := s.Filled(t, fsys, PerFile)
	for _, op := range []crashfs.Op{crashfs.OpCreate, crashfs.OpTruncate, crashfs.OpAllocate} {
		fsys.Fail(op, "", syscall.ENOSPC)
		require.ErrorIs(t, s.Append(table, PerFile), syscall.ENOSPC)
		s.requireSamples(t, table, 0, PerFile)
		fsys.Fail(op, "", nil)
	}
	require.NoError(t, s.Append(table, PerFile))
	s.requireSamples(t, s.Reopen(t, fsys, table), 0, PerFile+1)
}

// Later writes are refused with the sync's error, and reads go on.
func (s Suite[T]) failedSyncIsFinal(t *testing.T) {
	fsys := crashfs.New(memfs.New())
	table := s.Filled(t, fsys, 5)
	fsys.Fail(crashfs.OpSyncRange, "", syscall.EIO)
	require.ErrorIs(t, table.Sync(0), syscall.EIO)
	fsys.Fail(crashfs.OpSyncRange, "", nil)
	require.ErrorIs(t, table.Sync(0), syscall.EIO)
	require.ErrorIs(t, s.Append(table, 5), syscall.EIO)
	require.ErrorIs(t, s.Change(table, 1), syscall.EIO)
	s.requireSamples(t, table, 0, 5)
}

// A file goes when the message of its last entry is gone. The oldest goes first, and the last one stays.
func (s Suite[T]) deleteBeforeRemovesWholeFiles(t *testing.T) {
	fsys := memfs.New()
	table := s.Filled(t, fsys, 35)
	for _, tt := range []struct{ logStart, first int64 }{
		{0, 0},
		{s.Offset(9), 0},
		{s.Offset(9) + 1, 10},
		{s.Offset(9) + 1, 10},
		{s.Offset(1000), 30},
	} {
		before, _ := table.Bounds()
		list, err := table.DeletableBefore(tt.logStart)
		require.NoError(t, err)
		removed, err := table.DeleteBefore(tt.logStart)
		require.NoError(t, err)
		require.Len(t, removed, len(list))
		require.Len(t, removed, int(tt.first-before)/PerFile)
		if len(removed) > 0 {
			require.Equal(t, s.Layout.name(before*s.Layout.EntrySize), removed[0])
		}
		s.requireSamples(t, table, tt.first, 35)
	}
	s.requireSamples(t, s.Reopen(t, fsys, table), 30, 35) // a table need not start at 0
}

// The last valid entry decides about a file. A file without one stays until the next file goes.
func (s Suite[T]) deleteBeforeSkipsDamage(t *testing.T, d Damage) {
	t.Helper()
	fsys := s.diskWith(t, 45)
	for n := int64(9); n < 20; n++ {
		s.Layout.Harm(t, fsys, n, d.At, d.Byte)
	}
	table := s.open(t, fsys)
	for _, tt := range []struct {
		oldestMessage int64
		files         int
	}{{9, 4}, {29, 4}, {30, 2}} {
		_, err := table.DeleteBefore(s.Offset(tt.oldestMessage))
		require.NoError(t, err)
		require.Len(t, s.Layout.Names(t, fsys), tt.files, "%+v", tt)
	}
}

// The walk ends at the first invalid entry of the last three files. Without the walk, only a damaged last entry is noticed.
func (s Suite[T]) findEndWalksTheLastThreeFiles(t *testing.T, d Damage) {
	t.Helper()
	for _, tt := range []struct {
		name                    string
		damaged, quickEnd, want int64
	}{
		{"in the last file", 43, 45, 43},
		{"in the file before", 35, 45, 35},
		{"in the third from the end", 20, 45, 20},
		{"before the third from the end", 19, 45, 45},
		{"in the last entry", 44, 44, 44},
	} {
		t.Run(tt.name, func(t *testing.T) {
			fsys := s.diskWith(t, 45)
			s.Layout.Harm(t, fsys, tt.damaged, d.At, d.Byte)
			table := s.open(t, fsys)
			requireNext(t, table, tt.quickEnd)
			end, err := table.FindEnd(true)
			require.NoError(t, err)
			require.Equal(t, tt.want, end)
			requireNext(t, table, tt.quickEnd)
			require.NoError(t, table.TruncateAfter(end))
			requireNext(t, table, tt.want)
			require.Len(t, s.Layout.Names(t, fsys), int((tt.want+PerFile-1)/PerFile))
			require.NoError(t, s.Append(table, tt.want))
			requireNext(t, s.Reopen(t, fsys, table), tt.want+1)
		})
	}
}

func (s Suite[T]) emptyFilesAtTheEndAreSkipped(t *testing.T) {
	for _, tt := range []struct{ written, kept int64 }{{11, 10}, {11, 0}, {21, 20}} {
		fsys := s.diskWith(t, tt.written)
		for n := tt.kept; n < tt.written; n++ {
			s.Layout.Harm(t, fsys, n, 0, make([]byte, s.Layout.EntrySize)...)
		}
		table := s.open(t, fsys)
		requireNext(t, table, tt.kept)
		end, err := table.FindEnd(true)
		require.NoError(t, err)
		require.Equal(t, tt.kept, end)
		if tt.kept > 0 { // the next entry goes into the empty file
			require.NoError(t, s.Append(table, tt.kept))
			require.Len(t, s.Layout.Names(t, fsys), int(tt.kept/PerFile+1))
		}
	}
}

// A crash has left a short last file. It is read as far as it goes, and gets its full length for writing.
func (s Suite[T]) repairOfAShortFile(t *testing.T) {
	entry, second := s.Layout.EntrySize, s.Layout.SegmentSize
	fsys := s.diskWith(t, 15)
	s.Layout.Truncate(t, fsys, second, 3*entry+5)
	table := s.open(t, fsys)
	s.requireSamples(t, table, 0, 13)
	require.Equal(t, mappedfile.ShortSegment, table.Notices()[0].Kind)
	repairs, err := table.Repair()
	require.NoError(t, err)
	require.NotEmpty(t, repairs)
	require.NoError(t, s.EraseTail(table))
	require.Equal(t, make([]byte, 7*entry), s.Layout.Read(t, fsys, second)[3*entry:])
	require.NoError(t, s.Append(table, 13))
	s.requireSamples(t, s.Reopen(t, fsys, table), 0, 14)
}
