package jobs

import (
	"cmp"
	"slices"
)

// repeat hands out the jobs of the request's attempt id again. Their earlier leases end, so nobody can undo them.
func (r *round) repeat() {
	for _, j := range r.selectJobs(func(j *job) bool { return j.attemptID == r.AttemptID && j.index >= 0 && r.reads(j.lane) }) {
		if d := r.next(); (len(r.got) == 0 || j.since == r.got[0].since) && r.readJob(j, &d.Stored) == nil {
			j.lease++
			r.deliver(j, d)
		}
	}
}

func (g *group) hasRetries() bool {
	return slices.ContainsFunc(g.lanes, func(l *lane) bool {
		if l.source == fromTopic || !l.watched {
			return false
		}
		_, end := g.store.Reader().QueueBounds(l.topic, l.id)
		return l.next < end || len(l.jobs) > 0
	})
}

// blocked reports whether an ordered lane waits for a job. The jobs of the run that the round is collecting do not count.
func (r *round) blocked(l *lane) bool {
	if r.ordered() {
		for at, j := range l.jobs {
			if inRun := r.Runs && j.waits(r.now); at < l.next && len(j.points) == 0 && !inRun {
				return true
			}
		}
	}
	return false
}

// beginRun reports whether all jobs of a lane's last run are finished or due, and puts the due ones in order.
func (g *group) beginRun(l *lane) bool {
	for _, j := range l.jobs {
		if len(j.points) == 0 && (j.index >= 0 || j.busy) {
			return false
		}
	}
	g.reviveOvertakers(l)
	slices.SortFunc(l.ready, func(a, b *job) int { return cmp.Compare(a.offset, b.offset) })
	return true
}

// reviveOvertakers lets the acknowledged jobs of a run come again after an earlier one that has failed. As in RocketMQ, a worker's
// last attempts are then in order. The log has them as finished, so a restart spares them.
func (g *group) reviveOvertakers(l *lane) {
	floor := l.floor()
	for _, old := range l.overtakers {
		if at := old.offset; at > floor && l.done[at] && !g.exhausted(old) {
			delete(l.done, at)
			j := l.job(at)
			j.physical, j.size, j.tries, j.since, j.deadline, j.issued = old.physical, old.size, old.tries, old.since, old.since, -1
			g.release(j)
		}
	}
	l.overtakers = nil
}

// overtakes reports whether an earlier job of an ordered run is open. The group's offset then cannot pass this one.
func (g *group) overtakes(j *job) bool {
	return g.ordered() && len(j.points) == 0 && j.lane.floor() < j.offset
}
