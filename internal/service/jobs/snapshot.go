package jobs

import (
	"context"
	"maps"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// snapshot is a copy of a group's queues. The workers wait while it is taken, so it holds the jobs in plain lists. Most of the time
// goes into the maps of package pops, and those are built afterwards.
type snapshot []queueSnapshot

type queueSnapshot struct {
	*pops.GroupQueue
	jobs []pops.Job
}

// Describe adds copies of the group's queues to a state. The caller holds mu.
func (g *Group) Describe(to *pops.State) { g.snapshot(true).addTo(to) }

// AddTo is describe for a caller without a lock. It returns the end of the log at the moment of the copy.
func (g *Group) AddTo(ctx context.Context, to *pops.State, withJobs bool) (logEnd int64, _ error) {
	var copied snapshot
	err := g.Exclusively(ctx, func() error {
		copied = g.snapshot(withJobs)
		_, logEnd = g.Store.Reader().Bounds()
		return nil
	})
	copied.addTo(to)
	return logEnd, err
}

// JobOf returns a job as package pops has it. The caller holds mu.
func (g *Group) JobOf(j *board.Job) pops.Job {
	a := j.Until(j.Deadline)
	if j.HasHandler() {
		a.Deadline = max(a.Deadline, g.Store.Now()+j.Taker.Invisible)
	}
	return pops.Job{
		Offset: j.Offset, Since: j.Since, Deadline: a.Deadline, Tries: a.Tries, LastError: j.LastError,
		Recorded: board.Timed.Has(j.State), Failed: a.Waits != board.NoWait, Postponed: a.IsPostponed(), Marked: g.StaysInPlace(j) || j.Line != nil,
		Keyed: g.HasOwnKey(j) && !g.StaysInPlace(j),
	}
}

// snapshot copies the group's queues. The caller holds mu.
func (g *Group) snapshot(withJobs bool) snapshot {
	all := make(snapshot, len(g.Queues))
	for i, gq := range g.Queues {
		all[i].GroupQueue = &pops.GroupQueue{
			GroupQueueKey: g.Queue(gq.From, gq.ID), Next: gq.Next, Done: maps.Clone(gq.Done), Cancelled: maps.Clone(gq.Cancelled), Resets: gq.Clone(),
			PendingBefore: gq.PendingBefore,
		}
		if stored := g.storedOffset(gq); stored != gq.Saved {
			all[i].Next = max(stored, gq.Ended)
		}
		if !withJobs {
			continue
		}
		all[i].jobs = make([]pops.Job, 0, len(gq.Jobs))
		for j := range g.openJobs(gq) {
			all[i].jobs = append(all[i].jobs, g.JobOf(j))
		}
	}
	return all
}

func (s snapshot) addTo(state *pops.State) {
	for _, q := range s {
		q.Jobs = make(map[int64]*pops.Job, len(q.jobs))
		for i := range q.jobs {
			q.Jobs[q.jobs[i].Offset] = &q.jobs[i]
		}
		state.Queues[q.GroupQueueKey] = q.GroupQueue
	}
}
