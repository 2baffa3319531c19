package inspect

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// DamagedCRC is the value of [LogRecord.Damaged] for a record that fails its body CRC or its __CRC32# property
// (5.2.0 and later).
const DamagedCRC = "crc"

// LogRecord is one record of the commit log.
type LogRecord struct {
	// File is the record's segment, such as "commitlog/00000000000000000000".
	File string
	// Record's slices are valid until the next step of the iteration.
	commitlog.Record
	// Damaged is "" for an intact record and [DamagedCRC] otherwise. Any field of a damaged record may be wrong. Fields
	// that could not be decoded are empty.
	Damaged string
	// InBatch marks a message that [Dir.Messages] took out of a batch. Its queue offset, flag, body and properties are its
	// own. The other fields describe the batch's record.
	InBatch bool
	// Archive is "compaction" or "tiered" for a message that [Dir.WithArchived] read there, at FileOffset in File. Its
	// PhysicalOffset is -1, and it has no offset message id.
	Archive    string
	FileOffset int64
}

// ID returns the offset message id, or "" for an archived message.
func (r *LogRecord) ID() string {
	if r.PhysicalOffset < 0 {
		return ""
	}
	return r.Record.ID()
}

// LogRange bounds a walk over the commit log. The zero value is the whole log.
type LogRange struct {
	// From is the lowest physical offset at which a record may start.
	From int64
	// To is the exclusive upper bound for a record's start. 0 means no bound.
	To int64
}

// Segments returns the commit log's segments in order, and the segment size, or 0 without segments. It reports
// foreign files, wrong lengths, gaps and overlaps.
func (d *Dir) Segments(report func(Finding)) ([]Segment, int64, error) {
	segs, err := d.segmentsIn(commitLogDir, report)
	if err != nil {
		return nil, 0, err
	}
	size := d.logSize(segs)
	checkRun(segs, size, d.unused, report)
	return segs, size, nil
}

// unused reports whether a segment holds neither a record nor a blank, like a preallocated one.
func (d *Dir) unused(seg Segment) bool {
	l, err := d.openLog(seg)
	if err != nil {
		return false
	}
	defer l.f.close()
	return !l.s.Next() && l.s.Ending() == commitlog.EndZeros && !l.resume()
}

// Log yields the records of the commit log in order, until only zeros remain. It reports damage as a [Finding] and
// continues with the next record. A record that fails only its CRC is yielded with Damaged set. Records after damage
// or zeros are yielded too, although they may be stale data from before a truncation. A log that is gone yields
// nothing, like a new one; [Dir.MissingLog] tells them apart. Messages that only compacted topics or tiered storage hold are not
// in the log; [Dir.WithArchived] adds them.
//
// A walk that reaches the end reports "messages missing" if the store's other files show that the log was longer.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Log(ctx context.Context, r LogRange, report func(Finding)) iter.Seq2[LogRecord, error] {
	return func(yield func(LogRecord, error) bool) {
		var none LogRecord
		d.readLog(ctx, r, report, func(r *LogRecord, err error) bool {
			if r == nil {
				r = &none
			}
			return yield(*r, err)
		})
	}
}

// walkLog yields the records as Log does, and returns where the log ends. It reuses one LogRecord, and passes nil with an error.
func (d *Dir) walkLog(ctx context.Context, r LogRange, report func(Finding), yield func(*LogRecord, error) bool) logEnd {
	return (&logWalk{limits: r, report: report}).run(ctx, d, yield)
}

func (w *logWalk) run(ctx context.Context, d *Dir, yield func(*LogRecord, error) bool) logEnd {
	segs, size, err := d.Segments(w.report)
	if err != nil {
		yield(nil, err)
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
	report func(Finding)
	yield  func(*LogRecord, error) bool
	rec    LogRecord // reused for each yield
	// open is the current range of zeros or damage. Its end is not known yet.
	open *Finding

	live      bool // a writer may be appending
	overtaken bool // the walk must start again at limits.From

	// A check also applies the rules of opening.
	zeros        *derive.ZeroRules // finds torn records, if not nil
	doubtsBlanks bool              // looks for records after a blank
}

// segment walks one segment and reports whether to continue.
func (w *logWalk) segment(ctx context.Context, d *Dir, seg Segment) bool {
	l, err := d.openLog(seg)
	if err != nil {
		return w.yield(nil, err)
	}
	defer l.f.close()
	l.seekFrom(w.limits.From)
	for n := 0; ; n++ {
		if n%256 == 0 && ctx.Err() != nil {
			w.yield(nil, ctx.Err())
			return false
		}
		found := l.s.Next() || w.live && l.readAgain()
		switch {
		case w.open != nil && w.live && (found || l.s.Ending() == commitlog.EndBlank) && w.filledSince(d):
			w.limits.From, w.open, w.overtaken = max(w.limits.From, w.open.From), nil, true
			return true
		case l.s.Offset() >= w.limits.To:
			if found {
				w.endGapAt(l.s.Offset())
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
	log := recordReader{dir: d}
	defer log.close()
	l, err := log.logAt(w.open.From)
	if l == nil || err != nil || l.seg.File != w.open.File || !l.mayChange() {
		return false
	}
	l.s.SeekTo(w.open.From)
	return l.s.Next() || w.open.Kind == Zeros && l.s.Ending() == commitlog.EndBlank
}

// yieldCurrent verifies and yields the scanner's current record.
func (w *logWalk) yieldCurrent(l *logFile) bool {
	if hasPropertyCRC(l.s.Record()) { // avoids building a Finding for every record
		if f, bad := l.checkPropertyCRC(); bad {
			return w.badCRC(l, f)
		}
	}
	if w.zeros != nil && w.zeros.Suspects(l.s.Record()) {
		if f, torn := l.checkZeros(w.zeros); torn {
			return w.badCRC(l, f)
		}
	}
	return w.record(l, l.s.Record(), "")
}

// badCRC reports and yields a record that fails a CRC or is torn.
func (w *logWalk) badCRC(l *logFile, f Finding) bool {
	w.endGapAt(f.From)
	f.To = f.From + int64(l.s.Record().Size)
	w.open = &f
	w.close()
	return w.record(l, l.s.Record(), DamagedCRC)
}

// record yields one record.
func (w *logWalk) record(l *logFile, r *commitlog.Record, damaged string) bool {
	w.endGapAt(l.s.Offset())
	if l.s.Offset() < w.limits.From {
		return true
	}
	w.rec.File, w.rec.Record, w.rec.Damaged = l.seg.File, *r, damaged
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
func (w *logWalk) handleStop(ctx context.Context, d *Dir, l *logFile) (more, ok bool) {
	switch l.s.Ending() {
	case commitlog.EndBlank:
		w.endGapAt(l.s.Offset())
		f, bad := l.checkBlank()
		if w.doubtsBlanks && l.s.ledger == nil && w.skipFalseBlank(ctx, d, l, bad) {
			return true, true
		}
		if bad {
			w.report(f)
		}
	case commitlog.EndZeros:
		if l.s.stopped { // the end of a DLedger log
			return false, true
		}
		if w.open == nil {
			w.open = &Finding{Kind: Zeros, Severity: Error, File: l.seg.File, Offset: l.pos(), From: l.s.Offset(), Text: "zeros; "}
		}
		if l.resume() {
			return true, true
		}
		if l.s.ledger != nil && w.open.From < l.s.end && l.s.end <= l.seg.End() { // the last entries have lost their records
			w.open.To, w.open.Text = l.s.end, "zeros instead of the record of a DLedger entry"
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
func (w *logWalk) skipDamage(l *logFile) (more, ok bool) {
	f, err := l.finding()
	if err != nil {
		return false, w.yield(nil, err)
	}
	if f.Kind == BadCRC {
		ok = w.badCRC(l, f)
		return ok && l.s.Resume(), ok
	}
	w.endGapAt(f.From)
	if r, torn := l.torn(); torn {
		f.Text += "; " + r.CheckBody().Error()
		if !w.record(l, &r, DamagedCRC) {
			return false, false
		}
	}
	w.open = &f
	if l.resume() {
		f.Text += "; "
		return true, true
	}
	f.To = l.seg.End()
	f.Text += "; no record follows in this file"
	w.close()
	return false, w.yieldReadError(l)
}

// yieldReadError yields the scanner's read error, if any, and reports whether to continue.
func (w *logWalk) yieldReadError(l *logFile) bool {
	err := l.s.Err()
	if err == nil || errors.Is(err, mappedfile.ErrCorrupt) {
		return true
	}
	return w.yield(nil, fmt.Errorf("%s: %w", l.seg.File, err))
}
