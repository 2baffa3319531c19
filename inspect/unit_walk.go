package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// unitWalk iterates over segments of fixed-size units: a consume queue, a batch queue, the state table or the redo
// log. U is the type that the format's scan yields.
type unitWalk[U any] struct {
	dir    *Dir
	of     string // name of the structure in findings
	size   int64  // bytes of a unit
	scan   func(file string, base int64, r io.ReaderAt, size int64) iter.Seq2[U, error]
	report func(Finding)
	// many and yieldMany, if set, replace scan and process units in batches. Read errors still go to yield.
	many      func(file string, base int64, r io.ReaderAt, size int64, n int) iter.Seq2[[]U, error]
	yieldMany func(place, []U) bool
	// yield receives each unit with its position, or a read error. It returns false to stop.
	yield func(place, U, error) bool
	// open is the current range of zeros or invalid units. Its end is not known yet.
	open *Finding
}

// place is the position of a unit.
type place struct {
	index  int64 // counted across all segments
	file   string
	offset int64 // bytes from the start of file
}

// errStop means that the caller stopped the iteration.
var errStop = errors.New("stop")

// walk visits all segments and reports whether to continue.
func (w *unitWalk[U]) walk(ctx context.Context, segs []Segment) bool {
	for _, seg := range segs {
		err := ctx.Err()
		if err == nil {
			err = w.segment(ctx, seg)
		}
		var none U
		if errors.Is(err, errStop) || err != nil && !w.yield(place{}, none, err) || ctx.Err() != nil {
			return false
		}
	}
	if w.open != nil && w.open.Kind == BadUnit {
		w.close()
	}
	return true
}

// A file is scanned in growing parts, so that a short queue needs only small reads and buffers.
const (
	firstPart     = 48 // units
	partGrowth    = 8
	readAheadFrom = 64 << 10 // bytes
)

// segment walks one file.
func (w *unitWalk[U]) segment(ctx context.Context, seg Segment) error {
	f, err := w.dir.openListed(seg.File, seg.Length)
	if err != nil {
		return err
	}
	defer f.close()
	for pos := int64(0); seg.Length-pos >= w.size; {
		mappedfile.SetReadAhead(f.ReaderAt, pos >= readAheadFrom)
		end := min(seg.Length, pos*partGrowth+firstPart*w.size)
		if seg.Length-end < w.size {
			end = seg.Length // the scan reports a unit that is cut short
		}
		if pos, err = w.units(ctx, f, seg, pos, end); err != nil {
			find, ok := corruption(err, BadUnit)
			if !ok {
				return err
			}
			find.Offset = pos
			w.addInvalid(find, (seg.Start+pos)/w.size)
			pos += w.size
			continue
		}
		if pos == end {
			continue
		}
		if pos, err = w.skipZeros(f, seg, pos); err != nil {
			return err
		}
	}
	return nil
}

// units yields the units in [pos, end) up to the first zero or invalid one, and returns that position.
func (w *unitWalk[U]) units(ctx context.Context, f *file, seg Segment, pos, end int64) (int64, error) {
	rest := end - pos
	at := place{(seg.Start + pos) / w.size, seg.File, pos}
	if w.many != nil {
		return w.unitsAtOnce(ctx, f, seg, at, rest)
	}
	n := 0
	for u, err := range w.scan(seg.File, seg.Start+pos, io.NewSectionReader(f, pos, rest), rest) {
		if err != nil {
			return at.offset, err
		}
		if n++; n%4096 == 0 && ctx.Err() != nil {
			return at.offset, ctx.Err()
		}
		w.endGapAt(at.index)
		if !w.yield(at, u, nil) {
			return at.offset, errStop
		}
		at.index++
		at.offset += w.size
	}
	return at.offset, ctx.Err()
}

// unitsAtOnce is like units but yields batches.
func (w *unitWalk[U]) unitsAtOnce(ctx context.Context, f *file, seg Segment, at place, rest int64) (int64, error) {
	batch := int(min(rest/w.size, 512))
	for many, err := range w.many(seg.File, seg.Start+at.offset, io.NewSectionReader(f, at.offset, rest), rest, batch) {
		if err != nil && len(many) > 0 {
			many = many[:len(many)-1] // the last unit is the invalid one
		}
		if len(many) > 0 {
			w.endGapAt(at.index)
			if !w.yieldMany(at, many) {
				return at.offset, errStop
			}
			at.index += int64(len(many))
			at.offset += int64(len(many)) * w.size
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return at.offset, err
		}
	}
	return at.offset, ctx.Err()
}

// skipZeros returns the position of the next unit after the zeros at pos, or the end of the file.
func (w *unitWalk[U]) skipZeros(f *file, seg Segment, pos int64) (int64, error) {
	if seg.Length-pos < w.size {
		return seg.Length, nil
	}
	if w.open == nil || w.open.Kind != Zeros {
		w.endGapAt((seg.Start + pos) / w.size)
		w.open = &Finding{
			Kind: Zeros, Severity: Error, File: seg.File, Offset: pos, From: (seg.Start + pos) / w.size,
			Text: "zeros where units should be",
		}
	}
	at, err := nextByte(f, pos, seg.Length)
	return min(at-(at-pos)%w.size, seg.Length), err
}

// addInvalid records an invalid unit. Adjacent invalid units share one finding.
func (w *unitWalk[U]) addInvalid(f Finding, index int64) {
	if w.open != nil && w.open.Kind == BadUnit && w.open.To == index {
		w.open.To++
		return
	}
	w.endGapAt(index)
	f.From, f.To = index, index+1
	w.open = &f
}

// endGapAt ends and reports the open range at index.
func (w *unitWalk[U]) endGapAt(index int64) {
	if w.open == nil {
		return
	}
	if w.open.Kind == Zeros {
		w.open.To = index
	}
	w.close()
}

// close reports the open range.
func (w *unitWalk[U]) close() {
	f := *w.open
	w.open = nil
	switch {
	case f.To <= f.From: // the end of a file that is too long, which has its own finding
		return
	case f.To == f.From+1:
		f.Text += fmt.Sprintf("; unit %d of %s is skipped", f.From, w.of)
	default:
		f.Text += fmt.Sprintf("; units %d to %d of %s are skipped", f.From, f.To-1, w.of)
	}
	w.report(f)
}

// corruption converts a CorruptError to a finding.
func corruption(err error, kind Kind) (Finding, bool) {
	c, ok := errors.AsType[*mappedfile.CorruptError](err)
	if !ok {
		return Finding{}, false
	}
	return Finding{Kind: kind, Severity: Error, File: c.File, Offset: c.Offset, Text: c.Err.Error()}, true
}
