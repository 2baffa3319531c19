package slots_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

func TestScanOfTheRedoLog(t *testing.T) {
	format[redolog.Entry]{
		scan: redolog.Scan, size: redolog.UnitSize,
		entry: func(i int64) redolog.Entry {
			return redolog.Entry{Index: i, PhysicalOffset: 1000 + i*200, Size: 200, TagsCode: i%3 - 1}
		},
		damageAt: 8, damageText: "message size is not positive", shortText: "shorter than one unit",
	}.test(t)
}

func TestScanOfTheStateTable(t *testing.T) {
	format[txstate.Entry]{
		scan: txstate.Scan, size: txstate.RecordSize,
		entry: func(i int64) txstate.Entry {
			return txstate.Entry{
				Number: i, CommitOffset: 1000 + i*200, Size: 200, StoredAt: int32(1_700_000_000 + i), GroupHash: int32(i % 7), State: txstate.Prepared,
			}
		},
		damageAt: 23, damageText: "unknown state 255", shortText: "shorter than one record",
	}.test(t)
}

// format describes one kind of file with fixed-size slots.
type format[E interface{ AppendTo([]byte) []byte }] struct {
	scan                  func(file string, base int64, r io.ReaderAt, size int64) iter.Seq2[E, error]
	size                  int
	entry                 func(number int64) E
	damageAt              int // 0xFF at this position makes a slot invalid
	damageText, shortText string
}

// firstSlot is the number of the first slot in the scanned file.
const firstSlot = 2

func (f format[E]) file(n int64) (entries []E, content []byte) {
	for i := range n {
		entries = append(entries, f.entry(firstSlot+i))
		content = entries[i].AppendTo(content)
	}
	return entries, content
}

func (f format[E]) collect(r io.ReaderAt, size int) (entries []E, last error) {
	for e, err := range f.scan("dir/file", int64(firstSlot*f.size), r, int64(size)) {
		last = err
		if err == nil {
			entries = append(entries, e)
		}
	}
	return entries, last
}

type brokenReader struct{ err error }

func (r brokenReader) ReadAt([]byte, int64) (int, error) { return 0, r.err }

func (f format[E]) test(t *testing.T) {
	t.Run("numbers follow positions", func(t *testing.T) {
		want, b := f.file(4096 + 5) // more than a window
		b = append(b, make([]byte, 240)...)
		got, err := f.collect(bytes.NewReader(b), len(b))
		require.NoError(t, err)
		require.Equal(t, want, got)
	})
	t.Run("an invalid slot ends the scan", func(t *testing.T) {
		want, b := f.file(4)
		b[2*f.size+f.damageAt] = 0xFF
		got, err := f.collect(bytes.NewReader(b), len(b))
		require.Equal(t, want[:2], got)
		require.ErrorAs(t, err, new(*mappedfile.CorruptError))
		require.ErrorContains(t, err, fmt.Sprintf("dir/file: offset %d: %s", 2*f.size, f.damageText))
	})
	t.Run("the file ends inside a slot", func(t *testing.T) {
		want, b := f.file(3)
		cut := b[:len(b)-10]
		got, err := f.collect(bytes.NewReader(cut), len(cut))
		require.Equal(t, want[:2], got)
		require.ErrorIs(t, err, mappedfile.ErrCorrupt)
		require.ErrorContains(t, err, f.shortText)

		got, err = f.collect(bytes.NewReader(cut), len(b)) // the caller expects a longer file
		require.Equal(t, want[:2], got)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.ErrorIs(t, err, mappedfile.ErrCorrupt)
	})
	t.Run("no data", func(t *testing.T) {
		for _, size := range []int{0, -1, 10} {
			got, err := f.collect(bytes.NewReader(make([]byte, 10)), size)
			require.NoError(t, err)
			require.Empty(t, got)
		}
	})
	t.Run("read errors", func(t *testing.T) {
		want := errors.New("device is gone")
		_, err := f.collect(brokenReader{want}, 100)
		require.ErrorIs(t, err, want)
		require.NotErrorIs(t, err, mappedfile.ErrCorrupt)
		_, err = f.collect(brokenReader{nil}, 100)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	})
	t.Run("the caller stops early", func(t *testing.T) {
		want, b := f.file(3)
		next, stop := iter.Pull2(f.scan("f", int64(firstSlot*f.size), bytes.NewReader(b), int64(len(b))))
		defer stop()
		got, err, _ := next()
		require.NoError(t, err)
		require.Equal(t, want[0], got)
	})
}
