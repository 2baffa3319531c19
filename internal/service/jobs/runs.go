package jobs

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// An ordered pop of RocketMQ returns several messages of a queue, which we call a run. The queue then waits until each of them is
// acknowledged or due. This file adds that to the rule in order.go.

// run is the jobs of one line that a round is handing out. They have their records in one queue.
type run struct {
	line   *line
	gq     *groupQueue
	length int
}

// extendRun counts a job that the round has handed out.
func (r *round) extendRun(j *job) {
	if r.order != InRuns || j.line == nil {
		return
	}
	if r.run.line != j.line {
		r.run = run{line: j.line, gq: j.gq}
	}
	r.run.length++
}

// runIn returns how many jobs of a line need not keep a job from a queue back.
func (r *round) runIn(l *line, gq *groupQueue) int {
	if r.run.line == l && r.run.gq == gq {
		return r.run.length
	}
	return 0
}

// nextInRun returns the waiting job that continues the round's run in a queue of the topic, or nil.
func (r *round) nextInRun(gq *groupQueue, end int64) *job {
	l := r.run.line
	if l == nil || l.origin != gq || len(l.waiting) == 0 {
		return nil
	}
	oldest := l.waiting[0]
	if l.out != r.runIn(l, oldest.gq) || gq.isUnread(oldest.place, end) {
		return nil
	}
	return oldest
}

// repeat hands out the jobs of the request's attempt id again. Their earlier leases end, so nobody can undo them.
func (r *round) repeat() {
	var same []*job
	for _, j := range r.timeline {
		if j.attemptID() == r.AttemptID && leased.has(j.state) && r.reads(j.gq) {
			same = append(same, j)
		}
	}
	slices.SortFunc(same, comparePositions)
	for _, j := range same {
		d := r.next()
		if ofAnotherPop := len(r.got) > 0 && j.since != r.got[0].since; ofAnotherPop {
			continue
		}
		err := r.readJob(j, &d.Stored)
		if err == nil && r.check(&d.Stored) == nil {
			j.lease++
			r.deliver(j, d)
		}
	}
}

// overtakes reports whether an older job of a run may be open. The group's offset then cannot pass this one.
func (g *group) overtakes(j *job) bool {
	if g.order != InRuns || j.hasPoint() {
		return false
	}
	if j.gq.From != pops.FromTopic { // a retry queue has the copies of all lines
		return true
	}
	return slices.ContainsFunc(j.gq.loose, func(other looseJob) bool { return other.offset < j.offset && !other.hasPoint() })
}

// rememberOvertaker keeps a job for reviveOvertakers once an edit has finished it.
func (e *edit) rememberOvertaker(j *job) {
	origin := j.gq
	if j.line != nil {
		origin = j.line.origin
	}
	if origin.From == pops.FromTopic {
		e.then(func() { origin.overtakers = append(origin.overtakers, j) })
	}
}

// reviveOvertakers lets the acknowledged jobs of a finished run come again after an older one that has failed. As in RocketMQ,
// a worker's last attempts are then in order. The log has them as finished, so a restart spares them.
func (g *group) reviveOvertakers(origin *groupQueue) {
	l := g.lines.ofQueue(origin)
	if l != nil && l.out > 0 {
		return
	}
	for _, old := range origin.overtakers {
		overtookFailure := !l.admits(old.rank(), 0)
		if gq := old.gq; overtookFailure && gq.done[old.offset] && !g.exhausted(old) {
			delete(gq.done, old.offset)
			j := g.add(gq, old.offset)
			j.physical, j.size, j.tries, j.since, j.deadline, j.issued = old.physical, old.size, old.tries, old.since, old.since, -1
			g.join(j, l, old.rank())
			g.wait(j)
		}
	}
	origin.overtakers = nil
}
