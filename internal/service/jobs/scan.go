package jobs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
)

// scan is one reading of all groups from the log.
type scan struct {
	*Service
	*pops.State
	groups map[pops.Key]*group
}

// scan reads all groups. With evenStalled it also works while a full disk keeps records out of their queues.
func (s *Service) scan(ctx context.Context, evenStalled bool) (*scan, error) {
	state, err := s.readState(ctx, evenStalled)
	if err != nil {
		return nil, err
	}
	for _, err := range state.Unreadable {
		if _, known := s.unreadable.LoadOrStore(err.Error(), true); !known {
			s.logger.Error("a record of work queues is unreadable, so jobs may repeat", "err", err)
		}
	}
	c := &scan{s, state, map[pops.Key]*group{}}
	for _, gq := range slices.SortedFunc(maps.Values(state.Queues), func(a, b *pops.GroupQueue) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.ID, b.ID))
	}) {
		c.group(gq.Key).adopt(gq)
	}
	c.addRetryTopics()
	return c, nil
}

func (s *Service) readState(ctx context.Context, evenStalled bool) (*pops.State, error) {
	src := s.source()
	defer src.Release()
	r, dispatched := pops.NewReader(src), s.store.Reader().Dispatched()
	if err := s.store.WaitReadable(ctx); err != nil && !evenStalled {
		return nil, err
	}
	if err := s.store.WithTimers(ctx, func(index *timerindex.Index) error { return r.AddTimers(ctx, index) }); err != nil {
		return nil, err
	}
	stalled := s.store.WaitReadable(ctx) // the timer may have delivered records meanwhile
	tolerated := evenStalled && errors.Is(stalled, syscall.ENOSPC)
	if stalled != nil && !tolerated {
		return nil, stalled
	}
	if err := r.AddQueues(ctx); err != nil {
		return nil, err
	}
	if stalled != nil {
		for record, err := range s.store.Reader().Records(dispatched) {
			if err != nil {
				break
			}
			r.Add(record)
		}
	}
	return r.Finish(s.FS)
}

func (c *scan) group(k pops.Key) *group {
	g := c.groups[k]
	if g == nil {
		g = c.newGroup(k)
		g.unclean, g.worked = c.Unclean[k], c.Worked[k]
		c.groups[k] = g
	}
	return g
}

// adopt takes over one of the group's queues as the log has it, and schedules its jobs.
func (g *group) adopt(from *pops.GroupQueue) {
	gq := g.groupQueue(from.QueueKey)
	gq.Resets = from.Resets
	g.seek(gq, from.Saved)
	gq.done, gq.pendingBefore, gq.suspect, gq.rewound = from.Done, from.PendingBefore, max(gq.suspect, from.Limit), from.Rewound
	gq.cancelled = from.Cancelled
	if from.LastPop > 0 {
		gq.minPop, gq.maxPop = from.LastPop+1, from.LastPop
	}
	for _, at := range slices.Sorted(maps.Keys(from.Jobs)) {
		g.adoptJob(gq, from.Jobs[at])
	}
}

func (g *group) adoptJob(gq *groupQueue, found *pops.Job) {
	at := found.Offset
	j := g.add(gq, at)
	j.physical, j.size, j.since, j.deadline, j.tries = max(0, found.Physical), found.Size, found.Since, found.Deadline, found.Tries
	j.points = found.Points
	g.setLogged(j, loggedOf(found))
	g.setLastError(j, found.LastError)
	if found.AttemptID != "" {
		j.taker = &taker{attemptID: found.AttemptID}
	}
	switch {
	case found.Physical < 0, found.Removed:
		g.abandon(j)
	case !found.Recorded, found.InLine():
		g.wait(j)
	case found.Failed:
		g.schedule(j, delayed, j.deadline)
	default:
		g.schedule(j, running, j.deadline)
	}
}

func loggedOf(found *pops.Job) logged {
	switch {
	case len(found.Points) > 0:
		return pointed
	case !found.Recorded:
		return counted
	case found.Adopted:
		return adopted
	}
	return held
}

// addRetryTopics adds the groups that may have nothing but retry copies.
func (c *scan) addRetryTopics() {
	var last pops.Key
	for _, o := range c.store.Progress().List() {
		k, _ := pops.KeyOf(o.Topic, o.Group)
		if k != last && c.hasAnyRetryQueue(k) {
			c.group(k)
			c.Worked[k] = true
		}
		last = k
	}
}

// dropFinished takes the finished check points out of the timer, with their acknowledgements. They would otherwise stay in the
// log until their invisible time ends.
func (c *scan) dropFinished(ctx context.Context) error {
	return c.store.EndTimers(ctx, c.FinishedTimers())
}
