package retention

import (
	"context"
	"path"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The segment that is being written is never deleted. If it is the only one, the log first leaves it: the rest of it stays empty,
// and the next record begins a second segment. That happens if puts lack room, or if its first record has reached MaxAge.
//
// So a quiet store serves a message for at most twice MaxAge. With 3 days and a message a day, the log leaves on day 3, and the
// messages of the days 0 to 2 go on day 5. A segment with only the store's own records is not left, so an idle store writes nothing.
//
// Leaving is not always cheap. A copy and a member receive the empty rest as bytes, up to 1 GiB, and a limit on size counts it.
// Such a store trims its old messages instead. Their bytes go when the segment is full.

// ageLastSegment applies MaxAge to the last segment, after the passes of a run.
func (r *Retainer) ageLastSegment(ctx context.Context, run *expiry) error {
	f, age, isOld := r.oldLastSegment(run)
	_, isOnly := r.onlySegment()
	switch {
	case !isOld, !run.mayDelete(1):
		return nil
	case !r.leavesCheaply() && r.store.MayTrimOld():
		return r.trimTopics(ctx, age)
	case !r.leavesCheaply(), !isOnly:
		return nil
	}
	if err := r.leave(ctx, f); err != nil {
		return err
	}
	whole := run.demand
	defer func() { run.demand = whole }()
	run.demand = func() demand { return demand{age: whole().age, byTopic: true} } // no limit gains a segment by this
	return r.makePasses(ctx, run)
}

// previewLeaving lets a dry run take the last segment, if the real run would leave it. Its result follows the dry run.
func (r *Retainer) previewLeaving(run *expiry) func() {
	known := r.ages
	f, _, isOld := r.oldLastSegment(run)
	if isOld && r.leavesCheaply() {
		r.ages = reader.NewSegmentAges(r.files.Log, r.files.Queues) // it may still grow, so its age must not be remembered
		r.previewsLeaving = r.hasAge(f, run.demand().age)
	}
	return func() { r.ages, r.previewsLeaving = known, false }
}

// oldLastSegment returns the last segment, if it has a message and its first record has the age that both MaxAge and a run want.
func (r *Retainer) oldLastSegment(run *expiry) (f mappedfile.SegmentInfo, age time.Duration, isOld bool) {
	maxAge, wanted := r.Rules().MaxAge, run.demand().age
	if maxAge == 0 || wanted == 0 {
		return f, 0, false
	}
	files := r.segments()
	if len(files) == 0 {
		return f, 0, false
	}
	f, age = files[len(files)-1], max(maxAge, wanted)
	return f, age, r.beganBefore(f, age) && r.hasMessagesFrom(f.Start)
}

// beganBefore reports whether the first record of a segment was stored at least age ago.
func (r *Retainer) beganBefore(f mappedfile.SegmentInfo, age time.Duration) bool {
	now := r.store.Now()
	return r.ages.FirstTime(f, now) <= now-age.Milliseconds()
}

// hasMessagesFrom reports whether a record from a physical offset on is not the store's own.
func (r *Retainer) hasMessagesFrom(physical int64) bool {
	for q := range r.files.Queues.All() {
		if q.MaxPhysical() > physical && !names.OfStore(q.Topic()) {
			return true
		}
	}
	return false
}

// leavesCheaply reports whether the empty rest of a segment would burden nobody.
func (r *Retainer) leavesCheaply() bool {
	isTight := r.refuses() && r.mark() < 2*r.files.Log.SegmentSize()
	return r.store.MayLeave() && !r.Readers.Expected.Load() && !isTight && !r.isExposed(false)
}

// isExposed reports whether a limit would take the only segment once the log has left it. hasAge reports whether its last
// record has reached MaxAge.
func (r *Retainer) isExposed(hasAge bool) bool {
	d, maxBytes := r.byRules(), r.Rules().MaxBytes
	isWanted := d.excess > 0 && (d.minAge == 0 || hasAge)
	fitsOnlyOne := maxBytes > 0 && maxBytes < 2*r.files.Log.SegmentSize()
	return isWanted || fitsOnlyOne
}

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
	isUnchanged := r.files.Log.Queue().Written() == r.leftAt // leaving it would gain nothing, again and again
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
	return r.leave(ctx, f)
}

// leave ends a segment and begins the next. Others write meanwhile, and their records may make the next segment worth leaving too.
// So leftAt counts only retention's own bytes.
func (r *Retainer) leave(ctx context.Context, f mappedfile.SegmentInfo) error {
	written, err := r.store.LeaveSegment(ctx, f.Start)
	if written > 0 {
		r.leftAt = r.endOf(f) + written
	}
	return err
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
	least := service.PastAge
	if d.excess > 0 {
		least = service.PastLimits
	}
	return !d.force && len(r.store.Laggards(before, least)) > 0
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
	maxAge, little := r.Rules().MaxAge, r.engine.Reserve.Size()
	if maxAge == 0 || length < little {
		return false
	}
	isFree := r.blocksOf(f)-length <= little && !r.isExposed(r.hasAge(f, maxAge))
	return isFree || r.beganBefore(f, maxAge)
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
