package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// joint is one atomic change of several groups, which stand still meanwhile. Its methods need the mu of each.
type joint struct {
	*Service
	view   *backlog.View // as of the beginning
	groups []*group      // sorted by key
	use    reserve.Use
	draft  *batches.Draft
	edits  []*edit
}

// maxJoint limits the estimated bytes of one batch. A larger change continues in further batches.
const maxJoint = 64 << 20

// asLeader calls f with the turn held, once the service has a group table.
func (s *Service) asLeader(ctx context.Context, f func() error) error {
	defer s.nudgeIfIdle()
	for {
		err := s.turn.Do(ctx, func() (err error) {
			if t := s.table.Load(); t == nil || t.term.Err() != nil || s.open.Err() != nil {
				_, err = s.refresh(ctx)
			}
			if err == nil {
				err = s.attachAll(ctx)
			}
			if err != nil {
				return err
			}
			return f()
		})
		if !errors.Is(err, errNotLeading) {
			return err
		}
		if err := s.AwaitLead(ctx); err != nil {
			return err
		}
	}
}

// nudgeIfIdle wakes the upkeep, unless an active group brings its next step soon anyway. Each step visits all active groups.
func (s *Service) nudgeIfIdle() {
	active, _ := s.agenda.next()
	if !active {
		signal(s.nudged)
	}
}

// groupsFor returns some groups in the order in which batches claim them, and adds the missing ones to the group table.
// The caller holds the turn.
func (s *Service) groupsFor(keys []pops.Key) (groups []*group) {
	t := s.table.Load()
	for _, k := range slices.Compact(slices.SortedFunc(slices.Values(keys), pops.Key.Compare)) {
		if t.group(k) == nil {
			t.add(s.newGroup(k))
		}
		groups = append(groups, t.group(k))
	}
	return groups
}

// jointly lets f change some groups, and stores what it leaves. The caller holds the turn.
func (s *Service) jointly(ctx context.Context, keys []pops.Key, use reserve.Use, f func(*joint) error) error {
	return s.jointlyUnseen(ctx, keys, use, func(j *joint) error {
		for _, g := range j.groups {
			g.describe(j.view.Jobs)
		}
		return f(j)
	})
}

// jointlyUnseen is jointly with a view that lacks the groups. So its cost does not grow with their jobs.
func (s *Service) jointlyUnseen(ctx context.Context, keys []pops.Key, use reserve.Use, f func(*joint) error) error {
	return s.jointlyAhead(ctx, keys, use, func(j *joint) error {
		if err := j.awaitEdits(ctx); err != nil {
			return err
		}
		return f(j)
	})
}

// jointlyAhead is jointlyUnseen that does not wait for the disk. So the queues may lack the records of the last edits.
func (s *Service) jointlyAhead(ctx context.Context, keys []pops.Key, use reserve.Use, f func(*joint) error) error {
	return s.withCopies(ctx, func(src source) error {
		j := &joint{Service: s, view: src.newView(), groups: s.groupsFor(keys), use: use, draft: s.batches.NewDraft()}
		return whilePaused(ctx, j.groups, func() error {
			if err := j.catchUp(ctx); err != nil {
				return err
			}
			j.lock()
			defer j.unlock()
			defer j.end()
			if err := f(j); err != nil {
				return err
			}
			return j.commit(ctx)
		})
	})
}

// catchUp makes the groups' memory and their offsets agree.
func (j *joint) catchUp(ctx context.Context) error {
	for _, g := range j.groups {
		err := g.exclusively(ctx, func() error {
			g.readNews()
			g.dropTrimmed()
			if err := g.followResets(ctx); err != nil {
				return err
			}
			return g.writeAcks(ctx) // after the marks of a reset, they would hide messages
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitEdits waits until the queues have all records so far. It releases the locks meanwhile.
func (j *joint) awaitEdits(ctx context.Context) error {
	written := int64(0)
	for _, g := range j.groups {
		written = max(written, g.written)
	}
	j.unlock()
	defer j.lock()
	if err := j.store.WaitWritten(ctx); err != nil {
		return err
	}
	return j.awaitRecords(ctx, written)
}

func (j *joint) lock() {
	for _, g := range j.groups {
		g.mu.Lock()
	}
}

func (j *joint) unlock() {
	for _, g := range j.groups {
		g.mu.Unlock()
	}
}

// edit returns a group's part of the present batch.
func (j *joint) edit(k pops.Key) *edit {
	for _, e := range slices.Backward(j.edits) {
		if e.g.Key == k {
			return e
		}
	}
	e := j.table.Load().group(k).editIn(j.draft)
	j.edits = append(j.edits, e)
	return e
}

// full reports whether the batch should take no more.
func (j *joint) full() bool {
	const markSize = 32 // bytes, about
	size := 0
	for _, e := range j.edits {
		size += e.bytes + len(e.revives)*worstRollCost + (len(e.marks)+len(e.jobs))*markSize
	}
	most := min(maxJoint, j.store.Encoder().MaxBatch/2)
	if j.use == reserve.None || j.use == reserve.Freeing { // it must fit under any limit on the disk, and waste little of a segment
		most = min(most, j.store.Encoder().MaxRun/8)
	}
	return int64(size) >= most
}

// makeRoom begins another batch if the present one is full.
func (j *joint) makeRoom(ctx context.Context) error {
	if !j.full() {
		return nil
	}
	return j.commit(ctx)
}

// commit stores the present batch, and begins another. It releases the locks meanwhile.
func (j *joint) commit(ctx context.Context) error {
	if len(j.edits)+len(j.draft.Offsets) == 0 {
		return nil
	}
	defer j.end()
	for _, e := range j.edits {
		if err := e.seal(); err != nil {
			return err
		}
	}
	j.unlock()
	defer j.lock()
	for _, e := range j.edits {
		e.g.mu.Lock()
		e.list()
		e.g.mu.Unlock()
	}
	if err := cmp.Or(ctx.Err(), context.Cause(j.table.Load().term)); err != nil {
		return err
	}
	if err := j.draft.SplitOffsets(); err != nil {
		return err
	}
	j.draft.MayUse(j.use)
	j.draft.Hurry() // deletion may wait for the turn
	if j.use == reserve.Freeing {
		j.draft.Move()
	}
	if keeps, _ := j.store.KeepsLetters(); keeps { // a redrive must work in a store that is full of dead letters
		j.draft.Change().Replaces = true
	}
	j.markUnsaved()
	return j.store.Commit(ctx, j.draft)
}

// end applies the batch to the memory if it is stored, and drops it.
func (j *joint) end() {
	for _, e := range j.edits {
		e.end()
	}
	j.draft.Release()
	j.edits, j.draft = nil, j.batches.NewDraft()
}

// endCopy ends a retry, whether it is a job or unread.
func (j *joint) endCopy(p pops.Place) {
	e := j.edit(p.Key)
	if gq := e.g.groupQueue(p.QueueKey); gq.jobs[p.Offset] != nil {
		e.finish(gq.jobs[p.Offset])
	} else {
		e.markDone(gq, p.Offset)
	}
}

// passEnded moves a group's offsets past the ended records at the front of some queues, because RocketMQ reads no marks.
// A failure is only logged. The caller holds the turn.
func (s *Service) passEnded(ctx context.Context, k pops.Key, from ...pops.From) {
	g := s.table.Load().group(k)
	s.complain(g.exclusively(ctx, func() error {
		e := g.newEdit()
		for _, gq := range g.groupQueues {
			first, _ := g.store.Visible(g.store.Reader().Queue(gq.topic, gq.ID))
			next := max(first, gq.next)
			if !slices.Contains(from, gq.From) || !gq.done[next] || g.storedOffset(gq) != gq.saved {
				continue
			}
			for gq.next = next; gq.done[gq.next]; {
				gq.next++
			}
			g.alert(gq)
			e.setOffset(gq, pops.MarkPassed, gq.floor())
		}
		return e.commit(ctx)
	}))
}
