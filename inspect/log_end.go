package inspect

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/recovery"
)

// lostEnd is the kind of finding for a log that was once longer. Opening uses the same name.
const lostEnd Kind = recovery.KindMissing

// logEnd describes the end of the log as a walk found it. It is zero if the walk stopped earlier, or the log has no data.
type logEnd struct {
	offset   int64 // physical offset after the last data
	boundary bool  // a segment would begin there
}

// endOf returns the end of the log once the walk has passed all segments.
func (w *logWalk) endOf(segs []Segment, size int64) logEnd {
	if len(segs) == 0 || size <= 0 {
		return logEnd{}
	}
	end := segs[len(segs)-1].End()
	if w.open != nil {
		end = w.open.From
	}
	if end == segs[0].Start || end >= w.limits.To {
		return logEnd{}
	}
	return logEnd{end, end%size == 0}
}

// readLog is walkLog that also reports a log that has lost its end.
func (d *Dir) readLog(ctx context.Context, r LogRange, report func(Finding), yield func(*LogRecord, error) bool) {
	// Read the claims first, because a running store raises them during the walk.
	noted := d.notedEnd()
	checkpoint, _, _ := recovery.ReadCheckpoint(d.mapped()) // an unreadable one claims nothing
	lastTime := int64(0)
	end := d.walkLog(ctx, r, report, func(r *LogRecord, err error) bool {
		if err == nil {
			lastTime = max(lastTime, r.StoreTimestamp)
		}
		return yield(r, err)
	})
	if end.offset == 0 {
		return
	}
	if ledger, err := d.ledger(); ledger != nil || err != nil {
		return // a leader may cut a DLedger log
	}
	why := ""
	switch {
	case noted > end.offset && d.notedEnd() >= noted: // a replica lowers its note when it cuts its log
		why = "the store's note shows that it was longer"
	case lastTime > 0 && checkpoint.Physic > lastTime, end.boundary && d.Clean():
		// Units alone prove nothing: a crash, or a cut by RocketMQ, leaves some past the end.
		why = d.unitPast(ctx, end.offset)
	}
	if why != "" {
		report(Finding{Kind: lostEnd, Severity: Error, File: commitLogDir, From: end.offset, Text: fmt.Sprintf(
			"the log ends at %d, but %s; copy the log files again, or name their other directories with --commitlog", end.offset, why)})
	}
}

// notedEnd returns a physical offset that the durable records reached according to the store's note, or 0.
func (d *Dir) notedEnd() int64 {
	switch stop := d.note().Clean; {
	case stop == nil, !d.Clean() && !d.exists(recovery.CheckpointFile): // a repair that cuts the log leaves the old note
		return 0
	case stop.LogEnd >= 0:
		return stop.LastRecord + 1 // a replica's LogEnd may include part of a further record
	default:
		return stop.Dispatched
	}
}

// unitPast describes a unit whose record is missing at or after a physical offset, or returns "".
func (d *Dir) unitPast(ctx context.Context, end int64) string {
	for u, err := range d.Queues(ctx, QueueFilter{}, func(Finding) {}) {
		if err != nil || u.IsFiller() || u.PhysicalOffset < end {
			continue
		}
		if _, grown, _ := d.RecordAt(u.PhysicalOffset, func(Finding) {}); grown {
			return ""
		}
		return fmt.Sprintf("%s refers to a record at %d", path.Dir(u.File), u.PhysicalOffset)
	}
	return ""
}

// dataEnd returns the physical offset at which the data in the last used segment ends. It fails only if ctx ends.
func (d *Dir) dataEnd(ctx context.Context, segs []Segment) (int64, error) {
	for _, seg := range slices.Backward(segs) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		if !d.zeroFile(seg) {
			return d.dataEndIn(ctx, seg)
		}
	}
	return segs[0].Start, nil
}

// dataEndIn is dataEnd for one segment. An unreadable segment counts as full.
func (d *Dir) dataEndIn(ctx context.Context, seg Segment) (int64, error) {
	l, err := d.openLog(seg)
	if err != nil {
		return seg.End(), nil
	}
	defer l.f.close()
	for n := 1; l.s.Next() || l.s.Ending() != commitlog.EndBlank && l.s.Ending() != commitlog.EndOfSegment && l.resume(); n++ {
		if n%256 == 0 && ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	if l.s.Ending() == commitlog.EndZeros || l.s.Ending() == commitlog.EndDamage {
		return l.s.Offset(), nil
	}
	return seg.End(), nil
}
