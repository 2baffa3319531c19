package pops

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// A million jobs may wait, each with a check point of its own. So a queue keeps its records in one sorted list instead of a map,
// and neighbours share all that they have in common. A record then takes 32 bytes while a State lives, and 48 while its job does.

// Point is a stored check point.
type Point struct {
	*Series
	StartOffset     int64
	Time, Invisible int64 // ms
	alone           [1]*Point
}

// Series is what many check points have in common. It never changes.
type Series struct {
	Topic, Group string
	QueueID      int32
	Keyed        bool // younger jobs of their keys wait for their jobs
	Broker       string
	Place        names.Queue // their revive queue
}

// NewPoint returns the point of a record in a revive queue. It shares the series of an earlier point if it can. That may be nil.
func NewPoint(r *revive.Record, place names.Queue, earlier *Point) *Point {
	p := &Point{StartOffset: r.StartOffset, Time: r.Time, Invisible: r.Invisible}
	p.alone[0] = p
	series := Series{r.Topic, r.Group, r.QueueID, r.Keyed, r.Broker, place}
	if earlier != nil && *earlier.Series == series {
		p.Series = earlier.Series
	} else {
		p.Series = new(series)
	}
	return p
}

// Pop returns what the point has in common with its acknowledgements.
func (p *Point) Pop() revive.Pop {
	return revive.Pop{Topic: p.Topic, Group: p.Group, QueueID: p.QueueID, StartOffset: p.StartOffset, Time: p.Time}
}

// Alone returns a list that holds only the point. All its jobs share the list, so it must not be changed.
func (p *Point) Alone() []*Point { return p.alone[:] }

// entry is a check point or an acknowledgement that a Reader has found.
type entry struct {
	start int64 // of point, where sorting finds it sooner
	point *Point
	*content
	at int64 // queue offset in the timer, or in point.Place
}

// content is the rest of an entry.
type content struct {
	attempt
	others []int64 // the offsets, unless isSingle
}

// attempt is what a record says about its jobs.
type attempt struct {
	since             int64 // ms, or 0 for the time of the pop
	lastError         string
	tries             int32
	failed, postponed bool
	isAck, isQueued   bool // otherwise it is a check point, and waits in the timer
	isSingle          bool // its only offset is the start
}

// addEntry takes in a record that lies in a revive queue, or waits in the timer for it.
func (gq *GroupQueue) addEntry(r *revive.Record, place names.Queue, at int64, isQueued bool) *Point {
	var last entry
	if n := len(gq.entries); n > 0 {
		last = gq.entries[n-1]
	}
	isSingle := len(r.Offsets) == 1 && r.Offsets[0] == r.StartOffset
	a := attempt{r.Since, r.LastError, r.Tries, r.Failed, r.Failed && r.Suspended, !r.CheckPoint, isQueued, isSingle}
	e := entry{r.StartOffset, NewPoint(r, place, last.point), last.content, at}
	if !isSingle {
		e.content = &content{a, slices.Clone(r.Offsets)}
	} else if e.content == nil || e.attempt != a {
		e.content = &content{attempt: a}
	}
	if n := len(gq.entries); n == cap(gq.entries) { // append would copy a long list five times over
		gq.entries = append(make([]entry, 0, 2*n+1), gq.entries...)
	}
	gq.entries = append(gq.entries, e)
	gq.LastPop = max(gq.LastPop, r.Time)
	return e.point
}

// compareEntries brings the records of a pop together, in the order in which they were read.
func compareEntries(a, b entry) int {
	if a.start != b.start {
		return cmp.Compare(a.start, b.start)
	}
	if a.point.Time == b.point.Time && a.isQueued != b.isQueued {
		return cmp.Compare(b.queuedAt(), a.queuedAt())
	}
	return cmp.Or(cmp.Compare(a.point.Time, b.point.Time), cmp.Compare(a.at, b.at))
}

const notQueued = math.MaxInt64

// queuedAt returns the record's offset in its revive queue, or notQueued.
func (e *entry) queuedAt() int64 {
	if e.isQueued {
		return e.at
	}
	return notQueued
}

func (e *entry) appendOffsets(to []int64) []int64 {
	if e.isSingle {
		return append(to, e.start)
	}
	return append(to, e.others...)
}

// pop joins a check point with its acknowledgements.
type pop struct {
	records     []entry
	checkPoint  *entry // the last one; nil if only acknowledgements were found
	open, acked []int64
	first       int64 // the lowest queuedAt of its records
}

// pops yields the pops of a queue. Each is valid only until the next.
func (gq *GroupQueue) pops() iter.Seq[*pop] {
	return func(yield func(*pop) bool) {
		var p pop
		for rest := gq.entries; len(rest) > 0; rest = rest[len(p.records):] {
			p.read(rest)
			if !yield(&p) {
				return
			}
		}
	}
}

// read joins the first record of a sorted list with the others of its pop.
func (p *pop) read(list []entry) {
	*p = pop{open: p.open[:0], acked: p.acked[:0], first: notQueued}
	for i := range list {
		e := &list[i]
		if e.start != list[0].start || e.point.Time != list[0].point.Time {
			break
		}
		p.records, p.first = list[:i+1], min(p.first, e.queuedAt())
		if e.isAck {
			p.acked = e.appendOffsets(p.acked)
		} else {
			p.checkPoint, p.open = e, e.appendOffsets(p.open)
		}
	}
	slices.Sort(p.open)
	p.open = slices.DeleteFunc(slices.Compact(p.open), func(at int64) bool { return slices.Contains(p.acked, at) })
}

// follow takes in a check point that lists the job.
func (j *Job) follow(e *entry) {
	p := e.point
	isNewest := !slices.ContainsFunc(j.Points, func(other *Point) bool { return other.Time >= p.Time })
	if isNewest {
		j.Since, j.Deadline, j.Failed, j.Postponed = cmp.Or(e.since, p.Time), p.Time+p.Invisible, e.failed, e.postponed
		j.LastError = cmp.Or(e.lastError, j.LastError)
	}
	if j.Points == nil {
		j.Points = p.Alone()
	} else {
		j.Points = append(j.Points, p)
	}
	j.Tries = max(j.Tries, e.tries)
	j.Marked, j.Recorded, j.Stored, j.Keyed = false, true, false, j.Keyed || p.Keyed
}

// FinishedTimers returns, for each finished check point that still waits in the timer, the queue offsets of it and of its
// acknowledgements.
func (s *State) FinishedTimers() (sets [][]int64) {
	for _, gq := range s.Queues {
		for p := range gq.pops() {
			if p.checkPoint == nil || len(p.open) > 0 || p.first != notQueued {
				continue
			}
			timers := make([]int64, len(p.records))
			for i, e := range p.records {
				timers[i] = e.at
			}
			sets = append(sets, timers)
		}
	}
	slices.SortFunc(sets, slices.Compare) // for short done lists
	return sets
}

// Records returns the records that the open jobs rest on: their check points with all acknowledgements, and the losses that await
// their remedy. It adds each finished check point that could outlive an acknowledgement, and so bring a job back.
//
// That happens if it reaches the revive queue first, as it does by a second. Set timersMayMove unless [State.FinishedTimers] stay in place.
func (s *State) Records(timersMayMove bool) (all []Range) {
	for _, gq := range s.Queues {
		isOpen := func(at int64) bool { return gq.Jobs[at] != nil && !gq.Jobs[at].Removed && !gq.Jobs[at].Gone }
		for p := range gq.pops() {
			if !p.mayOutliveAck(timersMayMove) && !slices.ContainsFunc(p.open, isOpen) {
				continue
			}
			for _, e := range p.records {
				r := Range{timerQueue, e.at, e.at + 1}
				if e.isQueued {
					r.Queue = e.point.Place
				}
				all = append(all, r)
			}
		}
	}
	for _, l := range s.Lost {
		all = append(all, l.Range)
	}
	return all
}

func (p *pop) mayOutliveAck(timersMayMove bool) bool {
	if p.checkPoint == nil || len(p.acked) == 0 {
		return false
	}
	followsAck := p.first < p.checkPoint.queuedAt()
	isMoving, hasTimers := timersMayMove || p.first != notQueued, !p.records[0].isQueued
	return followsAck || hasTimers && isMoving
}

// ReviveOffsets returns the offsets in the revive queues that can move. They stay before each open check point, and before
// the acknowledgements of each check point that they do not pass. Use them only if nothing is lost.
func (s *State) ReviveOffsets() (offsets []batchlog.Offset) {
	for _, r := range s.ranges {
		if next := s.firstNeeded(r); next > r.From {
			offsets = append(offsets, batchlog.Offset{Topic: r.Topic, Group: revive.Group, QueueID: r.ID, Offset: next - 1})
		}
	}
	return offsets
}

func (s *State) firstNeeded(r Range) int64 {
	type span struct{ first, checkPoint int64 }
	var finished []span
	next := r.To
	for _, gq := range s.Queues {
		for p := range gq.pops() {
			switch {
			case p.checkPoint == nil, p.checkPoint.point.Place != r.Queue:
			case len(p.open) > 0:
				next = min(next, p.first)
			default:
				finished = append(finished, span{p.first, p.checkPoint.queuedAt()})
			}
		}
	}
	slices.SortFunc(finished, func(a, b span) int { return cmp.Compare(b.checkPoint, a.checkPoint) })
	for _, p := range finished {
		if p.checkPoint >= next {
			next = min(next, p.first)
		}
	}
	return next
}
