package unitfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Walk iterates over segments of fixed-size units: a consume queue, a batch queue, the state table or the redo
// log. U is the type that the format's scan yields.
type Walk[U any] struct {
	Tree   storefs.Tree
	Of     string // name of the structure in findings
	Size   int64  // bytes of a unit
	Scan   func(file string, base int64, r io.ReaderAt, size int64) iter.Seq2[U, error]
	Report func(finding.Finding)
	// ScanMany and YieldMany, if set, replace Scan and process units in batches. Read errors still go to Yield.
	ScanMany  func(file string, base int64, r io.ReaderAt, size int64, n int) iter.Seq2[[]U, error]
	YieldMany func(Place, []U) bool
	// Yield receives each unit with its position, or a read error. It returns false to stop.
	Yield func(Place, U, error) bool
	// open is the current range of zeros or invalid units. Its end is not known yet.
	open *finding.Finding
}

// Place is the position of a unit.
type Place struct {
	Index  int64 // counted across all segments
	File   string
	Offset int64 // bytes from the start of file
}

// RunFolder visits the segments of a folder. It also reports foreign names, wrong lengths and gaps among them.
func (w *Walk[U]) RunFolder(ctx context.Context, dir string) {
	segs, err := w.Tree.ListSegments(dir, w.Report)
	if err != nil {
		w.Yield(Place{}, *new(U), err)
		return
	}
	storefs.CheckRun(segs, derive.CommonSize(segs).Bytes, w.Tree.ZeroFile, w.Report)
	w.Run(ctx, segs)
}

// Run visits all segments and reports whether to continue.
func (w *Walk[U]) Run(ctx context.Context, segs []derive.Segment) bool {
	for _, seg := range segs {
		err := ctx.Err()
		if err == nil {
			err = w.segment(ctx, seg)
		}
		if errors.Is(err, finding.ErrStop) {
			return false
		}
		var none U
		if err != nil && !w.Yield(Place{}, none, err) {
			return false
		}
		if ctx.Err() != nil {
			return false
		}
	}
	if w.open != nil && w.open.Kind == finding.BadUnit {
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
func (w *Walk[U]) segment(ctx context.Context, seg derive.Segment) error {
	f, err := w.Tree.OpenListed(seg.File, seg.Length)
	if err != nil {
		return err
	}
	defer f.Close()
	for pos := int64(0); seg.Length-pos >= w.Size; {
		mappedfile.SetReadAhead(f.ReaderAt, pos >= readAheadFrom)
		end := min(seg.Length, pos*partGrowth+firstPart*w.Size)
		if seg.Length-end < w.Size {
			end = seg.Length // the scan reports a unit that is cut short
		}
		if pos, err = w.units(ctx, f, seg, pos, end); err != nil {
			find, ok := finding.OfCorruption(err, finding.BadUnit)
			if !ok {
				return err
			}
			find.Offset = pos
			w.addInvalid(find, (seg.Start+pos)/w.Size)
			pos += w.Size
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
func (w *Walk[U]) units(ctx context.Context, f *storefs.File, seg derive.Segment, pos, end int64) (int64, error) {
	rest := end - pos
	at := Place{(seg.Start + pos) / w.Size, seg.File, pos}
	if w.ScanMany != nil {
		return w.unitsAtOnce(ctx, f, seg, at, rest)
	}
	n := 0
	for u, err := range w.Scan(seg.File, seg.Start+pos, io.NewSectionReader(f, pos, rest), rest) {
		if err != nil {
			return at.Offset, err
		}
		n++
		if n%4096 == 0 && ctx.Err() != nil {
			return at.Offset, ctx.Err()
		}
		w.endGapAt(at.Index)
		if !w.Yield(at, u, nil) {
			return at.Offset, finding.ErrStop
		}
		at.Index++
		at.Offset += w.Size
	}
	return at.Offset, ctx.Err()
}

// unitsAtOnce is like units but yields batches.
func (w *Walk[U]) unitsAtOnce(ctx context.Context, f *storefs.File, seg derive.Segment, at Place, rest int64) (int64, error) {
	batch := int(min(rest/w.Size, 512))
	for many, err := range w.ScanMany(seg.File, seg.Start+at.Offset, io.NewSectionReader(f, at.Offset, rest), rest, batch) {
		if err != nil && len(many) > 0 {
			many = many[:len(many)-1] // the last unit is the invalid one
		}
		if len(many) > 0 {
			w.endGapAt(at.Index)
			if !w.YieldMany(at, many) {
				return at.Offset, finding.ErrStop
			}
			at.Index += int64(len(many))
			at.Offset += int64(len(many)) * w.Size
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return at.Offset, err
		}
	}
	return at.Offset, ctx.Err()
}

// skipZeros returns the position of the next unit after the zeros at pos, or the end of the file.
func (w *Walk[U]) skipZeros(f *storefs.File, seg derive.Segment, pos int64) (int64, error) {
	if seg.Length-pos < w.Size {
		return seg.Length, nil
	}
	if w.open == nil || w.open.Kind != finding.Zeros {
		w.endGapAt((seg.Start + pos) / w.Size)
		w.open = &finding.Finding{
			Kind: finding.Zeros, Severity: finding.Error, File: seg.File, Offset: pos, From: (seg.Start + pos) / w.Size,
			Text: "zeros where units should be",
		}
	}
	at, err := f.NextByte(pos, seg.Length)
	return min(at-(at-pos)%w.Size, seg.Length), err
}

// addInvalid records an invalid unit. Adjacent invalid units share one finding.
func (w *Walk[U]) addInvalid(f finding.Finding, index int64) {
	if w.open != nil && w.open.Kind == finding.BadUnit && w.open.To == index {
		w.open.To++
		return
	}
	w.endGapAt(index)
	f.From, f.To = index, index+1
	w.open = &f
}

// endGapAt ends and reports the open range at index.
func (w *Walk[U]) endGapAt(index int64) {
	if w.open == nil {
		return
	}
	if w.open.Kind == finding.Zeros {
		w.open.To = index
	}
	w.close()
}

// close reports the open range.
func (w *Walk[U]) close() {
	f := *w.open
	w.open = nil
	switch {
	case f.To <= f.From: // the end of a file that is too long, which has its own finding
		return
	case f.To == f.From+1:
		f.Text += fmt.Sprintf("; unit %d of %s is skipped", f.From, w.Of)
	default:
		f.Text += fmt.Sprintf("; units %d to %d of %s are skipped", f.From, f.To-1, w.Of)
	}
	w.Report(f)
}
