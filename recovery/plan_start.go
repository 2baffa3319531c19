package recovery

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// trusted reports whether the store is exactly as the marker of the last clean stop describes it.
func (p *planner) trusted() bool {
	h := p.Hint
	if p.Unclean || h == nil || h.LastRecord < 0 || h.LogEnd < p.d.LogStart {
		return false
	}
	r, v, err := p.Log.ReadCopy(h.LastRecord)
	if err != nil {
		return false
	}
	end := h.LastRecord + int64(r.Size)
	v.Release()
	if end != h.LogEnd && h.LogEnd%p.Log.SegmentSize() != 0 {
		return false
	}
	if _, v, err := p.Log.ReadCopy(h.LogEnd); err == nil { // another writer appended
		v.Release()
		return false
	}
	p.changed = Fingerprint(p.Queues, p.Index, p.Tx)^GapsFingerprint(p.Log) != h.Fingerprint
	short := func(w Warning) bool { return w.Kind == mappedfile.ShortSegment || w.Kind == mappedfile.EmptySegment }
	if p.changed || slices.ContainsFunc(p.d.Warnings, short) { // only a full recovery pads files
		return false
	}
	if p.closedInBatch(r.StoreTimestamp) {
		return false
	}
	p.touched = p.newerThanMarker()
	return !p.touched
}

// chooseStart returns the offset where the walk begins, and the reason.
func (p *planner) chooseStart() (int64, string, error) {
	segments := p.Log.Queue().Segments()
	if len(segments) == 0 {
		return p.d.LogStart, "no segments", nil
	}
	ourCrash := p.Hint != nil && p.Unclean
	if p.Tx != nil && !ourCrash {
		// 3.1 renumbers transactions and leaves stale units, so everything is compared.
		return segments[0].Start, "state table and redo log are compared with the whole log", nil
	}
	if len(p.opts.Undelete) > 0 {
		return segments[0].Start, "deleted topics are brought back", nil
	}
	if p.changed {
		return segments[0].Start, "queues, index or transactions changed since the clean stop", nil
	}
	start, reason := p.verifyStart(segments)
	if p.touched {
		reason += ", because a queue file is newer than the clean stop"
	}
	if !p.Unclean {
		return start, reason, nil
	}
	if by, why := p.checkpointStart(segments); by <= start {
		start, reason = by, why
	}
	return start, reason, nil
}

// checkpointStart returns the last segment whose start both the checkpoint and the marker show to be durable.
func (p *planner) checkpointStart(segments []mappedfile.SegmentInfo) (int64, string) {
	limit := p.Checkpoint.Min(p.Derive.Dialect)
	if p.opts.IndexSafe {
		limit = min(limit, p.Checkpoint.Index)
	}
	start, reason := segments[0].Start, "first segment: none is older than the checkpoint"
	last := int64(0)
	for _, s := range p.nearCheckpoint(segments, limit) {
		h, err := p.Log.Peek(s.Start)
		if err != nil || h.StoreTimestamp == 0 || h.StoreTimestamp > limit {
			break
		}
		if h.StoreTimestamp < last {
			// The clock went back in the previous segment, so later times prove nothing.
			reason = "last segment before the clock went back"
			break
		}
		last = h.StoreTimestamp
		start, reason = s.Start, fmt.Sprintf("last segment whose first record (%d) is not newer than the checkpoint (%d)", last, limit)
	}
	if p.Hint != nil && p.Hint.Dispatched < start { // also if that segment has expired since
		start = p.Hint.Dispatched - p.Hint.Dispatched%p.Log.SegmentSize()
		reason = "segment up to which our last checkpoint was complete"
	}
	return max(start, segments[0].Start), reason
}

// checkpointed returns the physical offset up to which a running store of ours had synced everything, or 0.
func (p *planner) checkpointed() int64 {
	if p.Hint == nil || p.Hint.LogEnd >= 0 {
		return 0
	}
	return p.Hint.Dispatched
}

// nearSegments is how many segments before our last checkpoint still have their times examined.
const nearSegments = 8

// nearCheckpoint omits the segments far before our last checkpoint, if the checkpoint's time limit covers them too.
func (p *planner) nearCheckpoint(segments []mappedfile.SegmentInfo, limit int64) []mappedfile.SegmentInfo {
	from := p.checkpointed() - nearSegments*p.Log.SegmentSize()
	i := slices.IndexFunc(segments, func(s mappedfile.SegmentInfo) bool { return s.Start >= from })
	if i <= 0 {
		return segments
	}
	if h, err := p.Log.Peek(segments[i].Start); err != nil || h.StoreTimestamp == 0 || h.StoreTimestamp > limit {
		return segments
	}
	return segments[i:]
}

// verifyStart goes back from the last segment as far as VerifyBytes reaches.
func (p *planner) verifyStart(segments []mappedfile.SegmentInfo) (int64, string) {
	i := len(segments) - 1
	for sum := p.Log.SegmentSize(); i > 0 && sum+p.Log.SegmentSize() <= p.opts.VerifyBytes; i-- {
		sum += p.Log.SegmentSize()
	}
	for ; i > 0; i-- { // a segment that was prepared ahead does not show where the log ends
		if _, err := p.Log.Peek(segments[i].Start); err == nil {
			break
		}
	}
	if i == 0 {
		return segments[0].Start, "the whole log is compared with queues and index"
	}
	return segments[i].Start, fmt.Sprintf("the last %d segments are compared with queues and index", len(segments)-i)
}

// requiredStart returns the offset, at most start, from which the replay completes every structure, and the reason.
func (p *planner) requiredStart(ctx context.Context, start int64) (int64, string, error) {
	if start <= p.d.LogStart {
		return start, "", nil
	}
	if err := p.confirmEdges(ctx, start); err != nil {
		return 0, "", err
	}
	need, reason := start, ""
	lower := func(offset int64, why string) {
		if offset = max(offset, p.d.LogStart); offset < need {
			need, reason = offset, why
		}
	}
	if limit := p.Checkpoint.Min(p.Derive.Dialect); p.Unclean && p.d.batch == nil && p.w.last >= 0 && limit > p.w.lastTime {
		lower(p.d.LogStart, fmt.Sprintf("the checkpoint (%d) is later than the last record (%d), so it proves nothing", limit, p.w.lastTime))
	}
	for _, k := range p.w.sortedQueues() {
		sp := p.w.queues[k]
		if sp.first > 0 && sp.firstPhysical > p.d.LogStart && p.Queues.Lookup(k.Topic, k.ID) == nil {
			lower(p.d.LogStart, fmt.Sprintf("queue %v is missing", k))
		}
	}
	for q := range p.Queues.All() {
		if from, why := p.queueNeeds(q); why != "" {
			lower(from, why)
		}
	}
	if len(p.w.damaged) > 0 && p.w.damaged[0].timeBefore == 0 {
		lower(p.segmentBefore(start), "the filler takes its time from the record before the damage")
	}
	if p.lostDurableUnits() {
		lower(p.d.LogStart, "the queues have fewer units than at our last checkpoint")
	}
	if from, why := p.indexNeeds(start); from >= 0 {
		lower(from, why)
	}
	if why := p.redoNeeds(); why != "" {
		lower(p.d.LogStart, why)
	}
	lower(p.resolveDoubts(ctx, need))
	return need, reason, ctx.Err()
}

// segmentBefore returns the last start of a segment before a physical offset, or else the start of the log.
func (p *planner) segmentBefore(offset int64) int64 {
	for _, s := range slices.Backward(p.Log.Queue().Segments()) {
		if s.Start < offset {
			return s.Start
		}
	}
	return p.d.LogStart
}

// redoNeeds returns why the redo log must be rebuilt from the whole log, or "".
func (p *planner) redoNeeds() string {
	if p.Tx == nil {
		return ""
	}
	first, _ := p.Tx.Redo.Bounds()
	switch {
	case p.Hint != nil && p.w.redo.good < p.Hint.RedoEnd:
		return fmt.Sprintf("the redo log has %d good units, %d were durable at our last checkpoint", p.w.redo.good, p.Hint.RedoEnd)
	case p.w.redo.wrong >= 0:
		return fmt.Sprintf("unit %d of the redo log does not match its record, or the one before it is missing", p.w.redo.wrong)
	case first > 0:
		// Retention deletes a redo file only when all of its records are gone.
		for e, err := range p.Tx.Redo.Replay(first) {
			if err == nil && e.PhysicalOffset > p.d.LogStart {
				return fmt.Sprintf("the first file of the redo log begins with the record at %d, and the log has earlier ones", e.PhysicalOffset)
			}
			break
		}
	}
	return ""
}

// queueNeeds returns the offset from which a replay completes the queue, and the reason, which is "" if nothing is
// needed. The replay compares every walked unit. Before the walk, the edges of files suffice to reveal missing or
// misplaced files.
func (p *planner) queueNeeds(q *consumequeue.Queue) (int64, string) {
	k := names.Queue{Topic: q.Topic(), ID: q.ID()}
	found, err := p.foundEnd(q)
	if err != nil {
		return p.d.LogStart, fmt.Sprintf("the end of queue %v cannot be read", k)
	}
	if gap, _ := p.gapBetweenFiles(q); gap >= 0 {
		return p.lackFrom(q, gap), fmt.Sprintf("files of queue %v are missing", k)
	}
	if p.foreignUnits(q, found) {
		return p.d.LogStart, fmt.Sprintf("queue %v has files that are not its own", k)
	}
	sp := p.w.queues[k]
	if sp == nil {
		return p.idleNeeds(q, found)
	}
	continues := found >= sp.first && p.confirmed[unitPlace{q, sp.first - 1}]
	if continues || sp.first == 0 || sp.firstPhysical <= p.d.LogStart || p.beginsAfterFillers(q, sp.first) {
		return 0, ""
	}
	if from, lacks := p.lacksUnits(q, min(found, sp.first), sp.first); lacks {
		return from, fmt.Sprintf("first record that queue %v may lack", k)
	}
	return 0, ""
}

// beginsAfterFillers reports whether the writer began the queue at a queue offset, as a slave does that joins late.
// Only fillers precede that unit.
func (p *planner) beginsAfterFillers(q *consumequeue.Queue, at int64) bool {
	if last, _, err := beforeFillers(q, at); err == nil || last == at-1 {
		return false
	}
	if first, err := q.MinFor(0); err != nil || first != at {
		return false
	}
	u, err := q.Peek(at)
	return err == nil && p.compareUnit(q, at, u) == unitRight
}

// idleNeeds is queueNeeds for a queue without walked records. It must end with a good unit, followed only by units
// past the end of the log.
func (p *planner) idleNeeds(q *consumequeue.Queue, found int64) (int64, string) {
	why := fmt.Sprintf("queue %v/%d does not end as the log says", q.Topic(), q.ID())
	end, err := p.goodEnd(q, found)
	first, _ := q.Bounds()
	onlyLeftovers := err == nil && found <= first && q.Untidy()
	if err != nil || onlyLeftovers || p.short[q.Dir()] {
		return p.d.LogStart, why
	}
	for at := end; at < found; at++ {
		if u, err := q.Peek(at); err != nil || !u.Valid() || u.PhysicalOffset < p.w.end {
			return p.endOf(q, end), why
		}
	}
	if q.EndsCleanlyAt(found) {
		return 0, ""
	}
	// Good units may follow an invalid one.
	if last, err := q.FindEnd(false); err == nil && last > found {
		if u, err := q.Peek(last - 1); err == nil && !u.IsFiller() && p.compareUnit(q, last-1, u) == unitRight {
			return p.endOf(q, end), why
		}
	}
	return 0, ""
}

// endOf returns where the record of the unit before end ends, or the start of the log if that is unknown.
func (p *planner) endOf(q *consumequeue.Queue, end int64) int64 {
	if u, err := q.Peek(end - 1); err == nil && !u.IsFiller() && p.compareUnit(q, end-1, u) == unitRight {
		return u.End()
	}
	return p.d.LogStart
}

// foundEnd returns where the units in the files of a queue end, and caches the result.
func (p *planner) foundEnd(q *consumequeue.Queue) (end int64, err error) {
	if end, ok := p.ends[q]; ok {
		return end, nil
	}
	_, end = q.Bounds()
	switch {
	case p.Unclean:
		end, err = q.FindEndAfter(p.durable)
	case !q.EndsCleanlyAt(end):
		end, err = q.FindEnd(false)
	}
	if err == nil {
		p.ends[q] = end
	}
	return end, err
}

// lacksUnits reports whether a queue that ends at found may lack units before offset, and from which physical offset on.
func (p *planner) lacksUnits(q *consumequeue.Queue, found, offset int64) (int64, bool) {
	if u, err := q.Peek(offset - 1); found == offset && err == nil && !u.IsFiller() && p.compareUnit(q, offset-1, u) != unitWrong {
		return 0, false
	}
	end, err := p.goodEnd(q, found)
	if err != nil {
		return p.d.LogStart, true
	}
	if u, err := q.Peek(end - 1); err == nil && !u.IsFiller() {
		return u.PhysicalOffset + int64(u.Size), true
	}
	return p.d.LogStart, true
}

// lackFrom returns the physical offset from which a replay restores the units from at on.
func (p *planner) lackFrom(q *consumequeue.Queue, at int64) int64 {
	if from, lacks := p.lacksUnits(q, at, at); lacks {
		return from
	}
	return p.endOf(q, at)
}

// foreignUnits reports whether a queue file begins or ends with a wrong unit that points into the log.
func (p *planner) foreignUnits(q *consumequeue.Queue, found int64) bool {
	files := q.Segments()
	wrong := func(at int64) bool {
		u, err := q.Peek(at)
		return err == nil && at < found && u.PhysicalOffset < p.w.end && p.compareUnit(q, at, u) == unitWrong
	}
	for i := 1; i < len(files); i++ {
		border := files[i].Start / consumequeue.UnitSize
		if wrong(border) {
			return true
		}
		adjacent := files[i-1].Start+p.Queues.SegmentSize() == files[i].Start
		if adjacent && wrong(border-1) {
			return true
		}
	}
	return false
}
