package jobs

import (
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// This file is the part of a round that finds jobs in the queues.

// collect reads the active queues in turn.
func (r *round) collect() {
	for n := r.activeQueues.len(); n > 0 && !r.full(); n-- {
		if gq := r.activeQueues.first(); gq.active && r.reads(gq) {
			r.takeFrom(gq)
		}
		if !r.stays {
			r.rotate()
		}
	}
}

// takeFrom hands out the jobs of a queue. The queue stays active unless it has none left that could start.
func (r *round) takeFrom(gq *groupQueue) {
	if !gq.IsRead() { // only check points lead to its messages
		r.takeReady(gq)
		gq.active = gq.firstReady() != nil
		return
	}
	if len(gq.overtakers) > 0 {
		r.reviveOvertakers(gq)
	}
	r.takeReady(gq)
	if unreadable := r.failure != nil && gq.firstReady() != nil; unreadable { // it must not fill the memory
		return
	}
	if leftToLineUp := r.order != Unordered && gq.From != pops.FromTopic; leftToLineUp {
		gq.active = gq.firstReady() != nil || !r.hasCaughtUp(gq)
		return
	}
	drained := r.takeNew(gq)
	hasYieldedLine := r.yielded && gq.free.len() > 0
	gq.active = !drained || gq.firstReady() != nil || hasYieldedLine
}

// takeReady hands out the waiting jobs that have no key. One that cannot start now lets the others pass.
func (r *round) takeReady(gq *groupQueue) {
	for n := gq.ready.len(); n > 0 && !r.full(); n-- {
		j := gq.firstReady()
		if j == nil || r.yieldsAt(j) {
			return
		}
		switch taken := r.takeAgain(j); {
		case taken:
			gq.ready.pop() // if it comes back, it joins the end
		case !r.stays:
			gq.ready.push(gq.ready.pop())
		}
	}
}

// takeAgain reports whether a waiting job has left that state.
func (r *round) takeAgain(j *job) bool {
	if j.claimed {
		return false
	}
	if j.comesAlone() && len(r.got) > 0 { // the next round starts with it, or it would starve and hold the group's offset back
		r.Max, r.stays = len(r.got), true
		return false
	}
	d := r.next()
	err := r.readJob(j, &d.Stored)
	if err == nil {
		err = r.check(&d.Stored)
	}
	switch {
	case isLostCopy(j.gq, err), reader.IsGone(err) && j.hasPoint():
		j.condition = missing
		r.endSoon(j)
	case reader.IsGone(err):
		r.reportLoss(j.gq, j.offset, err)
		r.remove(j)
	case err != nil:
		r.failure = err
		return false
	case r.passesOver(j, &d.Message):
		j.condition = removed
		r.endSoon(j)
	default:
		r.handOut(j, d, !j.inLine() || r.mayHaveRun(j))
	}
	return true
}

// passesOver applies the request's filter to a message that retention has recorded behind a blocked job.
func (r *round) passesOver(j *job, m *message.Message) bool {
	isNew := j.inLine() && !j.gq.HasRetries()
	return isNew && r.order == ByQueue && r.Match != nil && !r.Match(m)
}

// takeNew hands out the jobs of a queue's keys, and the messages from gq.next on. It reports whether it has left nothing that could
// start. The queue is then activated again by its growth, or by the end of a job.
func (r *round) takeNew(gq *groupQueue) (drained bool) {
	q := r.store.Reader().Queue(gq.topic, gq.ID)
	first, end := r.store.Visible(q)
	if gq.next < first {
		if gq.HasRetries() && r.unrestored.Load() { // only the group's offset shows that skipped copies there are lost
			return false
		}
		if err := r.store.Reader().RepairMin(q); err != nil {
			r.failure = err
			return false
		}
		first, end = r.store.Visible(q)
	}
	r.touch(gq)
	hasLines := r.order != Unordered && gq.From == pops.FromTopic
	for gq.next = max(gq.next, first); !r.full(); gq.next++ {
		switch {
		case hasLines && !r.takeLines(gq, end):
			return false
		case gq.next >= end:
			drained = r.hasCaughtUp(gq)
			r.again = r.again || !drained // the queue has grown before the group has asked for news of it
			return drained
		case gq.done[gq.next] || gq.jobs[gq.next] != nil:
			continue
		case !r.mayRead(gq):
			return r.order != ByKey // a crowded group has no event for the room that it gains
		}
		switch err := r.takeNext(gq, q); {
		case err == nil:
		case errors.Is(err, errFenced):
			r.fenced = true
			return false
		case isLostCopy(gq, err): // the group's offset waits at this job until the log has the loss
			j := r.add(gq, gq.next)
			j.physical, j.since, j.condition = r.store.Reader().Dispatched(), r.now, missing // so it keeps no old segment
			r.endSoon(j)
		case errors.Is(err, mappedfile.ErrCorrupt):
			r.reportLoss(gq, gq.next, err)
		case reader.IsGone(err):
			r.skips++
		default:
			r.failure = err
			return false
		}
	}
	return false
}

var errFenced = errors.New("retention may be deleting the message")

// takeNext hands out the message at gq.next, or lets it wait in its line, or passes over it.
func (r *round) takeNext(gq *groupQueue, q *consumequeue.Queue) error {
	isCopy := gq.From != pops.FromTopic
	u, err := unitAt(q, gq.next)
	switch {
	case err != nil:
		return err
	case u.Valid() && r.stopsAtFence(u.PhysicalOffset):
		return errFenced
	case !isCopy && r.Code != nil && u.Valid() && !r.Code(u.TagsCode):
		r.skips++
		return nil
	}
	d := r.next()
	d.unit = u
	count := r.isSuspect(gq, gq.next, u.PhysicalOffset)
	needsContentNow := isCopy || r.Match != nil || count || r.order == InRuns || r.order == ByKey || r.readsLetters()
	if !needsContentNow && u.Valid() {
		d.unread = q
	} else if err := r.readUnit(gq.From, q, gq.next, &d.unit, &d.Stored); err != nil {
		return err
	}
	linesUp := isCopy && r.order != Unordered // lineUp reads it, and takeAgain checks it
	if d.unread == nil && !linesUp {
		if err := r.check(&d.Stored); err != nil {
			return err
		}
	}
	if !isCopy && r.Match != nil && !r.Match(&d.Message) {
		r.skips++
		return nil
	}
	j := r.add(gq, gq.next)
	j.learn(&d.unit, &d.Message)
	if mayStart := r.joinNew(j, d); mayStart && !linesUp {
		r.handOut(j, d, count)
		return nil
	}
	j.since, j.deadline = r.now, r.now
	r.wait(j)
	r.skips++
	return nil
}

// joinNew gives a fresh job its line, and reports whether the order lets it start.
func (r *round) joinNew(j *job, d *Delivery) bool {
	var l *line
	place := j.rank()
	switch {
	case r.order == Unordered:
	case d.unread != nil:
		l = r.lines.lineOf(j.gq, 0)
	default:
		l, place = r.lineFor(&d.Stored), d.rank
	}
	if l != nil {
		r.join(j, l, place)
	}
	return l.admits(place, r.runIn(l, j.gq))
}

// endSoon leaves a job to the next round, which writes what ends it.
func (r *round) endSoon(j *job) {
	r.skips++
	r.again = true
	r.schedule(j, due, r.now)
}

// isSuspect reports whether a dead process may have worked on the message at a queue offset and a physical offset.
func (g *group) isSuspect(gq *groupQueue, at, physical int64) bool {
	switch {
	case !g.unclean:
		return false
	case gq.From != pops.FromTopic:
		return true
	}
	return at < gq.suspect && physical < g.started.Load()
}

// mayHaveRun is isSuspect for a job that has waited for its first attempt.
func (g *group) mayHaveRun(j *job) bool {
	if j.hasPoint() {
		return g.unclean && j.physical < g.started.Load()
	}
	return j.hasMark() || g.isSuspect(j.gq, j.offset, j.physical)
}
