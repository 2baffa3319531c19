package jobs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Retention keeps the message of each open job, the check points and marks that lead to it, and the unread messages that stand for
// jobs: retry copies, those to which a group has gone back, and those behind an ordered job.
//
// A kept job may lie before the first message that consumers see. A group finds it there only through its check point or its mark.
// So a pass first records the jobs that are only in memory, and a fence keeps old messages from becoming jobs meanwhile.

var oneJob = service.Counts{Jobs: 1}

// groupsForRetention returns the groups, and the messages to which they have yet to go back. found may be nil.
func (s *Service) groupsForRetention(ctx context.Context, found *scan) (_ map[pops.Key]*Group, risked []pops.Range, err error) {
	t := s.table.Load()
	if t != nil && !s.awaitsRemedy() {
		return t.all(), nil, nil
	}
	if found == nil {
		if found, err = s.scan(ctx, true); err != nil {
			return nil, nil, err
		}
	}
	keys, err := found.goingBack(ctx, true)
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

// Name adds the jobs, and all that they rest on.
func (s *Service) Name(ctx context.Context, d service.Deletion, live *service.Live) error {
	if err := pops.CheckTakeover(s.FS); err != nil && d.Urgency != service.Forced { // any message may be a job
		return err
	}
	if s.habitsUnread.Load() { // they say whose jobs may expire
		if err := s.Turn.Do(ctx, func() error { return s.updateHabits(ctx) }); err != nil {
			return err
		}
	}
	found, err := s.scan(ctx, true)
	if err != nil {
		return err
	}
	if err := found.Fill(); err != nil {
		return err
	}
	groups, risked, err := s.groupsForRetention(ctx, found)
	rd := s.Store.Reader()
	add := func(r pops.Range, need service.Need) {
		need.From, need.To = r.From, r.To
		live.Add(rd.Queue(r.Topic, r.ID), need)
	}
	for _, r := range risked {
		add(r, service.Need{Each: oneJob, Served: true})
	}
	if len(risked) > 0 { // only the log shows where a repair has skipped a record
		start, _ := rd.Bounds()
		live.Pins = append(live.Pins, service.Pin{Physical: start, Counts: oneJob})
	}
	timersMayMove := s.passing.Load() && !s.Hold
	for _, r := range found.Records(timersMayMove) {
		add(r, service.Need{OfJobs: true})
	}
	for gq, j := range found.State.Open() { // a worker may have finished it, but a crash would take that back
		if !s.MayExpire(gq.Key) {
			add(pops.Range{Topic: gq.StoredTopic(), ID: gq.ID, From: j.Offset, To: j.Offset + 1}, service.Need{OfJobs: true})
		}
	}
	for _, g := range groups {
		if !s.MayExpire(g.Key) {
			g.name(live)
		}
	}
	live.Notes, live.NotesFrom, live.NotesVoid = rd.Queue(names.JobsTopic, 0), pops.Journal(s.Source()).From, found.Void
	return err
}

// name adds the unfinished messages of a group.
func (g *Group) name(live *service.Live) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.Complain(g.joinAllLines())
	for _, gq := range g.Queues {
		q := g.Store.Reader().Queue(gq.Topic, gq.ID)
		for _, j := range slices.SortedFunc(g.openJobs(gq), board.ComparePositions) {
			if !isUnrecordedBefore(j, g.fence.Load()) {
				isUnreadCopy := gq.From != pops.FromTopic && !j.HasPoint() && !j.HasMark()
				live.Add(q, service.Need{From: j.Offset, To: j.Offset + 1, Each: oneJob, Served: isUnreadCopy})
				continue
			}
			live.Pins = append(live.Pins, service.Pin{Physical: j.Physical, Counts: oneJob})
			live.Add(q, service.Need{From: j.Offset, To: j.Offset + 1, Served: true}) // it may be kept already, and then no pin holds it
		}
		unread := g.unread(gq)
		if unread.From >= unread.To {
			continue
		}
		_, end := g.Store.Visible(q)
		served := gq.From != pops.FromTopic || unread.To >= end || g.isHeldUp(gq) // else an abandoned group would keep all later messages too
		others := slices.AppendSeq(slices.Collect(maps.Keys(gq.Jobs)), maps.Keys(gq.Done))
		slices.Sort(others)
		for _, at := range append(others, unread.To) {
			live.Add(q, service.Need{From: unread.From, To: min(at, unread.To), Each: oneJob, Served: served})
			unread.From = max(unread.From, at+1)
		}
	}
}

// isUnrecordedBefore reports whether a job of the topic lies before a physical offset, and only the group's offset leads to it.
// A retry copy needs no record, because its queue may begin there.
func isUnrecordedBefore(j *board.Job, physical int64) bool {
	return j.Queue.From == pops.FromTopic && j.Physical < physical && !j.HasPoint() && !j.HasMark()
}

// unread returns the queue offsets of the messages that retention keeps like jobs, although the group has not looked at them.
func (g *Group) unread(gq *board.Queue) kept.Span {
	first, end := g.Store.Held(g.Store.Reader().Queue(gq.Topic, gq.ID))
	from := gq.Next
	if g.queue == nil {
		from = g.storedOffset(gq)
	}
	switch {
	case g.forgotten(), gq.From != pops.FromTopic && !gq.IsRead() && !gq.Apart:
		return kept.Span{}
	case gq.From == pops.FromTopic && !g.isHeldUp(gq):
		end = min(end, gq.PendingBefore)
	}
	return kept.Span{From: max(from, gq.Ended, first), To: end}
}

// isHeldUp reports whether the unread messages of a queue may wait for a job. An unread retry copy may belong to any queue.
// A closed group does not tell its order, but only an ordered job stays in place.
func (g *Group) isHeldUp(gq *board.Queue) bool {
	if g.Order == board.ByQueue && (g.Lines.HasJobsOf(gq) || g.hasUnreadCopies()) {
		return true
	}
	for _, j := range gq.Jobs {
		if g.queue != nil && g.Order != board.InRuns {
			break
		}
		if g.StaysInPlace(j) && !j.IsUntouched() && (g.queue != nil || j.HasTime(g.Store.Now())) {
			return true
		}
	}
	return false
}

// BeginPass keeps the messages before d.Before from becoming jobs, and tells the log about those that are jobs already.
func (s *Service) BeginPass(ctx context.Context, d service.Deletion) (end func()) {
	s.fence.Store(d.Before)
	s.passing.Store(true)
	acksBefore := d.Before
	if d.Tight { // the reserve must go to the jobs that free a segment
		start, _ := s.Store.Reader().Bounds()
		acksBefore = min(acksBefore, start+s.Store.Reader().SegmentSize())
	}
	s.Complain(s.Turn.Do(ctx, func() (err error) {
		if t := s.table.Load(); t != nil && s.mayWrite() && d.Before > 0 {
			for _, g := range t.all() {
				err = cmp.Or(err, g.Exclusively(ctx, func() error { return g.recordBefore(ctx, d.Before, acksBefore) }))
			}
		}
		return err
	}))
	s.Complain(s.endFinishedTimers(ctx))
	return s.endPass
}

// endFinishedTimers takes the check points of finished jobs out of the timer, so that the pass need not keep them.
func (s *Service) endFinishedTimers(ctx context.Context) error {
	if s.Hold {
		return nil
	}
	found, err := s.readState(ctx, true)
	if err != nil {
		return err
	}
	return s.Store.EndTimers(ctx, found.FinishedTimers())
}

// recordBefore stores the jobs before a physical offset that the log lacks, and the acknowledgements before another that have found no room.
// The messages behind a blocked job get a mark, so that they stay until they are read. The caller has the group exclusively.
func (g *Group) recordBefore(ctx context.Context, before, acksBefore int64) error {
	refused := g.SelectJobs(func(j *board.Job) bool { return j.State == board.Refused && j.Physical < acksBefore })
	err := g.editEach(ctx, refused, (*Edit).finish)
	if err := g.followResets(ctx); err != nil || g.MayExpire(g.Key) {
		return err
	}
	loose := g.SelectJobs(func(j *board.Job) bool { return isUnrecordedBefore(j, before) && !g.isRemoved(j) })
	err = cmp.Or(err, g.editEach(ctx, loose, func(e *Edit, j *board.Job) { e.Record(j, j.Until(j.Deadline)) }))
	e := g.NewEdit()
	for _, gq := range g.Queues {
		q := g.Store.Reader().Queue(gq.Topic, gq.ID)
		if q == nil || gq.From != pops.FromTopic || !g.isHeldUp(gq) {
			continue
		}
		if end, _ := g.Store.Reader().MinFor(q, before); end > max(gq.Next, gq.PendingBefore) { // the pass reports a failure
			e.KeepUnread(gq, end)
		}
	}
	return cmp.Or(err, e.Commit(ctx))
}

// stopsAtFence reports whether a receiver must leave a message alone. If so, endPass will wake it.
func (s *shared) stopsAtFence(physical int64) bool {
	if physical >= s.fence.Load() {
		return false
	}
	s.fenced.Store(true)
	return physical < s.fence.Load()
}

func (s *Service) endPass() {
	s.passing.Store(false)
	s.fence.Store(0)
	if !s.fenced.Swap(false) {
		return
	}
	for _, q := range s.openQueues() {
		q.wake()
	}
}

// EachUnfinished visits the jobs and the unread retry copies of all groups. visit must not call the service.
func (s *Service) EachUnfinished(ctx context.Context, visit func(service.Unfinished)) error {
	groups, risked, err := s.groupsForRetention(ctx, nil)
	for _, r := range risked {
		visit(service.Unfinished{Queue: s.Store.Reader().Queue(r.Topic, r.ID), From: r.From, To: r.To})
	}
	for _, g := range groups {
		u := service.Unfinished{Topic: g.Topic, Group: g.Name, MayExpire: s.MayExpire(g.Key)}
		g.mu.Lock()
		for _, gq := range g.Queues {
			u.Queue = s.Store.Reader().Queue(gq.Topic, gq.ID)
			for at := range gq.Jobs {
				u.From, u.To = at, at+1
				visit(u)
			}
			u.Span = g.unread(gq)
			if u.From < u.To {
				visit(u)
			}
		}
		g.mu.Unlock()
	}
	return err
}

// IsParking reports whether a queue of a retry topic is a [pops.ParkingQueue], rather than one with the retries of a pull consumer.
func (s *shared) IsParking(q *consumequeue.Queue) bool {
	first, end := s.Store.Reader().BoundsOf(q)
	if q.ID() != pops.ParkingQueue || first == end {
		return false
	}
	u, _ := s.Store.Reader().Unit(q, first) // an empty unit fails the read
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
	isProtected := q.isProtected() && s.Store.HasRules() // its habit says so too, but may wait for a tick
	if q.config.FromEnd || !isProtected && !s.Store.MindsGroups() {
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

// ForgetClosed ends the protection of some work queues, unless they are open.
func (s *Service) ForgetClosed(forget func(pops.Key) bool) {
	for _, k := range s.Tables.WorkQueues() {
		if s.QueueOf(k) == nil && forget(k) {
			s.Tables.ForgetExpiry(k)
		}
	}
}

// isProtected reports whether the queue asks retention to keep its unread jobs. A broker's consumers do not.
func (q *Queue) isProtected() bool { return q.remembers() && !q.config.MayExpire }

// MayExpire reports whether a group lets retention take its jobs.
func (s *shared) MayExpire(k pops.Key) bool { return s.Tables.ExpiryOf(k) == listing.MayExpire }

// KeepsLetters reports whether a limit on size must spare the dead letters of a group.
func (s *shared) KeepsLetters(k pops.Key) bool {
	return s.Store.GripOf(k) >= service.PastLimits || s.MayExpire(k)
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
