package read

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// logEnd describes the end of the log as a walk found it. It is zero if the walk stopped earlier, or the log has no data.
type logEnd struct {
	offset   int64 // physical offset after the last data
	boundary bool  // a segment would begin there
}

// endOf returns the end of the log once the walk has passed all segments.
func (w *logWalk) endOf(segs []derive.Segment, size int64) logEnd {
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

// ReadLog is WalkLog that also reports a log that has lost its end.
func (d *Dir) ReadLog(ctx context.Context, r LogRange, report func(finding.Finding), yield func(*LogRecord, error) bool) {
	d.readLog(ctx, &logWalk{limits: r, report: report}, yield)
}

func (d *Dir) readLog(ctx context.Context, w *logWalk, yield func(*LogRecord, error) bool) {
	// Read the claims first, because a running store raises them during the walk.
	claimed, checkpoint := d.MarkerEnd(), d.Checkpoint()
	lastTime := int64(0)
	end := w.run(ctx, d, func(r *LogRecord, err error) bool {
		if err == nil {
			lastTime = max(lastTime, r.StoreTimestamp)
		}
		return yield(r, err)
	})
	if end.offset == 0 {
		return
	}
	if dl, err := d.DLedger(); dl != nil || err != nil {
		return // a leader may cut a DLedger log
	}
	why := ""
	switch {
	case claimed > end.offset && d.MarkerEnd() >= claimed: // a replica lowers its marker when it cuts its log
		why = "the store's note shows that it was longer"
	case lastTime > 0 && checkpoint.Physic > lastTime, end.boundary && d.Clean():
		// Units alone prove nothing: a crash, or a cut by RocketMQ, leaves some past the end.
		why = d.unitPast(ctx, end.offset)
	}
	// The last segment is closed only for a record that begins the next one. A part of a backup shows no last time.
	lacksSegment := end.boundary && d.Clean() && d.pushdown == nil
	if why == "" && lacksSegment && lastTime > 0 && max(checkpoint.Physic, checkpoint.Logics) > lastTime {
		why = "its last file is full, and the checkpoint covers later records"
	}
	if why != "" {
		w.report(finding.Finding{Kind: finding.LostEnd, Severity: finding.Error, File: derive.CommitLogDir, From: end.offset, Text: fmt.Sprintf(
			"the log ends at %d, but %s; copy the log files again, or name their other directories with --commitlog", end.offset, why)})
	}
}

// MarkerEnd returns a physical offset that the durable records reached according to the store's marker, or 0.
func (d *Dir) MarkerEnd() int64 {
	switch stop := d.Marker().Clean; {
	case stop == nil, !d.Clean() && !d.Exists(derive.CheckpointFile): // the cut of an earlier release does not say where the log ends
		return 0
	case stop.LogEnd >= 0:
		return stop.LastRecord + 1 // a replica's LogEnd may include part of a further record
	default:
		return stop.Dispatched
	}
}

// unitPast describes a unit whose record is missing at or after a physical offset, or returns "".
func (d *Dir) unitPast(ctx context.Context, end int64) string {
	for u, err := range d.Queues(ctx, QueueFilter{}, finding.Ignore) {
		if err != nil || u.IsFiller() || u.PhysicalOffset < end {
			continue
		}
		if _, grown, _ := d.RecordAt(u.PhysicalOffset, finding.Ignore); grown {
			return ""
		}
		return fmt.Sprintf("%s refers to a record at %d", path.Dir(u.File), u.PhysicalOffset)
	}
	return ""
}

// DataEnd returns the physical offset at which the data in the last used segment ends. It fails only if ctx ends.
func (d *Dir) DataEnd(ctx context.Context, segs []derive.Segment) (int64, error) {
	if d.pushdown != nil {
		_, end := d.pushdown.Bounds()
		return end, nil
	}
	for _, seg := range slices.Backward(segs) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		if !d.ZeroFile(seg) {
			return d.dataEndIn(ctx, seg)
		}
	}
	return segs[0].Start, nil
}

// dataEndIn is DataEnd for one segment. An unreadable segment counts as full.
func (d *Dir) dataEndIn(ctx context.Context, seg derive.Segment) (int64, error) {
	l, err := d.openLog(seg)
	if err != nil {
		return seg.End(), nil
	}
	defer l.close()
	for n := 1; ; n++ {
		if !l.Next() {
			isFull := l.Ending() == commitlog.EndBlank || l.Ending() == commitlog.EndOfSegment
			if isFull || !l.SkipToRecord() {
				break
			}
		}
		if n%256 == 0 && ctx.Err() != nil {
			return 0, ctx.Err()
		}
	}
	if l.Ending() == commitlog.EndZeros || l.Ending() == commitlog.EndDamage {
		return l.Offset(), nil
	}
	return seg.End(), nil
}

// LastGoodRecord returns the physical offset of the last intact record, or -1.
func (d *Dir) LastGoodRecord(ctx context.Context) int64 {
	last := int64(-1)
	segs, _ := d.LogSegments(finding.Ignore) // the check reports what cannot be read
	for i := len(segs) - 1; i >= 0 && last < 0; i-- {
		d.WalkLog(ctx, LogRange{segs[i].Start, segs[i].End()}, finding.Ignore, func(r *LogRecord, err error) bool {
			if err == nil && r.Damaged == "" {
				last = r.PhysicalOffset
			}
			return true
		})
	}
	return last
}
