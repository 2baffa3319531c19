package read

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"path"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// LogRange bounds a walk over the commit log. The zero value is the whole log.
type LogRange struct {
	// From is the lowest physical offset at which a record may start.
	From int64
	// To is the exclusive upper bound for a record's start. 0 means no bound.
	To int64
}

// Segments returns the commit log's segments in order, and the segment size, or 0 without segments. It reports
// foreign files, wrong lengths, gaps and overlaps.
func (d *Dir) Segments(report func(finding.Finding)) ([]derive.Segment, int64, error) {
	segs, err := d.LogSegments(report)
	if err != nil {
		return nil, 0, err
	}
	size := d.logSize(segs)
	storefs.CheckRun(segs, size, d.unused, report)
	return segs, size, nil
}

// unused reports whether a segment holds neither a record nor a blank, like a preallocated one.
func (d *Dir) unused(seg derive.Segment) bool {
	l, err := d.openLog(seg)
	if err != nil {
		return false
	}
	defer l.close()
	return !l.Next() && l.Ending() == commitlog.EndZeros && !l.SkipToRecord()
}

// Log yields the kept records and then those of the commit log in order, until only zeros remain. It reports damage as a finding and
// continues with the next record. A record that fails only its CRC is yielded with Damaged set. Records after damage
// or zeros are yielded too, although they may be stale data from before a truncation. A log that is gone yields
// nothing, like a new one; [Dir.MissingLog] tells them apart. Messages that only compacted topics or tiered storage hold are not
// in the log; find.WithArchived adds them.
//
// A walk that reaches the end reports "messages missing" if the store's other files show that the log was longer.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Log(ctx context.Context, r LogRange, report func(finding.Finding)) iter.Seq2[LogRecord, error] {
	return func(yield func(LogRecord, error) bool) {
		var none LogRecord
		d.readLog(ctx, &logWalk{limits: r, report: report, withKept: !d.skipsKept}, func(r *LogRecord, err error) bool {
			if r == nil {
				r = &none
			}
			return yield(*r, err)
		})
	}
}

// WalkLog yields the records of the segments as Log does, but does not look for a lost end. It reuses one LogRecord, and passes nil
// with an error.
func (d *Dir) WalkLog(ctx context.Context, r LogRange, report func(finding.Finding), yield func(*LogRecord, error) bool) {
	(&logWalk{limits: r, report: report}).run(ctx, d, yield)
}

// WalkSegment is WalkLog for one segment, without findings. limits.To must be set.
func (d *Dir) WalkSegment(ctx context.Context, seg derive.Segment, limits LogRange, yield func(*LogRecord, error) bool) {
	(&logWalk{limits: limits, report: finding.Ignore, yield: yield}).segment(ctx, d, seg)
}

func (w *logWalk) run(ctx context.Context, d *Dir, yield func(*LogRecord, error) bool) logEnd {
	if d.pushdown != nil {
		start, _ := d.pushdown.Bounds() // it may lie inside a segment
		if w.walkKept(ctx, d, start, yield) {
			w.runWithPushdown(ctx, d, yield)
		}
		return logEnd{}
	}
	segs, size, err := d.Segments(w.report)
	if err != nil {
		yield(nil, err)
		return logEnd{}
	}
	if !w.walkKept(ctx, d, KeptEnd(segs), yield) {
		return logEnd{}
	}
	w.yield, w.live = yield, !d.Clean()
	if w.limits.To <= 0 {
		w.limits.To = math.MaxInt64
	}
	for i := 0; i < len(segs); i++ {
		s := segs[i]
		if s.End() <= w.limits.From && s.Length > 0 {
			continue
		}
		if s.Start >= w.limits.To || !w.segment(ctx, d, s) {
			return logEnd{}
		}
		if w.overtaken {
			i, w.overtaken = -1, false
		}
	}
	return w.endOf(segs, size)
}

// logWalk is the state of one walk over the log.
type logWalk struct {
	limits LogRange
	report func(finding.Finding)
	yield  func(*LogRecord, error) bool
	rec    LogRecord // reused for each yield
	// open is the current range of zeros or damage. Its end is not known yet.
	open *finding.Finding

	withKept  bool // the kept records come first
	live      bool // a writer may be appending
	overtaken bool // the walk must start again at limits.From

	// A check also applies the rules of opening.
	zeros        *derive.ZeroRules    // finds torn records, if not nil
	doubtsBlanks bool                 // looks for records after a blank
	wentOn       func(end int64) bool // of a strict walk: whether the log has had records from a physical offset on
}

// segment walks one segment and reports whether to continue.
func (w *logWalk) segment(ctx context.Context, d *Dir, seg derive.Segment) bool {
	l, err := d.openLog(seg)
	if err != nil {
		return w.yield(nil, err)
	}
	defer l.close()
	l.seekFrom(w.limits.From)
	for n := 0; ; n++ {
		if n%256 == 0 && ctx.Err() != nil {
			w.yield(nil, ctx.Err())
			return false
		}
		found := l.Next() || w.live && l.readAgain()
		// Data after a gap may mean that a running writer has overtaken the walk.
		dataAfterGap := w.open != nil && (found || l.Ending() == commitlog.EndBlank)
		switch {
		case dataAfterGap && w.live && w.filledSince(d):
			w.limits.From, w.open, w.overtaken = max(w.limits.From, w.open.From), nil, true
			return true
		case l.Offset() >= w.limits.To:
			if found {
				w.endGapAt(l.Offset())
			}
			return false
		case found:
			if !w.yieldCurrent(l) {
				return false
			}
		default:
			if more, ok := w.handleStop(ctx, d, l); !ok || !more {
				return ok
			}
		}
	}
}

// filledSince reports whether a writer has put a record or a blank where the walk found none.
func (w *logWalk) filledSince(d *Dir) bool {
	log := d.RecordReader()
	defer log.Close()
	l, err := log.logAt(w.open.From)
	if l == nil || err != nil || l.Segment.File != w.open.File || !l.mayChange() {
		return false
	}
	l.SeekTo(w.open.From)
	return l.Next() || w.open.Kind == finding.Zeros && l.Ending() == commitlog.EndBlank
}

// yieldCurrent verifies and yields the scanner's current record.
func (w *logWalk) yieldCurrent(l *LogFile) bool {
	if HasPropertyCRC(l.Record()) { // avoids building a Finding for every record
		if f, bad := l.checkPropertyCRC(); bad {
			return w.badCRC(l, f)
		}
	}
	if w.zeros != nil && w.zeros.Suspects(l.Record()) {
		if f, torn := l.checkZeros(w.zeros); torn {
			return w.badCRC(l, f)
		}
	}
	if w.endsInDamage(l) {
		return w.badCRC(l, finding.Finding{
			Kind: finding.Zeros, Severity: finding.Error, File: l.Segment.File, Offset: l.Pos(), From: l.Offset(), Text: "the zeros after this record begin in its properties",
		})
	}
	return w.record(l, l.Record(), "")
}

// badCRC reports and yields a record that fails a CRC or is torn.
func (w *logWalk) badCRC(l *LogFile, f finding.Finding) bool {
	w.endGapAt(f.From)
	f.To = f.From + int64(l.Record().Size)
	w.open = &f
	w.close()
	return w.record(l, l.Record(), DamagedCRC)
}

// record yields one record.
func (w *logWalk) record(l *LogFile, r *commitlog.Record, damaged string) bool {
	w.endGapAt(l.Offset())
	if l.Offset() < w.limits.From {
		return true
	}
	w.rec.File, w.rec.Record, w.rec.Damaged = l.Segment.File, *r, damaged
	return w.yield(&w.rec, nil)
}

// endGapAt ends and reports the open range, because valid data follows at off.
func (w *logWalk) endGapAt(off int64) {
	if w.open == nil {
		return
	}
	f := w.open
	f.To = off
	f.Text += fmt.Sprintf("%d bytes skipped, the log goes on at %d", f.To-f.From, f.To)
	w.close()
}

// close reports the open range.
func (w *logWalk) close() {
	if w.open.To > w.limits.From {
		w.report(*w.open)
	}
	w.open = nil
}

// handleStop handles the position where the scanner stopped. More reports whether to continue in this segment, and
// ok whether to continue at all.
func (w *logWalk) handleStop(ctx context.Context, d *Dir, l *LogFile) (more, ok bool) {
	switch l.Ending() {
	case commitlog.EndBlank:
		w.endGapAt(l.Offset())
		f, bad := l.checkBlank()
		if w.doubtsBlanks && l.dledger == nil && w.skipFalseBlank(ctx, d, l, bad) {
			return true, true
		}
		if bad {
			w.report(f)
		}
	case commitlog.EndZeros:
		if l.stopped { // the end of a DLedger log
			return false, true
		}
		if w.open == nil {
			w.open = &finding.Finding{
				Kind: finding.Zeros, Severity: finding.Error, File: l.Segment.File, Offset: l.Pos(), From: l.Offset(),
				Text: "zeros; ",
			}
		}
		if l.SkipToRecord() {
			return true, true
		}
		if l.dledger != nil && w.open.From < l.end && l.end <= l.Segment.End() { // the last entries have lost their records
			w.open.To, w.open.Text = l.end, "zeros instead of the record of a DLedger entry"
			w.close()
		}
		return false, w.yieldReadError(l)
	case commitlog.EndDamage:
		return w.skipDamage(l)
	case commitlog.EndOfSegment:
	}
	return false, true
}

// skipDamage reports invalid bytes and searches for the next record.
func (w *logWalk) skipDamage(l *LogFile) (more, ok bool) {
	f, err := l.Damage()
	if err != nil {
		return false, w.yield(nil, err)
	}
	if f.Kind == finding.BadCRC {
		ok = w.badCRC(l, f)
		return ok && l.Resume(), ok
	}
	w.endGapAt(f.From)
	if r, torn := l.Torn(); torn {
		f.Text += "; " + r.CheckBody().Error()
		if !w.record(l, &r, DamagedCRC) {
			return false, false
		}
	}
	w.open = &f
	if l.SkipToRecord() {
		f.Text += "; "
		return true, true
	}
	f.To = l.Segment.End()
	f.Text += "; no record follows in this file"
	w.close()
	return false, w.yieldReadError(l)
}

// yieldReadError yields the scanner's read error, if any, and reports whether to continue.
func (w *logWalk) yieldReadError(l *LogFile) bool {
	err := l.Err()
	if err == nil || errors.Is(err, mappedfile.ErrCorrupt) {
		return true
	}
	return w.yield(nil, fmt.Errorf("%s: %w", l.Segment.File, err))
}

// logSize is derive.CommonSize for the commit log. If no two segments adjoin, it reads one to tell cut files from missing ones.
func (d *Dir) logSize(segs []derive.Segment) int64 {
	size := derive.CommonSize(segs).Bytes
	for i, s := range segs {
		if path.Dir(s.File) != derive.CommitLogDir || i > 0 && s.Start-segs[i-1].Start == size {
			return size
		}
	}
	if len(segs) < 2 {
		return size
	}
	shown, _ := derive.LogSize(d.Mapped()) // the caller reports an unreadable log when it reads it
	return cmp.Or(shown.Bytes, size)
}
