package read

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// TailOptions configure [Dir.Tail].
type TailOptions struct {
	// From is the physical offset of a record or of the end of the log. Negative means the current end.
	From int64
	// Wait pauses between polls at the end of the log. An error ends the tail. The default waits 200 ms.
	Wait func(context.Context) error
	// Patience is how many polls in a row must see invalid bytes before they count as damage instead of a write in
	// progress. Default 10.
	Patience int
	// WholeBatches waits before an unfinished atomic batch, since opening may cut it and write other records there.
	WholeBatches bool
}

// Tail yields records as they are appended to the log, until ctx ends, Wait fails or the caller stops. It waits for
// partly written records. It reports and skips damage once an intact record follows. If the log is truncated, Tail
// continues at the new end. If unread segments are removed, it reports the gap and continues with what is kept of them.
//
// An error means that something could not be read. The caller may continue.
func (d *Dir) Tail(ctx context.Context, o TailOptions, report func(finding.Finding)) iter.Seq2[LogRecord, error] {
	if o.Wait == nil {
		o.Wait = defaultWait
	}
	if o.Patience <= 0 {
		o.Patience = 10
	}
	return func(yield func(LogRecord, error) bool) {
		t := &tailer{dir: d, o: o, next: o.From, report: report, yield: yield}
		if o.From < 0 {
			segs, err := d.LogSegments(finding.Ignore)
			if err != nil {
				yield(LogRecord{}, err)
				return
			}
			t.next = 0
			if len(segs) > 0 {
				if t.next, err = d.DataEnd(ctx, segs); err != nil {
					return // ctx has ended
				}
			}
		}
		for {
			more, err := t.poll(ctx)
			if err == nil && !more {
				err = o.Wait(ctx)
			}
			switch {
			case err == nil:
			case errors.Is(err, finding.ErrStop), ctx.Err() != nil:
				return
			case !yield(LogRecord{}, err), o.Wait(ctx) != nil:
				return
			}
		}
	}
}

func defaultWait(ctx context.Context) error {
	wait.For(ctx, 200*time.Millisecond)
	return ctx.Err()
}

// tailer is one run of Tail.
type tailer struct {
	dir    *Dir
	o      TailOptions
	next   int64 // physical offset where the next record is expected
	waited int   // consecutive polls without a record
	report func(finding.Finding)
	yield  func(LogRecord, error) bool
}

// poll yields the available records. More reports whether to poll again at once, for the next segment.
func (t *tailer) poll(ctx context.Context) (more bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	segs, err := t.dir.LogSegments(finding.Ignore)
	if err != nil || len(segs) == 0 {
		return false, err
	}
	n, ok := storefs.SegmentOf(segs, t.next)
	switch {
	case !ok && n < len(segs): // a gap
		if !t.passGap(ctx, segs[n]) {
			return false, finding.ErrStop
		}
	case !ok && t.next > segs[len(segs)-1].End(): // the log was cut
		t.next, err = t.dir.DataEnd(ctx, segs)
		return false, err
	case !ok:
		return false, nil // the next file is not there yet
	}
	l, err := t.dir.openLog(segs[n])
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer l.close()
	return t.readSegment(ctx, l)
}

// passGap goes on at a segment, after the kept records before it. It reports whether to continue.
func (t *tailer) passGap(ctx context.Context, seg derive.Segment) bool {
	_, isKept, _ := t.dir.RecordAt(t.next, finding.Ignore) // the walk reports it
	if beginsAtKept := isKept && t.next == t.o.From; !beginsAtKept {
		t.report(finding.Finding{
			Kind: finding.Gap, Severity: finding.Warning, File: seg.File, From: t.next, To: seg.Start,
			Text: fmt.Sprintf("%d bytes were removed before they were read", seg.Start-t.next),
		})
	}
	w := &logWalk{limits: LogRange{From: t.next}, report: t.report, withKept: true}
	t.next = seg.Start
	return w.walkKept(ctx, t.dir, seg.Start, func(r *LogRecord, err error) bool { return t.yield(*cmp.Or(r, &w.rec), err) })
}

// readSegment yields the records of one segment from t.next on.
func (t *tailer) readSegment(ctx context.Context, l *LogFile) (more bool, err error) {
	l.SeekTo(t.next)
	batches := t.dir.BatchFinder()
	defer batches.Close()
	for {
		for l.Next() {
			if err := ctx.Err(); err != nil {
				return false, err
			}
			r := l.current(t.report)
			if t.o.WholeBatches {
				if b, err := batches.OfWalk(&r); err != nil {
					return false, err
				} else if b.State == BatchUnfinished {
					t.next = b.Start
					return false, nil
				}
			}
			t.next, t.waited = r.PhysicalOffset+int64(r.Size), 0
			if !t.yield(r, nil) {
				return false, finding.ErrStop
			}
		}
		switch l.Ending() {
		case commitlog.EndBlank, commitlog.EndOfSegment:
			t.next, t.waited = l.Segment.End(), 0
			return true, nil
		}
		if err := l.Err(); err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
			return false, err
		}
		t.waited++
		if t.waited < t.o.Patience || !t.skipDamage(l) {
			return false, nil
		}
	}
}

// skipDamage reports and skips invalid bytes if an intact record follows them.
func (t *tailer) skipDamage(l *LogFile) bool {
	f := finding.Finding{Kind: finding.Zeros, Severity: finding.Error, File: l.Segment.File, Offset: l.Pos(), From: l.Offset(), Text: "zeros"}
	if l.Ending() == commitlog.EndDamage {
		var err error
		if f, err = l.Damage(); err != nil {
			return false
		}
	}
	at := l.Offset()
	if !l.SkipToRecord() {
		return false
	}
	if !l.Next() { // the last record may still be in progress
		l.SeekTo(at)
		return false
	}
	f.To = l.Offset()
	f.Text += fmt.Sprintf("; %d bytes skipped, the log goes on at %d", f.To-f.From, f.To)
	t.report(f)
	l.SeekTo(f.To)
	t.next, t.waited = f.To, 0
	return true
}
