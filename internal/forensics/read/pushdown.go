package read

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/tool/pushdown"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// pushdownLog is the log of a backup.
type pushdownLog struct {
	pushdown.Log
	segs []derive.Segment
}

// findPushdown sets d.pushdown if the file system can pick out records.
func (d *Dir) findPushdown() error {
	log, ok := d.FS.(pushdown.Log)
	if !ok {
		return nil
	}
	segs, err := d.LogSegments(finding.Ignore)
	d.pushdown = &pushdownLog{log, segs}
	return err
}

// HasPushdown reports whether the log is a [pushdown.Log].
func (d *Dir) HasPushdown() bool { return d.pushdown != nil }

// Narrow returns a copy of d whose walks may leave out the records that q does not allow.
func (d *Dir) Narrow(q *pushdown.Query) *Dir {
	other := *d
	other.needed = q
	return &other
}

// FirstRecord returns the record at the start of a log with pushdown, for which a walk would fetch a whole pack.
func (d *Dir) FirstRecord() (LogRecord, bool) {
	if d.pushdown == nil {
		return LogRecord{}, false
	}
	start, _ := d.pushdown.Bounds()
	r, ok, _ := d.RecordAt(start, finding.Ignore) // a walk reports it
	return r, ok && r.Damaged == ""
}

// runWithPushdown is the walk over a log with pushdown. The kept records stand in for its gaps.
func (w *logWalk) runWithPushdown(ctx context.Context, d *Dir, yield func(*LogRecord, error) bool) {
	from, to, more := w.limits.From, w.limits.To, true
	if to <= 0 {
		to = math.MaxInt64
	}
	if d.needed == nil && w.limits == (LogRange{}) { // many callers want only the first record
		if first, ok := d.FirstRecord(); ok {
			from = first.PhysicalOffset + int64(first.Size)
			if !yield(&first, nil) {
				return
			}
		}
	}
	w.yield = func(r *LogRecord, err error) bool {
		more = yield(r, err) && (err == nil || errors.Is(err, mappedfile.ErrCorrupt))
		return more
	}
	for p, err := range d.pushdown.Pieces(ctx, cmp.Or(d.needed, &pushdown.Query{}), from, to) {
		switch {
		case err != nil:
			w.yield(nil, err)
		case p.Record != nil:
			w.rec = LogRecord{File: d.pushdown.segmentAt(p.Record.PhysicalOffset).File, Record: *p.Record}
			w.endGapAt(p.Record.PhysicalOffset)
			w.yield(&w.rec, nil)
		case p.Gap:
			w.open = nil
			w.report(finding.Finding{
				Kind: finding.Gap, Severity: finding.Warning, File: derive.CommitLogDir, From: p.From, To: p.To,
				Text: fmt.Sprintf("the backup lacks the log from %d to %d", p.From, p.To),
			})
			w.limits = LogRange{max(from, p.From), to}
			w.walkKept(ctx, d, p.To, w.yield)
		default:
			w.limits = LogRange{p.From, p.To}
			w.segment(ctx, d, d.pushdown.segmentAt(p.From))
		}
		if !more {
			return
		}
	}
}

func (l *pushdownLog) segmentAt(off int64) derive.Segment {
	if n, ok := storefs.SegmentOf(l.segs, off); ok {
		return l.segs[n]
	}
	return derive.Segment{File: derive.CommitLogDir}
}

// recordAt is [Dir.RecordAt] if done is true. Otherwise the files must answer. l may be nil.
func (l *pushdownLog) recordAt(off int64, k *keptReader, report func(finding.Finding)) (_ LogRecord, ok, done bool, _ error) {
	if l == nil {
		return LogRecord{}, false, false, nil
	}
	r, known, err := l.RecordAt(off)
	if r == nil && known && err == nil { // the backup may lack that part of the log
		found, ok, err := k.at(off, report)
		return found, ok, true, err
	}
	if r == nil {
		return LogRecord{}, false, known || err != nil, err
	}
	return LogRecord{File: l.segmentAt(off).File, Record: *r}, true, true, nil
}

// batchOf is [BatchFinder.Of] if done is true. l may be nil.
func (l *pushdownLog) batchOf(r *LogRecord) (b Batch, done bool, _ error) {
	if l == nil {
		return b, false, nil
	}
	s, known, err := l.BatchOf(r.PhysicalOffset, r.StoreTimestamp)
	if s.State == batchlog.Whole {
		b = Batch{Start: s.Start, End: s.End, Records: s.Records, Found: s.Found, State: BatchWhole}
	}
	return b, known || err != nil, err
}

// scanTopicOnce scans a log with pushdown for one topic, when the topic is first used.
func (s *Source) scanTopicOnce(topic string) {
	if s.dir.pushdown == nil || s.logOnly || s.tail == nil {
		return
	}
	if _, done := s.tail.queues[topic]; !done {
		t := &tailScan{from: s.start, remembers: pushdown.Named(topic), onlyThose: true}
		err := t.run(context.Background(), s.dir)
		s.err = cmp.Or(s.err, err)
		s.tail.queues[topic] = t.queues[topic]
	}
}
