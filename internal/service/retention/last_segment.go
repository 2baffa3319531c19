package retention

import (
	"context"
	"path"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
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
	short := r.isFull() || r.passesStop()
	isUnchanged := r.files.Log.Queue().Written() == r.leftAt // it holds only what the last run has written
	if !ok || run.agreed || !short || isUnchanged {
		return nil
	}
	_ = r.engine.Dispatch.WaitAllowed(ctx, r.files.Log.Queue().Written()) // a stalled dispatch must not prevent making room
	known := r.ages
	r.ages = reader.NewSegmentAges(r.files.Log, r.files.Queues) // it may still grow, so its age must not be remembered
	leaves := r.isWorthLeaving(run, f)
	r.ages = known
	if !leaves {
		return nil
	}
	if run.unconsumed != nil {
		run.unconsumed.known = false // puts may still reach the segment
	}
	run.left = true
	return r.store.LeaveSegment(ctx, f.Start)
}

func (r *Retainer) isWorthLeaving(run *expiry, f mappedfile.SegmentInfo) bool {
	start, end := r.files.Log.Bounds()
	if r.isFull() && r.mustAge(f, end-start) {
		return true
	}
	maxAge := r.Rules().MaxAge
	switch due := run.due(f, f.Length); {
	case due == service.NotDue:
		return false
	case due == service.Aged, end-start == f.Length:
		return true
	case maxAge > 0 && r.hasAge(f, time.UnixMilli(r.store.Now()), maxAge):
		return end-start > emptySegment
	}
	return r.overBudget() && r.keptBeside() > f.Length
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
	if r.blocksOf(f)-length <= little && r.byRules(now)(f, 2*f.Length) <= service.Aged {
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

// leaveDeadSegment is leaveOnlySegment for one in which removals have left nothing. It also keeps the files of the deleted topics.
func (r *Retainer) leaveDeadSegment(ctx context.Context) error {
	f, ok := r.onlySegment()
	if _, end := r.files.Log.Bounds(); !ok || !r.lacksRoom() || r.store.DeadEnd() < end {
		return nil
	}
	return r.store.LeaveSegment(ctx, f.Start)
}
