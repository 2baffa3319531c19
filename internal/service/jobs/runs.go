package jobs

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// An ordered pop of RocketMQ returns several messages of a queue, which we call a run. The queue then waits until each of them is
// acknowledged or due. This file adds that to the rule of package board.
//
// A work queue can ask for runs too. Its answer may have one for each key, and an acknowledged job never comes again.

// run is the jobs of one line that a round is handing out. They have their records in one queue.
type run struct {
	line   *board.Line
	gq     *board.Queue
	length int

	lengths map[*board.Line]int // of all runs of a work queue's request, whose records may lie in any queues
}

// extendRun counts a job that the round has handed out.
func (r *round) extendRun(j *board.Job) {
	switch {
	case j.Line == nil:
	case r.InRuns:
		if r.run.lengths == nil {
			r.run.lengths = map[*board.Line]int{}
		}
		r.run.line = j.Line
		r.run.lengths[j.Line]++
	case r.Order != board.InRuns:
	case r.run.line != j.Line:
		r.run = run{line: j.Line, gq: j.Queue, length: 1}
	default:
		r.run.length++
	}
}

// runIn returns how many jobs of a line need not keep a job from a queue back.
func (r *round) runIn(l *board.Line, gq *board.Queue) int {
	if r.InRuns {
		return r.run.lengths[l]
	}
	if r.run.line == l && r.run.gq == gq {
		return r.run.length
	}
	return 0
}

// nextInRun returns the waiting job that continues the round's run in a queue of the topic, or nil.
func (r *round) nextInRun(gq *board.Queue, end int64) *board.Job {
	l := r.run.line
	if l == nil || l.Origin != gq || len(l.Waiting) == 0 {
		return nil
	}
	oldest := l.Waiting[0]
	if l.Out != r.runIn(l, oldest.Queue) || gq.IsUnread(oldest.Place, end) {
		return nil
	}
	return oldest
}

// repeat hands out the jobs of the request's attempt id again. Their earlier leases end, so nobody can undo them.
func (r *round) repeat() {
	var same []*board.Job
	for _, j := range r.Timeline {
		if j.AttemptID() == r.AttemptID && board.Leased.Has(j.State) && r.reads(j.Queue) {
			same = append(same, j)
		}
	}
	slices.SortFunc(same, board.ComparePositions)
	for _, j := range same {
		d := r.next()
		if ofAnotherPop := len(r.got) > 0 && j.Since != r.got[0].since; ofAnotherPop {
			continue
		}
		err := r.readJob(j, &d.Stored)
		if err == nil && r.check(&d.Stored) == nil {
			j.Lease++
			r.deliver(j, d)
		}
	}
}

// rememberOvertaker keeps a job for ReviveOvertakers once an edit has finished it.
func (e *Edit) rememberOvertaker(j *board.Job) {
	origin := j.Queue
	if j.Line != nil {
		origin = j.Line.Origin
	}
	if origin.From == pops.FromTopic {
		e.Then(func() { origin.Overtakers = append(origin.Overtakers, j) })
	}
}
