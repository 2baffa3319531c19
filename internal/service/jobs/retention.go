package jobs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// pending holds the unfinished messages of the groups at one moment. Check points and marks follow their messages in the log,
// so they stay too.
type pending struct {
	jobs    []consumequeue.Unit
	retries []unreadCopies
}

// unreadCopies are the copies in a retry queue that a group has not looked at, the messages to which it has gone back, or those
// behind an ordered job.
type unreadCopies struct {
	queue    *consumequeue.Queue
	from, to int64
	except   map[int64]bool
}

// groupsForRetention is groups for retention. It also returns the messages to which groups have yet to go back.
func (s *Service) groupsForRetention(ctx context.Context) (map[pops.Key]*Group, []pops.Range, error) {
	t := s.table.Load()
	if t != nil && !s.awaitsRemedy() {
		return t.all(), nil, nil
	}
	found, err := s.scan(ctx, true)
	if err != nil {
		return nil, nil, err
	}
	keys, err := found.goingBack(ctx, true)
	var risked []pops.Range
	for _, k := range keys {
		if !found.group(k).forgotten() {
			risked = append(risked, s.Source().rangesOf(k)...)
		}
	}
	if t != nil {
		return t.all(), risked, err
	}
	return found.groups, risked, err
}

// pendingJobs is pendingOf for all groups. Lost jobs that are not restored yet count too, and cannot move.
func (s *Service) pendingJobs(ctx context.Context) (all, fixed pending, _ error) {
	groups, risked, err := s.groupsForRetention(ctx)
	all, fixed = pendingOf(groups)
	for _, r := range risked {
		c := unreadCopies{queue: s.Store.Reader().Queue(r.Topic, r.ID), from: r.From, to: r.To}
		all.retries, fixed.retries = append(all.retries, c), append(fixed.retries, c)
	}
	return all, fixed, err
}

// pendingOf returns all pending messages of some groups, and those of them that retention cannot move.
func pendingOf(groups map[pops.Key]*Group) (all, fixed pending) {
	for _, g := range groups {
		now := g.Store.Now()
		g.mu.Lock()
		g.Complain(g.joinAllLines())
		for _, gq := range g.Queues {
			for _, j := range gq.Jobs {
				if g.isRemoved(j) {
					continue
				}
				u := consumequeue.Unit{PhysicalOffset: j.Physical, Size: j.Size}
				all.jobs = append(all.jobs, u)
				if !g.canMove(j, now) {
					fixed.jobs = append(fixed.jobs, u)
				}
			}
			if g.keepsUnread(gq) {
				c := g.unreadCopies(gq)
				all.retries = append(all.retries, c)
				if gq.From == pops.FromTopic && !g.isBlocked(gq) {
					fixed.retries = append(fixed.retries, c)
				}
			}
		}
		g.mu.Unlock()
	}
	return all, fixed
}

// keepsUnread reports whether retention keeps messages of the queue that are not jobs.
func (g *Group) keepsUnread(gq *board.Queue) bool {
	if gq.From == pops.FromTopic {
		return gq.Next < gq.PendingBefore || g.isHeldUp(gq)
	}
	return gq.IsRead() || gq.Apart
}

func (g *Group) unreadCopies(gq *board.Queue) unreadCopies {
	c := unreadCopies{g.Store.Reader().Queue(gq.Topic, gq.ID), gq.Next, math.MaxInt64, maps.Clone(gq.Done)}
	if gq.From == pops.FromTopic && !g.isHeldUp(gq) {
		c.to = gq.PendingBefore
	}
	if g.queue == nil {
		c.from = g.storedOffset(gq)
	}
	c.from = max(c.from, gq.Ended, g.Removals.Floor(c.queue))
	if g.forgotten() {
		c.queue = nil
	}
	for at := range gq.Jobs {
		c.except[at] = true
	}
	return c
}

// each visits the copies between two physical offsets.
func (c unreadCopies) each(from, to int64, visit func(at int64, u consumequeue.Unit)) error {
	return reader.EachUnitWithin(c.queue, from, to, func(at int64, u consumequeue.Unit) error {
		if c.from <= at && at < c.to && !c.except[at] && !u.IsFiller() {
			visit(at, u)
		}
		return nil
	})
}

// within returns the number and the size of the pending messages between two physical offsets.
func (p pending) within(from, to int64) (n, bytes int64, err error) {
	add := func(_ int64, u consumequeue.Unit) { n, bytes = n+1, bytes+int64(u.Size) }
	for _, u := range p.jobs {
		if from <= u.PhysicalOffset && u.PhysicalOffset < to {
			add(0, u)
		}
	}
	for _, c := range p.retries {
		err = errors.Join(err, c.each(from, to, add))
	}
	return n, bytes, err
}

// Pending counts the jobs and the retry copies that wait for a worker.
func (s *Service) Pending(d service.Deletion) (service.Pending, error) {
	if err := pops.CheckTakeover(s.FS); err != nil && d.Urgency != service.Forced { // any message may be a job
		return nil, err
	}
	jobs, fixed, err := s.pendingJobs(context.Background())
	if d.Dry && d.MayMoveJobs && !s.Hold {
		jobs = fixed
	}
	return func(from, to int64, counts *service.Counts) error {
		n, _, err := jobs.within(from, to)
		counts.Jobs += n
		return err
	}, err
}

// Weigh estimates the copies of the pending messages before a physical offset.
func (s *Service) Weigh(before int64) service.Weight {
	all, _, _ := s.pendingJobs(context.Background()) // Pending reports a failure
	n, bytes, _ := all.within(0, before)
	return service.Weight{Jobs: bytes + n*RollCost}
}

// BeginRun keeps the messages before d.Before from becoming jobs. It writes the pending ones again at the end of the log, if retention
// allows that.
//
// In the background they move on only after deletion has used the last move. Something else may keep the oldest segment, and
// each run would then add another copy to the log.
func (s *Service) BeginRun(ctx context.Context, d service.Deletion) (end func()) {
	s.fence.Store(d.Before)
	if !s.Hold {
		s.Complain(s.Turn.Do(ctx, func() error { return s.roll(ctx, d) }))
		s.restoreNewLoss(ctx) // the move may have met a damaged copy
	}
	s.dropFinished(ctx)
	return s.unfence
}

// dropFinished takes the check points of finished jobs out of the timer. Retention would otherwise roll them until their invisible time ends.
func (s *Service) dropFinished(ctx context.Context) {
	if t := s.table.Load(); s.Hold || t == nil || t.isEmpty() {
		return
	}
	found, err := s.scan(ctx, false)
	if err == nil {
		err = found.Store.EndTimers(ctx, found.FinishedTimers())
	}
	s.Complain(err)
}

// stopsAtFence reports whether a receiver must leave a message alone. If so, unfence will wake it.
func (s *shared) stopsAtFence(physical int64) bool {
	if physical >= s.fence.Load() {
		return false
	}
	s.fenced.Store(true)
	return physical < s.fence.Load()
}

func (s *Service) unfence() {
	s.fence.Store(0)
	if !s.fenced.Swap(false) {
		return
	}
	for _, q := range s.openQueues() {
		q.wake()
	}
}

// FirstPending returns the queue offset of the first job or unread retry copy, for each queue that has one.
func (s *Service) FirstPending(ctx context.Context) (map[*consumequeue.Queue]int64, error) {
	first := map[*consumequeue.Queue]int64{}
	lower := func(q *consumequeue.Queue, at int64) {
		if known, ok := first[q]; !ok || at < known {
			first[q] = at
		}
	}
	groups, risked, err := s.groupsForRetention(ctx)
	for _, r := range risked {
		lower(s.Store.Reader().Queue(r.Topic, r.ID), r.From)
	}
	for _, g := range groups {
		g.mu.Lock()
		for _, gq := range g.Queues {
			for at := range gq.Jobs {
				lower(s.Store.Reader().Queue(gq.Topic, gq.ID), at)
			}
			if g.keepsUnread(gq) {
				c := g.unreadCopies(gq)
				lower(c.queue, c.from)
			}
		}
		g.mu.Unlock()
	}
	return first, err
}

// IsParking reports whether a queue of a retry topic holds parked jobs, rather than the retries of a pull consumer.
func (s *shared) IsParking(q *consumequeue.Queue) bool {
	first, end := q.Bounds()
	if q.ID() != pops.ParkingQueue || first == end {
		return false
	}
	u, _ := q.Get(first) // an empty unit fails the read
	r, v, err := s.Store.Reader().ReadUnit(q, first, &u)
	defer v.Release()
	return err == nil && pops.IsParked(&r)
}

// SubscribeAll makes the groups of all open queues known to retention.
func (s *Service) SubscribeAll(ctx context.Context) error {
	return s.Turn.Do(ctx, func() error {
		for _, q := range s.openQueues() {
			q.subscribe()
			if g := q.group.Load(); g != nil {
				g.acceptFirstOffset()
			}
		}
		return nil
	})
}

// acceptFirstOffset keeps a working group from taking the offset of its subscription for a reset.
func (g *Group) acceptFirstOffset() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, gq := range g.Queues {
		if gq.Saved < 0 && g.storedOffset(gq) == 0 {
			gq.Saved = 0
		}
	}
}

// subscribe only logs a failure: workers must be able to start on a full disk, or before their member leads.
func (q *Queue) subscribe() {
	s := q.Service
	if q.config.FromEnd || !s.Store.KeepsUnconsumed() {
		return
	}
	secure := s.subscribe(q.key)
	s.Turn.afterwards(func() error {
		if err := secure(); err != nil {
			s.Logger.Warn("retention may not know the new group before its first job", "topic", q.key.Topic, "group", q.key.Name, "err", err)
		}
		return nil
	})
}

// Finishes reports whether a batch finishes a job of a group whose topic@group matches.
func Finishes(a Acks, match func(consumer string) bool) bool {
	return slices.ContainsFunc(a.leases, func(l Lease) bool { return l.group != nil && match(l.group.String()) })
}

// PublishOffsets moves the offsets of the open groups past the jobs that are finished, ahead of the next tick.
func (s *Service) PublishOffsets(ctx context.Context) {
	s.Complain(s.Turn.Do(ctx, func() (err error) {
		for _, q := range s.openQueues() {
			if g := q.group.Load(); g != nil {
				err = cmp.Or(err, g.Exclusively(ctx, func() error {
					if err := g.followResets(ctx); err != nil {
						return err
					}
					return g.publish(ctx, g.ChangedQueues, false)
				}))
			}
		}
		return err
	}))
}

// OpenKeys returns the groups that have an open work queue.
func (s *Service) OpenKeys() (keys []pops.Key) {
	for _, q := range s.openQueues() {
		keys = append(keys, q.key)
	}
	return keys
}

// subscribe makes a group known to a retention that keeps unconsumed messages, also after a kill or a change of leader.
// The caller holds the turn, and calls secure after it.
func (s *Service) subscribe(k pops.Key) (secure func() error) {
	if len(s.Store.Progress().GroupOffsets(k.Topic, k.Name)) == 0 {
		s.Store.Progress().SetOffset(k.Topic, k.Name, 0, 0)
	}
	offsets := s.offsets.of(k)
	if !s.offsets.isSaveCheap(len(offsets)) {
		err := s.offsets.log(context.Background(), true, offsets...)
		if err == nil {
			return s.Store.SyncLog
		}
		if !s.leads() { // a follower's file does not count for the next leader
			return func() error { return err }
		}
	}
	return func() error { return errors.Join(s.Store.SaveOffsets(), s.Store.ShareOffsets()) } // either copy helps without the other
}
