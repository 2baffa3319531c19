package jobs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file moves groups back after damage. Package pops decides when, and which groups.

// goingBack returns the groups that must go back. With search, it also looks for the losses that a scan does not meet.
func (c *scan) goingBack(ctx context.Context, search bool) ([]pops.Key, error) {
	src := c.Source()
	defer src.Release()
	if search && c.hasGroups() {
		err := c.Store.WithTimers(ctx, func(index *timerindex.Index) error { return c.FindDamagedTimers(ctx, src, index) })
		start, _ := c.Store.Reader().Bounds()
		if skip := derive.SkippedBefore(c.FS, start); err == nil && c.HasNewSkip(skip) {
			err = c.FindMissing(ctx, src, skip)
		}
		if err != nil {
			return nil, err
		}
	}
	return c.GoingBack(ctx, src)
}

// hasGroups reports whether the log shows that a group has used jobs, or one is being opened.
func (c *scan) hasGroups() bool { return len(c.groups) > 0 || pops.Journal(c.Source()).To > 0 }

// restoreLostJobs moves the groups back, and then marks the losses as restored. The caller holds the turn.
func (c *scan) restoreLostJobs(ctx context.Context, t *groupTable) error {
	keys, err := c.goingBack(ctx, !t.searched)
	if err != nil {
		return err
	}
	for _, g := range c.GroupsFor(keys) {
		if err := g.Exclusively(ctx, func() error { return g.goBack(ctx) }); err != nil {
			return err
		}
	}
	for _, g := range t.all() { // any group can carry the marks; without one, the losses wait for the first that opens
		err := g.Exclusively(ctx, func() error { return c.markRestored(ctx, t, g) })
		t.searched = err == nil
		return err
	}
	return nil
}

func (c *scan) markRestored(ctx context.Context, t *groupTable, g *Group) error {
	e := g.NewEdit()
	_, logEnd := c.Store.Reader().Bounds()
	e.Marks = c.RestoredMarks(logEnd)
	for _, lost := range c.Lost {
		e.Then(func() { c.Logger.Error("a record about jobs is lost", "err", lost) })
	}
	e.Then(func() { t.restored = append(t.restored, e.Marks...) })
	return e.Commit(ctx)
}

// goBackIfUnknown follows the opening of a group. A lost check point of RocketMQ may have been the only sign that the group has popped,
// so that it has not gone back with the others. The caller holds the turn.
func (s *Service) goBackIfUnknown(ctx context.Context, g *Group) error {
	hadLostPoint := slices.ContainsFunc(s.validRestores(s.table.Load()), func(m pops.Mark) bool { return m.Queue.From == pops.FromTopic })
	if g.worked || !hadLostPoint {
		return nil
	}
	if offsets := slices.Collect(maps.Values(s.Store.Progress().GroupOffsets(g.Topic, g.Name))); len(offsets) == 0 || slices.Max(offsets) <= 0 {
		return nil
	}
	src := s.Source()
	defer src.Release()
	users, err := new(pops.State).Users(ctx, src)
	if _, known := users[g.Key]; known || err != nil {
		return err
	}
	return g.Exclusively(ctx, func() error { return g.goBack(ctx) })
}

// goBack lets all messages and copies come again that the log has for the group. The caller has the group exclusively.
func (g *Group) goBack(ctx context.Context) error {
	if g.forgotten() {
		return nil
	}
	g.worked = true
	g.Logger.Error("a work queue goes back to its oldest message after damage, so finished jobs repeat", "topic", g.Topic, "group", g.Name)
	for _, r := range g.Source().rangesOf(g.Key) {
		gq := g.QueueAt(pops.QueueKeyOf(r.Topic, g.Name, r.ID).QueueKey)
		again := g.rewind
		if !gq.IsRead() {
			again = g.copyParked
		}
		if err := again(ctx, gq, r); err != nil {
			return err
		}
	}
	e := g.NewEdit()
	e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkPending, Queue: pops.QueueKey{From: pops.FromRetry}}) // any mark makes the group known
	return e.Commit(ctx)
}

// rangesOf returns the parts of a group's queues that have messages.
func (s source) rangesOf(k pops.Key) (all []pops.Range) {
	for _, topic := range queueTopics(k) {
		for _, id := range s.QueueIDs(topic) {
			first, end := s.Bounds(topic, id)
			if first = max(first, s.Floor(topic, id)); first < end {
				all = append(all, pops.Range{Topic: topic, ID: id, From: first, To: end})
			}
		}
	}
	return all
}

// rewind sets the group's offset to the start of a range, which retention then keeps. The jobs with check points stay as they are.
func (g *Group) rewind(ctx context.Context, gq *board.Queue, r pops.Range) error {
	e := g.NewEdit()
	e.Restart(gq, min(r.From, gq.Next))
	e.KeepUnread(gq, r.To)
	for _, j := range gq.SortedJobs() {
		if !j.HasPoint() {
			e.Drop(j)
		}
	}
	g.offsets.markUnsaved()
	return e.Commit(ctx)
}

// copyParked makes retries of the parked copies that are not jobs. No offset leads to those.
func (g *Group) copyParked(ctx context.Context, gq *board.Queue, r pops.Range) error {
	var parked []*board.Job
	for at := range state.Offsets(g.Source(), r.Topic, r.ID, r.From, r.To) {
		if gq.Jobs[at] == nil {
			parked = append(parked, &board.Job{Queue: gq, Offset: at, Since: g.Store.Now()})
		}
	}
	var failure error
	err := g.editEach(ctx, parked, func(e *Edit, j *board.Job) {
		var read Stored
		err := g.readJob(j, &read)
		if err == nil {
			err = e.AddRetryCopy(j, &read, j.Attempt())
		}
		if !reader.IsGone(err) && !errors.Is(err, commitlog.ErrMessageIllegal) {
			failure = cmp.Or(failure, err)
		}
	})
	return cmp.Or(err, failure)
}

// isLostCopy reports whether an error in reading a record of a retry topic means that it is damaged.
func isLostCopy(gq *board.Queue, err error) bool {
	return gq.From != pops.FromTopic && errors.Is(err, mappedfile.ErrCorrupt)
}

// loseCopy finishes a job whose copy is damaged. The mark leads to the remedy, also after a crash.
func (e *Edit) loseCopy(j *board.Job) {
	e.finish(j)
	e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkLost, Queue: j.Queue.QueueKey, Offset: j.Offset})
	e.Then(func() { raise(&e.Group.lostAt, e.draft.End()) })
}

// awaitsRemedy reports whether some groups have yet to go back.
func (s *shared) awaitsRemedy() bool { return s.unrestored.Load() || s.lostAt.Load() > 0 }

// restoreNewLoss applies the remedy at once if a group has just met a loss.
func (s *Service) restoreNewLoss(ctx context.Context) {
	if s.lostAt.Load() > 0 {
		s.Complain(s.Turn.Do(ctx, func() error {
			_, err := s.refresh(ctx)
			return err
		}))
	}
}

// validRestores returns the marks of the restored losses whose damage may still be in the store.
func (s *Service) validRestores(t *groupTable) []pops.Mark {
	oldest := s.Store.Reader().Oldest()
	return slices.DeleteFunc(slices.Clone(t.restored), func(m pops.Mark) bool { return m.Deadline < oldest })
}
