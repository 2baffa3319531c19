package jobs

import (
	"errors"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// This file is the part of a round that finds jobs in the queues.

// collect reads the active queues in turn.
func (r *round) collect() {
	for n := r.ActiveQueues.Len(); n > 0 && !r.full(); n-- {
		if gq := r.ActiveQueues.First(); gq.Active && r.reads(gq) {
			r.takeFrom(gq)
		}
		if !r.stays {
			r.Rotate()
		}
	}
}

// takeFrom hands out the jobs of a queue. The queue stays active unless it has none left that could start.
func (r *round) takeFrom(gq *board.Queue) {
	if !gq.IsRead() { // only check points lead to its messages
		r.takeReady(gq)
		gq.Active = gq.FirstReady() != nil
		return
	}
	if len(gq.Overtakers) > 0 {
		r.ReviveOvertakers(gq)
	}
	r.takeReady(gq)
	if unreadable := r.failure != nil && gq.FirstReady() != nil; unreadable { // it must not fill the memory
		return
	}
	if leftToLineUp := r.Order != board.Unordered && gq.From != pops.FromTopic; leftToLineUp {
		gq.Active = gq.FirstReady() != nil || !r.hasCaughtUp(gq)
		return
	}
	drained := r.takeNew(gq)
	hasYieldedLine := r.yielded && gq.Free.Len() > 0
	gq.Active = !drained || gq.FirstReady() != nil || hasYieldedLine
}

// takeReady hands out the waiting jobs that have no key. One that cannot start now lets the others pass.
func (r *round) takeReady(gq *board.Queue) {
	for n := gq.Ready.Len(); n > 0 && !r.full(); n-- {
		j := gq.FirstReady()
		if j == nil || r.yieldsAt(j) {
			return
		}
		switch taken := r.takeAgain(j); {
		case taken:
			gq.Ready.Pop() // if it comes back, it joins the end
		case !r.stays:
			gq.Ready.Push(gq.Ready.Pop())
		}
	}
}

// takeAgain reports whether a waiting job has left that state.
func (r *round) takeAgain(j *board.Job) bool {
	if j.Claimed {
		return false
	}
	if j.ComesAlone() && len(r.got) > 0 { // the next round starts with it, or it would starve and hold the group's offset back
		r.Max, r.stays = len(r.got), true
		return false
	}
	d := r.next()
	err := r.readJob(j, &d.Stored)
	if err == nil {
		err = r.check(&d.Stored)
	}
	switch {
	case isLostCopy(j.Queue, err), reader.IsGone(err) && j.HasPoint():
		j.Condition = board.Missing
		r.endSoon(j)
	case reader.IsGone(err):
		r.reportLoss(j.Queue, j.Offset, err)
		r.Finish(j)
	case err != nil:
		r.failure = err
		return false
	case r.passesOver(j, &d.Message):
		j.Condition = board.Removed
		r.endSoon(j)
	default:
		r.handOut(j, d, !j.InLine() || r.mayHaveRun(j))
	}
	return true
}

// passesOver applies the request's filter to a message that an earlier release has recorded behind a blocked job.
func (r *round) passesOver(j *board.Job, m *message.Message) bool {
	isNew := j.InLine() && !j.Queue.HasRetries()
	return isNew && r.Order == board.ByQueue && r.Match != nil && !r.Match(m)
}

// takeNew hands out the jobs of a queue's keys, and the messages from gq.Next on. It reports whether it has left nothing that could
// start. The queue is then activated again by its growth, or by the end of a job.
func (r *round) takeNew(gq *board.Queue) (drained bool) {
	q := r.Store.Reader().Queue(gq.Topic, gq.ID)
	first, end := r.Store.Visible(q)
	if gq.Next < first {
		if gq.HasRetries() && r.unrestored.Load() { // only the group's offset shows that skipped copies there are lost
			return false
		}
		if err := r.Store.Reader().RepairMin(q); err != nil {
			r.failure = err
			return false
		}
		first, end = r.Store.Visible(q)
	}
	if gq.Next < gq.PendingBefore { // retention keeps these, although consumers may not see them
		first, _ = r.Store.Held(q)
	}
	r.Touch(gq)
	hasLines := r.Order != board.Unordered && gq.From == pops.FromTopic
	for gq.Next = max(gq.Next, first); !r.full(); gq.Next++ {
		gq.Next = r.Store.Reader().SkipGap(q, gq.Next)
		switch {
		case hasLines && !r.takeLines(gq, end):
			return false
		case gq.Next >= end:
			drained = r.hasCaughtUp(gq)
			r.again = r.again || !drained // the queue has grown before the group has asked for news of it
			return drained
		case gq.Done[gq.Next] || gq.Jobs[gq.Next] != nil:
			continue
		case r.crowded && gq.From == pops.FromTopic && len(r.Timeline) >= MostWhenCrowded:
			return false
		case !r.mayRead(gq):
			return r.Order != board.ByKey // a crowded group has no event for the room that it gains
		}
		switch err := r.takeNext(gq, q); {
		case err == nil:
		case errors.Is(err, errFenced):
			r.fenced = true
			return false
		case isLostCopy(gq, err): // the group's offset waits at this job until the log has the loss
			j := r.Add(gq, gq.Next)
			j.Physical, j.Since, j.Condition = r.Store.Reader().Dispatched(), r.now, board.Missing // so it keeps no old segment
			r.endSoon(j)
		case errors.Is(err, mappedfile.ErrCorrupt):
			r.reportLoss(gq, gq.Next, err)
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

// takeNext hands out the message at gq.Next, or lets it wait in its line, or passes over it.
func (r *round) takeNext(gq *board.Queue, q *consumequeue.Queue) error {
	isCopy := gq.From != pops.FromTopic
	u, err := r.unitAt(q, gq.Next)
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
	count := r.isSuspect(gq, gq.Next, u.PhysicalOffset)
	needsKey := r.Order == board.InRuns || r.Order == board.ByKey || r.HasReplaced()
	needsContentNow := isCopy || r.Match != nil || count || needsKey || r.readsLetters()
	if !needsContentNow && u.Valid() {
		d.unread = q
	} else if err := r.readUnit(gq.From, q, gq.Next, &d.unit, &d.Stored); err != nil {
		return err
	}
	linesUp := isCopy && r.Order != board.Unordered // lineUp reads it, and takeAgain checks it
	if d.unread == nil && !linesUp {
		if err := r.check(&d.Stored); err != nil {
			return err
		}
	}
	if !isCopy && r.Match != nil && !r.Match(&d.Message) {
		r.skips++
		return nil
	}
	j := r.Add(gq, gq.Next)
	learn(j, &d.unit, &d.Message)
	if mayStart := r.joinNew(j, d); mayStart && !linesUp {
		r.handOut(j, d, count)
		return nil
	}
	j.Since, j.Deadline = r.now, r.now
	r.Wait(j)
	r.skips++
	return nil
}

// joinNew gives a fresh job its line, and reports whether the order lets it start.
func (r *round) joinNew(j *board.Job, d *Delivery) bool {
	var l *board.Line
	place := j.Rank()
	switch {
	case r.Order == board.Unordered:
	case d.unread != nil:
		l = r.Lines.LineOf(j.Queue, 0)
	default:
		l, place = r.lineFor(&d.Stored), d.Rank
	}
	if l != nil {
		r.Join(j, l, place)
	}
	return l.Admits(place, r.runIn(l, j.Queue))
}

// endSoon leaves a job to the next round, which writes what ends it.
func (r *round) endSoon(j *board.Job) {
	r.skips++
	r.again = true
	r.Schedule(j, board.Due, r.now)
}

// isSuspect reports whether a dead process may have worked on the message at a queue offset and a physical offset.
func (g *Group) isSuspect(gq *board.Queue, at, physical int64) bool {
	switch {
	case !g.unclean:
		return false
	case gq.From != pops.FromTopic:
		return true
	}
	return at < gq.Suspect && physical < g.started.Load()
}

// mayHaveRun is isSuspect for a job that has waited for its first attempt.
func (g *Group) mayHaveRun(j *board.Job) bool {
	if j.HasPoint() {
		return g.unclean && j.Physical < g.started.Load()
	}
	return j.HasMark() || g.isSuspect(j.Queue, j.Offset, j.Physical)
}

// A round hands out a queue's waiting jobs before its unread messages. But a job that its worker keeps giving back is always waiting,
// and with one worker nothing else would ever start. So such jobs and the others take turns: after a round that has handed out a
// returned job, the next round looks at all else first. It takes returned jobs only if it still has room then.
//
// For example, a worker releases A each time, and 1 and 2 are unread. It gets A, A, 1, A, 2, A.

// collectInTurns finds the jobs of a round.
func (r *round) collectInTurns() {
	r.yields = r.tookReturned && r.Order != board.InRuns // RocketMQ's ordered pop continues at the failed message
	r.tookReturned = false
	r.collectOnce()
	if r.yielded {
		r.yields, r.yielded = false, false
		r.collectOnce()
	}
}

func (r *round) collectOnce() {
	if r.Order == board.Unordered && r.lot < r.Priority.Factor {
		r.collectByPriority()
	} else {
		r.collect()
	}
}

// yieldsAt reports whether the round leaves a queue's waiting jobs for later, because the next one is a returned job.
func (r *round) yieldsAt(j *board.Job) bool {
	yields := r.yields && j.IsReturned()
	r.yielded = r.yielded || yields
	return yields
}
