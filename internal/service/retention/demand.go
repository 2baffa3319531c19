package retention

import (
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// demand is what the rules or a request want at one moment. The zero value takes only what is dead.
type demand struct {
	age     time.Duration // of the messages that are due, or 0
	byTopic bool          // the ages of topics apply
	excess  int64         // bytes that a limit on size wants freed, if positive
	minAge  time.Duration // of the messages that this limit may take
	force   bool
}

func noDemand() demand { return demand{} }

// byRules returns the demand of a round.
func (r *Retainer) byRules() demand {
	o := r.Rules()
	d := demand{age: r.dueAge(), byTopic: true, excess: r.overMaxBytes(o.MaxBytes)}
	if !o.byDisk() {
		return d
	}
	switch u, err := r.Usage(); {
	case err != nil:
	case above(u, o.ForceRatio): // only the disk tells when it is enough, so each pass frees the least
		d = demand{byTopic: true, excess: 1, force: true}
	case above(u, o.DiskRatio) && d.excess <= 0:
		d.excess, d.minAge = 1, o.MaxAge
	}
	return d
}

// dueAge returns the age at which a round takes messages now, or 0. What is overdue by a day has missed its hour.
func (r *Retainer) dueAge() time.Duration {
	const day = 24 * time.Hour
	o := r.Rules()
	hour := time.UnixMilli(r.store.Now()).In(o.Location).Hour()
	if o.MaxAge == 0 || len(o.Hours) == 0 || slices.Contains(o.Hours, hour) || r.isFull() {
		return o.MaxAge
	}
	return min(o.MaxAge, math.MaxInt64-day) + day
}

// bySize returns the demand of the limits that act at once.
func (r *Retainer) bySize() demand {
	d := demand{byTopic: true, excess: r.overMark()}
	if r.watchesSize() {
		d.excess = max(d.excess, r.overMaxBytes(r.Rules().MaxBytes))
	}
	return d
}

// overMaxBytes returns by how much the segments and the kept files exceed a limit, unless that is 0.
func (r *Retainer) overMaxBytes(limit int64) int64 {
	if limit == 0 {
		return 0
	}
	total := r.files.Kept.List().Bytes()
	for _, f := range r.segments() {
		total += f.Length
	}
	return total - limit
}

// segments returns the segments that hold records.
func (r *Retainer) segments() []mappedfile.SegmentInfo {
	_, end := r.files.Log.Bounds()
	return slices.DeleteFunc(r.files.Log.Queue().Segments(), func(f mappedfile.SegmentInfo) bool { return f.Start >= end })
}

// fullSegments returns those that a pass may delete: they are dispatched, and none is being written.
func (r *Retainer) fullSegments() []mappedfile.SegmentInfo {
	upTo := r.engine.Dispatch.Offset.Load()
	if r.engine.Dispatch.TornAfter(upTo) {
		upTo-- // a restart cuts what follows, and must not leave the log empty
	}
	visibility := r.engine.Dispatch.Visibility
	if horizon := visibility.Horizon(); visibility.Hides(horizon, horizon) { // nobody can name the records of that batch yet
		upTo = min(upTo, horizon)
	}
	files := r.segments()
	if r.previewsLeaving {
		return files
	}
	return slices.DeleteFunc(files[:max(0, len(files)-1)], func(f mappedfile.SegmentInfo) bool { return r.endOf(f) > upTo })
}

func (r *Retainer) endOf(f mappedfile.SegmentInfo) int64 { return f.Start + r.files.Log.SegmentSize() }

// agedEnd returns the end of the first segments that have an age, or 0.
func (r *Retainer) agedEnd(files []mappedfile.SegmentInfo, age time.Duration) (end int64) {
	for _, f := range files {
		if !r.hasAge(f, age) {
			break
		}
		end = r.endOf(f)
	}
	return end
}

// hasAge reports whether the last record of a segment was stored at least age ago, unless that is 0. The caller holds the turn.
func (r *Retainer) hasAge(f mappedfile.SegmentInfo, age time.Duration) bool {
	now := r.store.Now()
	return age > 0 && r.ages.StoreTime(f, now) <= now-age.Milliseconds()
}
