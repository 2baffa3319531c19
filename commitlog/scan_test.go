package commitlog_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	segmentFile = "commitlog/00000000000000004096"
	segmentBase = 4096
)

// at encodes a record with the given physical offset and body.
func at(t testing.TB, offset int64, body string) []byte {
	t.Helper()
	r := sample(t, commitlog.MagicV1, ip4, ip4, "TopicTest", body)
	r.PhysicalOffset = offset
	return r.AppendTo(nil)
}

// segment returns n consecutive records starting at segmentBase, and their offsets.
func segment(t testing.TB, n int) (b []byte, starts []int64) {
	t.Helper()
	for i := range n {
		starts = append(starts, int64(len(b)))
		b = append(b, at(t, segmentBase+int64(len(b)), strings.Repeat("x", 10*i))...)
	}
	return b, starts
}

// step is a scanner's result at one position.
type step struct {
	offset int64
	ok     bool
	ending commitlog.Ending
	wrong  error // the class
	record string
}

// walk scans to the end, continuing after damage and zeros.
func walk(s *commitlog.Scanner) []step {
	var steps []step
	for {
		st := step{ok: s.Next(), offset: s.Offset()}
		if st.ok {
			st.record = string(s.Record().AppendTo(nil))
			steps = append(steps, st)
			continue
		}
		st.ending = s.Ending()
		for _, class := range []error{commitlog.ErrMagic, commitlog.ErrSize, commitlog.ErrPlace, commitlog.ErrCRC} {
			if errors.Is(s.Err(), class) {
				st.wrong = class
			}
		}
		steps = append(steps, st)
		if st.ending != commitlog.EndDamage && st.ending != commitlog.EndZeros || !s.Resume() {
			return steps
		}
	}
}

func scanBytes(b []byte) *commitlog.Scanner {
	return commitlog.NewBytesScanner(segmentFile, segmentBase, b)
}

func scanFile(b []byte, window int64) *commitlog.Scanner {
	s := commitlog.NewScanner(segmentFile, segmentBase, bytes.NewReader(b), int64(len(b)))
	s.SetWindow(window)
	return s
}

func good(offset int64, record []byte) step {
	return step{offset: offset, ok: true, record: string(record)}
}

func TestScanEndsWhereTheDataEnds(t *testing.T) {
	records, starts := segment(t, 3)
	end := segmentBase + int64(len(records))
	for _, tt := range []struct {
		name   string
		behind []byte
		want   step
	}{
		{"nothing behind", nil, step{offset: end, ending: commitlog.EndOfSegment}},
		{"too little for a blank", make([]byte, 7), step{offset: end, ending: commitlog.EndOfSegment}},
		{"smallest blank", commitlog.AppendBlank(nil, 8), step{offset: end, ending: commitlog.EndBlank}},
		{"blank with filler", append(commitlog.AppendBlank(nil, 108), bytes.Repeat([]byte("?"), 100)...), step{offset: end, ending: commitlog.EndBlank}},
		{"zeros", make([]byte, 500), step{offset: end, ending: commitlog.EndZeros}},
		{"text", []byte("certainly not a record"), step{offset: end, ending: commitlog.EndDamage, wrong: commitlog.ErrMagic}},
		{"half a record", at(t, end, "hello")[:60], step{offset: end, ending: commitlog.EndDamage, wrong: commitlog.ErrSize}},
		{"a record that lies elsewhere", at(t, end+1, "hello"), step{offset: end, ending: commitlog.EndDamage, wrong: commitlog.ErrPlace}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := append(bytes.Clone(records), tt.behind...)
			var want []step
			for i, start := range starts {
				next := len(records)
				if i+1 < len(starts) {
					next = int(starts[i+1])
				}
				want = append(want, good(segmentBase+start, records[start:next]))
			}
			want = append(want, tt.want)
			require.Equal(t, want, walk(scanBytes(b)))
			for _, window := range []int64{0, 1, 100, 1 << 20} {
				require.Equal(t, want, walk(scanFile(b, window)), "window %d", window)
			}
		})
	}
}

func TestScanNamesFileAndPlaceOfDamage(t *testing.T) {
	b, starts := segment(t, 3)
	b[starts[2]+5]++
	s := scanBytes(b)
	for s.Next() {
		require.Less(t, s.Record().PhysicalOffset, segmentBase+starts[2])
	}
	damage, ok := errors.AsType[*mappedfile.CorruptError](s.Err())
	require.True(t, ok)
	require.ErrorIs(t, damage, mappedfile.ErrCorrupt)
	require.Equal(t, segmentFile, damage.File)
	require.Equal(t, starts[2], damage.Offset)
}

// A stale record from an earlier use of the file is rejected because of its physical offset.
func TestResumeContinuesBehindDamage(t *testing.T) {
	b, starts := segment(t, 5)
	end := int64(len(b))
	stale := at(t, 99, "stale") // looks right, but belongs elsewhere
	for _, tt := range []struct {
		name string
		harm func(b []byte)
		want []step // from the damage on
	}{
		{
			"wrong magic", func(b []byte) { b[starts[1]+7] = 0 },
			[]step{{offset: segmentBase + starts[1], ending: commitlog.EndDamage, wrong: commitlog.ErrMagic}},
		},
		{
			"wrong body CRC", func(b []byte) { b[starts[1]+88]++ },
			[]step{{offset: segmentBase + starts[1], ending: commitlog.EndDamage, wrong: commitlog.ErrCRC}},
		},
		{
			"absurd size", func(b []byte) { binary.BigEndian.PutUint32(b[starts[1]:], 1<<30) },
			[]step{{offset: segmentBase + starts[1], ending: commitlog.EndDamage, wrong: commitlog.ErrSize}},
		},
		{
			"a record turned to zeros", func(b []byte) { clear(b[starts[1]:starts[2]]) },
			[]step{{offset: segmentBase + starts[1], ending: commitlog.EndZeros}},
		},
		{
			"zeros and then half of the record", func(b []byte) { clear(b[starts[1] : starts[2]-50]) },
			[]step{{offset: segmentBase + starts[1], ending: commitlog.EndZeros}},
		},
		{
			"the magic of a stale record inside", func(b []byte) { copy(b[starts[1]:], stale) },
			[]step{{offset: segmentBase + starts[1], ending: commitlog.EndDamage, wrong: commitlog.ErrPlace}},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harmed := bytes.Clone(b)
			tt.harm(harmed)
			want := []step{good(segmentBase, b[:starts[1]])}
			want = append(want, tt.want...)
			for i := 2; i < 5; i++ {
				next := end
				if i < 4 {
					next = starts[i+1]
				}
				want = append(want, good(segmentBase+starts[i], b[starts[i]:next]))
			}
			want = append(want, step{offset: segmentBase + end, ending: commitlog.EndOfSegment})
			require.Equal(t, want, walk(scanBytes(harmed)))
			for _, window := range []int64{1, 64, 300, 1 << 20} {
				require.Equal(t, want, walk(scanFile(harmed, window)), "window %d", window)
			}
		})
	}
}

func TestWrongCRCIsNoDamageWhenItIsNotChecked(t *testing.T) {
	b, starts := segment(t, 3)
	b[starts[1]+88]++
	s := scanBytes(b)
	s.CheckCRC = false
	n := 0
	for s.Next() {
		n++
	}
	require.Equal(t, 3, n)
	require.NoError(t, s.Err())
}

func TestRecordWithAWrongCRCIsThereToLookAt(t *testing.T) {
	b, starts := segment(t, 3)
	b[starts[1]+88]++
	s := scanBytes(b)
	require.True(t, s.Next())
	require.False(t, s.Next())
	require.ErrorIs(t, s.Err(), commitlog.ErrCRC)
	require.Equal(t, segmentBase+starts[1], s.Record().PhysicalOffset)
}

func TestSeekToStartsInTheMiddle(t *testing.T) {
	b, starts := segment(t, 4)
	for _, s := range []*commitlog.Scanner{scanBytes(b), scanFile(b, 100)} {
		s.SeekTo(segmentBase + starts[2])
		require.True(t, s.Next())
		require.Equal(t, segmentBase+starts[2], s.Record().PhysicalOffset)
		s.SeekTo(segmentBase)
		require.True(t, s.Next())
		require.Equal(t, int64(segmentBase), s.Offset())
		s.SeekTo(0)
		require.False(t, s.Next(), "before the segment")
		require.Error(t, s.Err())
	}
}

func TestScanStopsWhenTheCallerDoes(t *testing.T) {
	b, starts := segment(t, 3)
	n := 0
	for r, err := range commitlog.Scan(segmentFile, segmentBase, bytes.NewReader(b), int64(len(b))) {
		require.NoError(t, err)
		require.Equal(t, segmentBase+starts[n], r.PhysicalOffset)
		n++
		if n == 2 {
			break
		}
	}
	require.Equal(t, 2, n)

	b[starts[2]+4] = 0
	n = 0
	var last error
	for _, err := range commitlog.Scan(segmentFile, segmentBase, bytes.NewReader(b), int64(len(b))) {
		n++
		last = err
	}
	require.Equal(t, 3, n)
	require.ErrorIs(t, last, commitlog.ErrMagic)
}

// badReader fails, or ends too early.
type badReader struct{ err error }

func (r badReader) ReadAt([]byte, int64) (int, error) { return 0, r.err }

func TestReadErrorIsNotTakenForDamage(t *testing.T) {
	broken := errors.New("input/output error")
	s := commitlog.NewScanner(segmentFile, segmentBase, badReader{broken}, 4096)
	require.False(t, s.Next())
	require.ErrorIs(t, s.Err(), broken)
	require.NotErrorIs(t, s.Err(), mappedfile.ErrCorrupt)
	require.False(t, s.Resume())
}

func TestFileThatEndsBeforeItsSizeIsDamage(t *testing.T) {
	b, starts := segment(t, 3)
	s := commitlog.NewScanner(segmentFile, segmentBase, bytes.NewReader(b[:starts[2]+50]), int64(len(b)))
	require.True(t, s.Next())
	require.True(t, s.Next())
	require.False(t, s.Next())
	require.ErrorIs(t, s.Err(), commitlog.ErrSize)
	require.ErrorContains(t, s.Err(), "too early")
}

// zeroFile is a huge file of zeros after some bytes; it counts what is read.
type zeroFile struct {
	head []byte
	size int64
	read int64
}

func (f *zeroFile) ReadAt(p []byte, off int64) (int, error) {
	n := min(int64(len(p)), f.size-off)
	if n <= 0 {
		return 0, io.EOF
	}
	p = p[:n]
	clear(p)
	if off < int64(len(f.head)) {
		copy(p, f.head[off:])
	}
	f.read += n
	return int(n), nil
}

func TestDamagedSizeMakesNoHugeWindow(t *testing.T) {
	for name, harm := range map[string]func(b []byte){
		"size only":            func(b []byte) { binary.BigEndian.PutUint32(b, 1<<30-1) },
		"size and body length": func(b []byte) { binary.BigEndian.PutUint32(b, 1<<30-1); binary.BigEndian.PutUint32(b[84:], 1<<29) },
	} {
		t.Run(name, func(t *testing.T) {
			b := at(t, segmentBase, "hello")
			harm(b)
			f := &zeroFile{head: b, size: 1 << 30}
			s := commitlog.NewScanner(segmentFile, segmentBase, f, f.size)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			require.False(t, s.Next())
			runtime.ReadMemStats(&after)
			require.ErrorIs(t, s.Err(), commitlog.ErrSize)
			require.LessOrEqual(t, f.read, int64(2<<20))
			require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(4<<20))
		})
	}
}

// A log that was truncated and grew again may hold millions of stale records.
func TestSearchReadsEachByteOnce(t *testing.T) {
	stale := at(t, 7, "left over")
	f := &zeroFile{head: bytes.Repeat(stale, 4<<20/len(stale))}
	f.size = int64(len(f.head))
	s := commitlog.NewScanner(segmentFile, segmentBase, f, f.size)
	require.False(t, s.Next())
	require.ErrorIs(t, s.Err(), commitlog.ErrPlace)
	require.False(t, s.Resume())
	require.Less(t, f.read, 2*f.size)
}

func TestRecordLongerThanTheWindow(t *testing.T) {
	b := at(t, segmentBase, strings.Repeat("long", 600_000))
	b = append(b, at(t, segmentBase+int64(len(b)), "short")...)
	s := commitlog.NewScanner(segmentFile, segmentBase, bytes.NewReader(b), int64(len(b)))
	require.True(t, s.Next())
	require.Len(t, s.Record().Body, 2_400_000)
	require.True(t, s.Next())
	require.Equal(t, "short", string(s.Record().Body))
}

// Whatever the bytes and however they are read, the two kinds of scanner agree.
func TestScannersAgreeOnDamagedSegments(t *testing.T) {
	clean, starts := segment(t, 12)
	rapid.Check(t, func(t *rapid.T) {
		b := bytes.Clone(clean)
		for range rapid.IntRange(0, 4).Draw(t, "damages") {
			from := int(starts[rapid.IntRange(0, len(starts)-1).Draw(t, "record")]) + rapid.IntRange(0, 95).Draw(t, "field")
			switch rapid.IntRange(0, 2).Draw(t, "kind") {
			case 0:
				b[from] = rapid.Byte().Draw(t, "byte")
			case 1:
				clear(b[from:min(len(b), from+rapid.IntRange(1, 400).Draw(t, "zeros"))])
			default:
				b = b[:from]
			}
			if len(b) <= from {
				break
			}
		}
		window := rapid.Int64Range(0, 3000).Draw(t, "window")
		require.Equal(t, walk(scanBytes(b)), walk(scanFile(b, window)))
	})
}

func TestScanDoesNotAllocatePerRecord(t *testing.T) {
	b, _ := segment(t, 64)
	reader := bytes.NewReader(b)
	inMemory, inFile := scanBytes(b), commitlog.NewScanner(segmentFile, segmentBase, reader, int64(len(b)))
	for _, s := range []*commitlog.Scanner{inMemory, inFile} {
		require.Zero(t, testing.AllocsPerRun(10, func() {
			s.SeekTo(segmentBase)
			n := 0
			for s.Next() {
				n++
			}
			if n != 64 {
				t.Fatal(n)
			}
		}))
	}
}
