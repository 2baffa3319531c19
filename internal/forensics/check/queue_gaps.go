package check

import (
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/ends"
)

// checkGap examines the run of fillers that begins at a queue offset, and returns the offset after it.
func (c *queueChecker) checkGap(q *checkedQueue, from, limit int64) (int64, error) {
	gap, kinds, end, err := q.readGap(from)
	if err != nil {
		return end, err
	}
	f := finding.Finding{Kind: finding.Hole, Severity: finding.Info, From: from, To: min(end, limit), Found: "a filler"}
	units := fmt.Sprintf("unit %d of %s is a filler", from, read.QueueName(q.QueueFiles))
	if f.To-from > 1 {
		units = fmt.Sprintf("units %d to %d of %s are fillers", from, f.To-1, read.QueueName(q.QueueFiles))
	}
	switch harm := c.harmOf(q, gap, kinds, from, end); {
	case harm != "" && !c.inRocksDB():
		f.Kind, f.Severity = finding.HarmfulFiller, finding.Error
		f.Text = units + ", and so RocketMQ " + harm + "; a repair writes harmless ones"
	case q.filled >= 0 && from > q.filled:
		f.Text = units + ": the log has no record for that"
	default:
		return f.To, nil
	}
	c.out.report(c.atUnit(q, from, f))
	return f.To, nil
}

// readGap reads the run of fillers around a queue offset. It returns the units that occur in it, and the offset after them.
func (q *checkedQueue) readGap(from int64) (gap ends.FillerRun, kinds []consumequeue.Unit, end int64, err error) {
	gap.Topic = q.Topic
	for at := from - 1; at >= max(q.filled, 0); at-- {
		u, _, err := q.units.Unit(at)
		if err != nil {
			return gap, nil, from, err
		}
		if !u.IsFiller() {
			gap.Before = u
			break
		}
	}
	for end = from; ; end++ {
		u, _, err := q.units.Unit(end)
		if err != nil || !u.IsFiller() {
			gap.After = u
			return gap, kinds, end, err
		}
		if len(kinds) == 0 || kinds[len(kinds)-1] != u {
			kinds = append(kinds, u)
		}
	}
}

// harmOf returns what goes wrong in RocketMQ because of the fillers of a gap, or "".
func (c *queueChecker) harmOf(q *checkedQueue, gap ends.FillerRun, kinds []consumequeue.Unit, from, end int64) string {
	log := ends.LogShape{Start: c.log.stats.LogStart, End: c.log.stats.LogEnd, SegmentSize: c.log.segmentSize}
	pointsPastLog := gap.After.End() > log.End || gap.Before.End() > log.End
	invalidUnitFollows := !gap.After.Valid() && end < q.end
	if pointsPastLog || invalidUnitFollows {
		return "" // the neighbours have findings of their own, or a broker is writing
	}
	for _, u := range kinds {
		if harm := gap.Harm(u, log); harm != "" {
			return harm
		}
	}
	// Retention expects offsets that never fall. They do where a plain filler follows a message of a later segment.
	if len(kinds) == 0 || kinds[0] != consumequeue.Filler() || gap.Before.PhysicalOffset < max(log.Start, log.SegmentSize) {
		return ""
	}
	if n, ok := storefs.SegmentOf(q.Segments, unitfile.Pos(from)); ok && n < len(q.Segments)-1 && q.Segments[n].End() <= unitfile.Pos(end) {
		return "deletes that file of the queue before its messages expire"
	}
	if log.Start > 0 && q.javaMinimum(log.Start) > from {
		return "5.x takes the messages before that for expired"
	}
	return ""
}

// javaMinimum returns about where RocketMQ 5.x lets the queue begin after a start. It bisects the first file.
func (q *checkedQueue) javaMinimum(logStart int64) int64 {
	physical := func(at int64) int64 {
		u, _, _ := q.units.Unit(at) // the scan has reported errors
		return u.PhysicalOffset
	}
	if physical(q.end-1) < logStart {
		return q.end
	}
	low, high := q.first, min(q.end, q.Segments[0].End()/consumequeue.UnitSize)-1
	for physical(q.first) < logStart && high-low > 1 {
		switch mid := (low + high) / 2; {
		case physical(mid) > logStart:
			high = mid
		case physical(mid) == logStart:
			return mid
		default:
			low = mid
		}
	}
	return low + 1
}

// inRocksDB reports whether the queues are only shown as files. Their fillers then exist nowhere.
func (c *queueChecker) inRocksDB() bool {
	layout, err := c.dir.Layout()
	return err == nil && layout.RocksDBQueues
}
