package retention

import (
	"context"
	"path"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The segment that is being written is never deleted. If it is the only one and puts lack room, the log first leaves it: the rest of
// it stays empty, and the next record begins a second segment.

// onlySegment returns the log's segment if it has exactly one, and that has records.
func (r *Retainer) onlySegment() (f mappedfile.SegmentInfo, ok bool) {
	start, end := r.files.Log.Bounds()
	if end == start || end-start > r.files.Log.SegmentSize() {
		return f, false
	}
	return r.files.Log.Queue().Segments()[0], true
}

// leaveOnlySegment leaves the only segment if puts lack room, and its deletion would help them.
func (r *Retainer) leaveOnlySegment(ctx context.Context, run *expiry) error {
	f, ok := r.onlySegment()
	short := r.lacksRoom() || r.passesStop()
	isUnchanged := r.files.Log.Queue().Written() == r.leftAt // it holds only what the last run has written
	if !ok || !short || isUnchanged {
		return nil
	}
	_ = r.engine.Dispatch.WaitAllowed(ctx, r.files.Log.Queue().Written()) // a stalled dispatch must not prevent making room
	known := r.ages
	r.ages = reader.NewSegmentAges(r.files.Log, r.files.Queues) // it may still grow, so its age must not be remembered
	leaves := r.isWorthLeaving(ctx, run, f)
	r.ages = known
	if !leaves {
		return nil
	}
	run.left = true
	return r.store.LeaveSegment(ctx, f.Start)
}

func (r *Retainer) isWorthLeaving(ctx context.Context, run *expiry, f mappedfile.SegmentInfo) bool {
	start, end := r.files.Log.Bounds()
	d, maxAge := run.demand(), r.Rules().MaxAge
	isTooBig := d.excess > 0 && (d.minAge == 0 || r.hasAge(f, d.minAge))
	switch {
	case r.isFull() && r.mustAge(f, end-start), run.seeksDead && r.isDead(ctx, run, f):
		return true
	case !isTooBig && !r.hasAge(f, d.age), r.isUnread(d, end):
		return false
	case !isTooBig, end-start == f.Length:
		return true
	case r.hasAge(f, maxAge):
		return end-start > emptySegment
	}
	return r.overBudget() && r.keptBeside() > f.Length
}

// isUnread reports whether a group keeps a message before a physical offset from a demand.
func (r *Retainer) isUnread(d demand, before int64) bool {
	yields := r.Rules().RefuseWhenFull || r.Rules().KeepUnconsumed && d.excess <= 0
	return yields && !d.force && len(r.store.Laggards(before)) > 0
}

// isDead reports whether removals have left so little of the only segment that a pass would take it. It also keeps the files of
// the deleted topics.
func (r *Retainer) isDead(ctx context.Context, run *expiry, f mappedfile.SegmentInfo) bool {
	_, end := r.files.Log.Bounds()
	if r.store.LastRemoval() <= f.Start {
		return false
	}
	s, err := r.newSurvey(noDemand(), true)
	if s == nil || err != nil { // the pass reports a failure
		return false
	}
	s.segments, s.reach = []mappedfile.SegmentInfo{f}, r.endOf(f)
	p, err := s.plan(ctx, run, 0)
	return err == nil && len(p.goes) > 0 && 4*p.weights[0] <= end-f.Start
}

// emptySegment is more bytes than a segment has if the log has only left the one before it.
const emptySegment = 1 << 10

// mustAge reports whether the only segment of a full disk must be left so that it can reach MaxAge. The reserve lets deliveries and
// acknowledgements in, and each would make it young again. The disk may be full only for a moment. So the log leaves at once only if that
// wastes no blocks, and exposes the segment to no other rule. Otherwise it waits until the first record has that age.
func (r *Retainer) mustAge(f mappedfile.SegmentInfo, length int64) bool {
	maxAge, little, now := r.Rules().MaxAge, r.engine.Reserve.Size(), time.UnixMilli(r.store.Now())
	if maxAge == 0 || length < little {
		return false
	}
	d := r.byRules()
	isExposed := d.excess > 0 && (d.minAge == 0 || r.hasAge(f, d.minAge)) || r.Rules().MaxBytes > 0 && r.Rules().MaxBytes < 2*f.Length
	if r.blocksOf(f)-length <= little && !isExposed {
		return true
	}
	first, err := r.files.Log.Peek(f.Start)
	return err == nil && first.StoreTimestamp <= now.Add(-maxAge).UnixMilli()
}

// blocksOf returns the bytes of disk that a segment takes.
func (r *Retainer) blocksOf(f mappedfile.SegmentInfo) int64 {
	entries, _ := r.files.FS.ReadDir(path.Dir(f.Name))
	for _, e := range entries {
		if e.Name() == path.Base(f.Name) {
			return fileinfo.EntryBlocks(e)
		}
	}
	return f.Length
}

// keptBeside estimates the bytes in other files that go once the present records of the log are deleted.
func (r *Retainer) keptBeside() int64 {
	bytes := r.store.StaleBytes()
	if !r.sweepsForRoom() {
		return bytes
	}
	for q := range r.files.Queues.All() {
		if len(q.Segments()) > 0 && !r.store.NeedsFiles(q) {
			bytes += r.queueCost()
		}
	}
	return bytes
}
