package jobs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
)

// scan is one reading of all groups from the log.
type scan struct {
	*Service
	*pops.State
	groups map[pops.Key]*Group
}

// scan reads all groups. With evenStalled it also works while a full disk keeps records out of their queues.
func (s *Service) scan(ctx context.Context, evenStalled bool) (*scan, error) {
	return s.scanBeside(ctx, evenStalled, nil)
}

// scanBeside is scan that keeps some groups as they are in memory.
func (s *Service) scanBeside(ctx context.Context, evenStalled bool, kept map[pops.Key]*Group) (*scan, error) {
	state, err := s.readState(ctx, evenStalled)
	if err != nil {
		return nil, err
	}
	for _, err := range state.Unreadable {
		if _, known := s.unreadable.LoadOrStore(err.Error(), true); !known {
			s.Logger.Error("a record of work queues is unreadable, so jobs may repeat", "err", err)
		}
	}
	c := &scan{s, state, map[pops.Key]*Group{}}
	maps.Copy(c.groups, kept)
	for _, gq := range slices.SortedFunc(maps.Values(state.Queues), func(a, b *pops.GroupQueue) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.ID, b.ID))
	}) {
		if kept[gq.Key] != nil {
			continue
		}
		if err := c.group(gq.Key).adopt(gq, state.ListJobs(gq)); err != nil {
			return nil, err
		}
	}
	c.addRetryTopics()
	return c, nil
}

func (s *Service) readState(ctx context.Context, evenStalled bool) (*pops.State, error) {
	src := s.Source()
	defer src.Release()
	r, dispatched := pops.NewReader(src), s.Store.Reader().Dispatched()
	if err := s.Store.WaitReadable(ctx); err != nil && !evenStalled {
		return nil, err
	}
	if err := s.Store.WithTimers(ctx, func(index *timerindex.Index) error { return r.AddTimers(ctx, index) }); err != nil {
		return nil, err
	}
	stalled := s.Store.WaitReadable(ctx) // the timer may have delivered records meanwhile
	tolerated := evenStalled && errors.Is(stalled, syscall.ENOSPC)
	if stalled != nil && !tolerated {
		return nil, stalled
	}
	if err := r.AddQueues(ctx); err != nil {
		return nil, err
	}
	if stalled != nil {
		for record, err := range s.Store.Reader().Records(dispatched) {
			if err != nil {
				break
			}
			r.Add(record)
		}
	}
	return r.Join(s.FS)
}

func (c *scan) group(k pops.Key) *Group {
	g := c.groups[k]
	if g == nil {
		g = c.newGroup(k)
		g.unclean, g.worked, g.heldSince = c.Unclean[k], c.Worked[k], c.HeldSince[k]
		c.groups[k] = g
	}
	return g
}

// adopt takes over one of the group's queues as the log has it, and schedules its jobs.
func (g *Group) adopt(from *pops.GroupQueue, jobs pops.JobList) error {
	gq := g.QueueAt(from.QueueKey)
	gq.Resets = from.Resets
	g.seek(gq, from.Saved)
	gq.Done, gq.PendingBefore, gq.Suspect, gq.Rewound = from.Done, from.PendingBefore, max(gq.Suspect, from.Limit), from.Rewound
	gq.Cancelled = from.Cancelled
	if from.LastPop > 0 {
		gq.MinPop, gq.MaxPop = from.LastPop+1, from.LastPop
	}
	gq.Jobs, g.Timeline = make(map[int64]*board.Job, jobs.Len()), slices.Grow(g.Timeline, jobs.Len())
	return jobs.Each(func(j *pops.Job) { g.adoptJob(gq, j) })
}

func (g *Group) adoptJob(gq *board.Queue, found *pops.Job) {
	at := found.Offset
	j := g.Add(gq, at)
	j.Physical, j.Size, j.Since, j.Deadline, j.Tries = max(0, found.Physical), found.Size, found.Since, found.Deadline, found.Tries
	j.Points, j.LastError = found.Points, found.LastError
	g.SetLogged(j, loggedOf(found))
	if found.Held {
		if g.died == nil {
			g.died = map[pops.Place]bool{}
		}
		g.died[g.placeOf(j)] = true
	}
	if found.AttemptID != "" {
		j.Taker = &board.Taker{AttemptID: found.AttemptID}
	}
	switch {
	case found.Physical < 0, found.Removed:
		g.abandon(j)
	case !found.Recorded, found.InLine():
		g.Wait(j)
	case found.Failed:
		g.Schedule(j, board.Delayed, j.Deadline)
	default:
		g.Schedule(j, board.Running, j.Deadline)
	}
}

func (g *Group) placeOf(j *board.Job) pops.Place {
	return pops.Place{GroupQueueKey: g.Queue(j.Queue.From, j.Queue.ID), Offset: j.Offset}
}

func loggedOf(found *pops.Job) board.Logged {
	switch {
	case len(found.Points) > 0:
		return board.Pointed
	case !found.Recorded:
		return board.Counted
	case found.Adopted:
		return board.Adopted
	}
	return board.Held
}

// addRetryTopics adds the groups that may have nothing but retry copies.
func (c *scan) addRetryTopics() {
	var last pops.Key
	for _, o := range c.Store.Progress().List() {
		k, _ := pops.KeyOf(o.Topic, o.Group)
		if k != last && c.hasAnyRetryQueue(k) {
			c.group(k)
			c.Worked[k] = true
		}
		last = k
	}
}
