package jobs

import (
	"cmp"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// repeat hands out the jobs of the request's attempt id again. Their earlier leases end, so nobody can undo them.
func (r *round) repeat() {
	for _, j := range r.selectJobs(func(j *job) bool { return j.attemptID == r.AttemptID && j.index >= 0 && r.reads(j.gq) }) {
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

func (g *group) hasRetries() bool {
	return slices.ContainsFunc(g.groupQueues, func(gq *groupQueue) bool {
		if gq.From == pops.FromTopic || !gq.watched {
			return false
		}
		_, end := g.store.Reader().QueueBounds(gq.topic, gq.ID)
		return gq.next < end || len(gq.jobs) > 0
	})
}

// blocked reports whether an ordered group waits for a job in a queue. The jobs of the run that the round is collecting do not count.
func (r *round) blocked(gq *groupQueue) bool {
	if r.ordered() {
		for at, j := range gq.jobs {
			if inRun := r.Runs && j.waits(r.now); at < gq.next && len(j.points) == 0 && !inRun {
				return true
			}
		}
	}
	return false
}

// beginRun reports whether all jobs of a queue's last run are finished or due, and puts the due ones in order.
func (g *group) beginRun(gq *groupQueue) bool {
	for _, j := range gq.jobs {
		inProgress := j.index >= 0 || j.busy
		if len(j.points) == 0 && inProgress {
			return false
		}
	}
	g.reviveOvertakers(gq)
	slices.SortFunc(gq.ready, func(a, b *job) int { return cmp.Compare(a.offset, b.offset) })
	return true
}

// reviveOvertakers lets the acknowledged jobs of a run come again after an earlier one that has failed. As in RocketMQ, a worker's
// last attempts are then in order. The log has them as finished, so a restart spares them.
func (g *group) reviveOvertakers(gq *groupQueue) {
	for _, old := range gq.overtakers {
		if at := old.offset; g.breaksOrder(old) && gq.done[at] && !g.exhausted(old) {
			delete(gq.done, at)
			j := gq.job(at)
			j.physical, j.size, j.tries, j.since, j.deadline, j.issued = old.physical, old.size, old.tries, old.since, old.since, -1
			j.origin = old.origin
			g.release(j)
		}
	}
	gq.overtakers = nil
}

// breaksOrder is overtakes among the jobs from one queue. A retry queue has copies from all queues of the topic.
func (g *group) breaksOrder(j *job) bool {
	for at, other := range j.gq.jobs {
		if at < j.offset && len(other.points) == 0 && other.origin == j.origin {
			return g.overtakes(j)
		}
	}
	return false
}

// overtakes reports whether an earlier job of an ordered run is open. The group's offset then cannot pass this one.
func (g *group) overtakes(j *job) bool {
	if g.ordered() && len(j.points) == 0 {
		for at, other := range j.gq.jobs {
			if at < j.offset && len(other.points) == 0 {
				return true
			}
		}
	}
	return false
}

// recordEarlier records the jobs of a run that are before j. Otherwise, after a crash, retention could move j ahead of them.
func (e *edit) recordEarlier(j *job) {
	for _, earlier := range e.g.selectJobs(func(o *job) bool { return o.gq == j.gq && o.offset < j.offset && !o.recorded && !o.busy }) {
		e.record(earlier, earlier.deadline)
	}
}

// reach returns the physical offset before which retention moves the messages of a queue, if it deletes the log up to before.
// Copies of ordered jobs move all together, or the first ones would come last.
func (g *group) reach(gq *groupQueue, before int64) int64 {
	if gq.From == pops.FromTopic || !gq.IsRead() || g.queue != nil {
		return before
	}
	q := g.store.Reader().Queue(gq.topic, gq.ID)
	first, end := g.store.Visible(q)
	first = max(first, gq.floor())
	for at := first; at < end; at++ {
		var read Stored
		u, err := unitAt(q, at)
		if err == nil && u.PhysicalOffset < before {
			continue
		}
		if at == first || err != nil || g.readUnit(gq.From, q, at, &u, &read) != nil || !read.inOrder {
			break
		}
		before = u.PhysicalOffset + 1
	}
	return before
}
