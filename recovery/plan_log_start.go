package recovery

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// trusted reports whether the store is exactly as the marker of the last clean stop describes it.
func (p *logPlanner) trusted() bool {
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
func (p *logPlanner) chooseStart() (int64, string) {
	segments := p.Log.Queue().Segments()
	if len(segments) == 0 {
		return p.d.LogStart, "no segments"
	}
	ourCrash := p.Hint != nil && p.Unclean
	if p.Tx != nil && !ourCrash {
		// 3.1 renumbers transactions and leaves stale units, so everything is compared.
		return segments[0].Start, "state table and redo log are compared with the whole log"
	}
	if len(p.opts.Undelete) > 0 {
		return segments[0].Start, "deleted topics are brought back"
	}
	if p.changed {
		return segments[0].Start, "queues, index or transactions changed since the clean stop"
	}
	start, reason := p.verifyStart(segments)
	if p.touched {
		reason += ", because a queue file is newer than the clean stop"
	}
	if !p.Unclean {
		return start, reason
	}
	if by, why := p.checkpointStart(segments); by <= start {
		start, reason = by, why
	}
	return start, reason
}

// checkpointStart returns the last segment whose start both the checkpoint and the marker show to be durable.
func (p *logPlanner) checkpointStart(segments []mappedfile.SegmentInfo) (int64, string) {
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

// nearSegments is how many segments before our last checkpoint still have their times examined.
const nearSegments = 8

// nearCheckpoint omits the segments far before our last checkpoint, if the checkpoint's time limit covers them too.
func (p *logPlanner) nearCheckpoint(segments []mappedfile.SegmentInfo, limit int64) []mappedfile.SegmentInfo {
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
func (p *logPlanner) verifyStart(segments []mappedfile.SegmentInfo) (int64, string) {
	wanted := max(1, p.opts.VerifyBytes/p.Log.SegmentSize())
	i := max(0, int64(len(segments))-wanted)
	for ; i > 0; i-- { // a segment that was prepared ahead does not show where the log ends
		if _, err := p.Log.Peek(segments[i].Start); err == nil {
			break
		}
	}
	if i == 0 {
		return segments[0].Start, "the whole log is compared with queues and index"
	}
	return segments[i].Start, fmt.Sprintf("the last %d segments are compared with queues and index", len(segments[i:]))
}

// segmentBefore returns the last start of a segment before a physical offset, or else the start of the log.
func (p *logPlanner) segmentBefore(offset int64) int64 {
	for _, s := range slices.Backward(p.Log.Queue().Segments()) {
		if s.Start < offset {
			return s.Start
		}
	}
	return p.d.LogStart
}

// lowerStart goes back if the walk has shown that the checkpoint is wrong, or has begun at damage.
func (p *logPlanner) lowerStart(need *neededStart) {
	limit := p.Checkpoint.Min(p.Derive.Dialect)
	if p.Unclean && p.d.batch == nil && p.w.last >= 0 && limit > p.w.lastTime {
		need.lower(p.d.LogStart, fmt.Sprintf("the checkpoint (%d) is later than the last record (%d), so it proves nothing", limit, p.w.lastTime))
	}
	if len(p.w.damaged) > 0 && p.w.damaged[0].timeBefore == 0 {
		need.lower(p.segmentBefore(p.d.Start), "the filler takes its time from the record before the damage")
	}
}

// fileTimeSlack allows for archives and file systems that round times.
const fileTimeSlack = time.Second

// newerThanMarker reports whether a queue or transaction file was modified after the store's marker. Log and index need no
// such test, because each read checks the record that it finds.
func (p *logPlanner) newerThanMarker() bool {
	if p.Hint.Saved.IsZero() {
		return false
	}
	newer := func(f mappedfile.SegmentInfo) bool { return f.ModTime.Sub(p.Hint.Saved) > fileTimeSlack }
	for q := range p.Queues.All() {
		if slices.ContainsFunc(q.Segments(), newer) {
			return true
		}
	}
	return p.Tx != nil && slices.ContainsFunc(append(p.Tx.States.Segments(), p.Tx.Redo.Segments()...), newer)
}

// contradictsMarker reports whether the decision refuses the store, or queues the messages of a deleted topic again. File
// times alone justify neither, because copying a store changes them too.
func (p *logPlanner) contradictsMarker() bool {
	for k, walked := range p.w.queues {
		q := p.Queues.Lookup(k.Topic, k.ID)
		if q == nil {
			return true
		}
		if u, err := q.Peek(walked.first); err != nil || u.IsFiller() {
			return true
		}
	}
	return p.d.Refused != nil
}
