package jobs

import (
	"maps"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// snapshot is a copy of a group's queues. The workers wait while it is taken, so it holds the jobs in plain lists. Most of the time
// goes into the maps of package pops, and those are built afterwards.
type snapshot []queueSnapshot

type queueSnapshot struct {
	*pops.GroupQueue
	jobs []jobSnapshot
}

// jobSnapshot is the part of a pops.Job that a group knows.
type jobSnapshot struct {
	attemptRecord
	offset, since    int64
	recorded, marked bool
}

// describe adds copies of the group's queues to a state. The caller holds mu.
func (g *group) describe(to *pops.State) { g.snapshot(true).addTo(to) }

// snapshot copies the group's queues. The caller holds mu.
func (g *group) snapshot(withJobs bool) snapshot {
	all := make(snapshot, len(g.groupQueues))
	for i, gq := range g.groupQueues {
		all[i].GroupQueue = &pops.GroupQueue{
			GroupQueueKey: g.Queue(gq.From, gq.ID), Next: gq.next, Done: maps.Clone(gq.done), Cancelled: maps.Clone(gq.cancelled), Resets: gq.Clone(),
		}
		if stored := g.storedOffset(gq); stored != gq.saved {
			all[i].Next = max(stored, gq.Ended)
		}
		if !withJobs {
			continue
		}
		all[i].jobs = make([]jobSnapshot, 0, len(gq.jobs))
		for j := range g.openJobs(gq) {
			all[i].jobs = append(all[i].jobs, g.snapshotOf(j))
		}
	}
	return all
}

func (g *group) snapshotOf(j *job) jobSnapshot {
	a := j.until(j.deadline)
	a.lastError = g.lastErrors[j]
	if j.hasHandler() {
		a.deadline = max(a.deadline, g.store.Now()+j.taker.invisible)
	}
	return jobSnapshot{a, j.offset, j.since, timed.has(j.state), g.staysInPlace(j) || j.line != nil}
}

func (s snapshot) addTo(state *pops.State) {
	for _, q := range s {
		q.Jobs = make(map[int64]*pops.Job, len(q.jobs))
		for i := range q.jobs {
			q.Jobs[q.jobs[i].offset] = q.jobs[i].job()
		}
		state.Queues[q.GroupQueueKey] = q.GroupQueue
	}
}

func (j jobSnapshot) job() *pops.Job {
	return &pops.Job{
		Offset: j.offset, Since: j.since, Deadline: j.deadline, Tries: j.tries, LastError: j.lastError,
		Recorded: j.recorded, Failed: j.waits != noWait, Postponed: j.isPostponed(), Marked: j.marked,
	}
}
