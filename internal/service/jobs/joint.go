package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Joint is one atomic change of several groups, which stand still meanwhile. Its methods need the mu of each.
type Joint struct {
	*Service
	View   *backlog.View // as of the beginning
	Groups []*Group      // sorted by key
	Use    reserve.Use
	Draft  *batches.Draft
	edits  []*Edit
}

// maxJoint limits the estimated bytes of one batch. A larger change continues in further batches.
const maxJoint = 64 << 20

// AsLeader calls f with the turn held, once the service has a group table.
func (s *Service) AsLeader(ctx context.Context, f func() error) error {
	defer s.nudgeIfIdle()
	for {
		err := s.Turn.Do(ctx, func() error {
			err := s.needTable(ctx)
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

// needTable reads the groups from the log, unless there is a group table of this term. The caller holds the turn.
func (s *Service) needTable(ctx context.Context) (err error) {
	if t := s.table.Load(); t == nil || t.term.Err() != nil || s.open.Err() != nil {
		_, err = s.refresh(ctx)
	}
	return err
}

// nudgeIfIdle wakes the upkeep, unless an active group brings its next step soon anyway. Each step visits all active groups.
func (s *Service) nudgeIfIdle() {
	active, _ := s.agenda.next()
	if !active {
		signal(s.nudged)
	}
}

// GroupsFor returns some groups in the order in which batches claim them, and adds the missing ones to the group table.
// The caller holds the turn.
func (s *Service) GroupsFor(keys []pops.Key) (groups []*Group) {
	t := s.table.Load()
	for _, k := range slices.Compact(slices.SortedFunc(slices.Values(keys), pops.Key.Compare)) {
		if t.group(k) == nil {
			t.add(s.newGroup(k))
		}
		groups = append(groups, t.group(k))
	}
	return groups
}

// Jointly lets f change some groups, and stores what it leaves. The caller holds the turn.
func (s *Service) Jointly(ctx context.Context, keys []pops.Key, use reserve.Use, f func(*Joint) error) error {
	return s.jointlyAhead(ctx, keys, use, func(j *Joint) error {
		if err := j.awaitEdits(ctx); err != nil {
			return err
		}
		for _, g := range j.Groups {
			g.Describe(j.View.Jobs)
		}
		return f(j)
	})
}

// jointlyAhead is Jointly with a view that lacks the groups, so its cost does not grow with their jobs. It does not wait for the disk,
// so the queues may lack the records of the last edits.
func (s *Service) jointlyAhead(ctx context.Context, keys []pops.Key, use reserve.Use, f func(*Joint) error) error {
	return s.withCopies(ctx, func(src source) error {
		j := &Joint{Service: s, View: src.newView(), Groups: s.GroupsFor(keys), Use: use, Draft: s.batches.NewDraft()}
		return whilePaused(ctx, j.Groups, func() error {
			if err := j.catchUp(ctx); err != nil {
				return err
			}
			j.lock()
			defer j.unlock()
			defer j.end()
			if err := f(j); err != nil {
				return err
			}
			return j.Commit(ctx)
		})
	})
}

// catchUp makes the groups' memory and their offsets agree.
func (j *Joint) catchUp(ctx context.Context) error {
	for _, g := range j.Groups {
		err := g.Exclusively(ctx, func() error {
			g.readNews()
			g.dropTrimmed()
			return g.catchUp(ctx) // after the marks of a reset, lazy acknowledgements would hide messages
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitEdits waits until the queues have all records so far. It releases the locks meanwhile.
func (j *Joint) awaitEdits(ctx context.Context) error {
	written := int64(0)
	for _, g := range j.Groups {
		written = max(written, g.written)
	}
	j.unlock()
	defer j.lock()
	if err := j.Store.WaitWritten(ctx); err != nil {
		return err
	}
	return j.awaitRecords(ctx, written)
}

func (j *Joint) lock() {
	for _, g := range j.Groups {
		g.mu.Lock()
	}
}

func (j *Joint) unlock() {
	for _, g := range j.Groups {
		g.mu.Unlock()
	}
}

// Edit returns a group's part of the present batch.
func (j *Joint) Edit(k pops.Key) *Edit {
	for _, e := range slices.Backward(j.edits) {
		if e.Group.Key == k {
			return e
		}
	}
	e := j.table.Load().group(k).editIn(j.Draft)
	j.edits = append(j.edits, e)
	return e
}

// Full reports whether the batch should take no more.
func (j *Joint) Full() bool {
	const markSize, reviveSize = 32, 1 << 10 // bytes, about
	size := 0
	for _, e := range j.edits {
		size += e.bytes + len(e.revives)*reviveSize + (len(e.Marks)+len(e.jobs))*markSize
	}
	most := min(maxJoint, j.Store.Encoder().MaxBatch/2)
	if j.Use == reserve.None { // it must fit under any limit on the disk, and waste little of a segment
		most = min(most, j.Store.Encoder().MaxRun/8)
	}
	return int64(size) >= most
}

// MakeRoom begins another batch if the present one is full.
func (j *Joint) MakeRoom(ctx context.Context) error {
	if !j.Full() {
		return nil
	}
	return j.Commit(ctx)
}

// Commit stores the present batch, and begins another. It releases the locks meanwhile.
func (j *Joint) Commit(ctx context.Context) error {
	if len(j.edits)+len(j.Draft.Offsets) == 0 {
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
		e.Group.mu.Lock()
		e.list()
		e.Group.mu.Unlock()
	}
	if err := cmp.Or(ctx.Err(), context.Cause(j.table.Load().term)); err != nil {
		return err
	}
	if err := j.Draft.SplitOffsets(); err != nil {
		return err
	}
	j.Draft.MayUse(j.Use)
	j.Draft.Hurry()                                                                          // deletion may wait for the turn
	if slices.ContainsFunc(j.Groups, func(g *Group) bool { return j.KeepsLetters(g.Key) }) { // a redrive must work in a store that is full of dead letters
		j.Draft.Change().Replaces = true
	}
	j.offsets.markUnsaved()
	return j.commitDraft(ctx, j.Draft)
}

// end applies the batch to the memory if it is stored, and drops it.
func (j *Joint) end() {
	for _, e := range j.edits {
		e.end()
	}
	j.Draft.Release()
	j.edits, j.Draft = nil, j.batches.NewDraft()
}

// EndCopy ends a retry, whether it is a job or unread.
func (j *Joint) EndCopy(p pops.Place) {
	e := j.Edit(p.Key)
	if gq := e.Group.QueueAt(p.QueueKey); gq.Jobs[p.Offset] != nil {
		e.finish(gq.Jobs[p.Offset])
	} else {
		e.MarkDone(gq, p.Offset)
	}
}

// PassEnded moves a group's offsets past the ended records at the front of some queues, because RocketMQ reads no marks.
// A failure is only logged. The caller holds the turn.
func (s *Service) PassEnded(ctx context.Context, k pops.Key, from ...pops.From) {
	g := s.table.Load().group(k)
	s.Complain(g.Exclusively(ctx, func() error {
		e := g.NewEdit()
		for _, gq := range g.Queues {
			first, _ := g.Store.Visible(g.Store.Reader().Queue(gq.Topic, gq.ID))
			next := max(first, gq.Next)
			if !slices.Contains(from, gq.From) || !gq.Done[next] || g.storedOffset(gq) != gq.Saved {
				continue
			}
			for gq.Next = next; gq.Done[gq.Next]; {
				gq.Next++
			}
			g.Alert(gq)
			e.SetOffset(gq, pops.MarkPassed, gq.Floor())
		}
		return e.Commit(ctx)
	}))
}

// WithRoom calls write, which adds records while it holds the turn. If a limit makes it wait, it waits here, where deletion can go on,
// and calls write again. So write must continue where it has stopped.
func (s *Service) WithRoom(ctx context.Context, write func() error) error {
	for {
		err := write()
		short, mustWait := errors.AsType[*change.RoomError](err)
		if !mustWait {
			return err
		}
		if err := s.Store.Room().AwaitRoomFor(ctx, short); err != nil {
			return err
		}
	}
}
