package jobs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// This file moves groups back after damage. Package pops decides when, and which groups.

// goingBack returns the groups that must go back. With search, it also looks for the losses that a scan does not meet.
func (c *scan) goingBack(ctx context.Context, search bool) ([]pops.Key, error) {
	src := c.source()
	defer src.Release()
	if search && c.hasGroups() {
		err := c.store.WithTimers(ctx, func(index *timerindex.Index) error { return c.FindDamagedTimers(ctx, src, index) })
		start, _ := c.store.Reader().Bounds()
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
func (c *scan) hasGroups() bool { return len(c.groups) > 0 || pops.Journal(c.source()).To > 0 }

// restoreLostJobs moves the groups back, and then marks the losses as restored. The caller holds the turn.
func (c *scan) restoreLostJobs(ctx context.Context, t *groupTable) error {
	keys, err := c.goingBack(ctx, !t.searched)
	if err != nil {
		return err
	}
	for _, g := range c.groupsFor(keys) {
		if err := g.exclusively(ctx, func() error { return g.goBack(ctx) }); err != nil {
			return err
		}
	}
	for _, g := range t.all() { // any group can carry the marks; without one, the losses wait for the first that opens
		err := g.exclusively(ctx, func() error { return c.markRestored(ctx, t, g) })
		t.searched = err == nil
		return err
	}
	return nil
}

func (c *scan) markRestored(ctx context.Context, t *groupTable, g *group) error {
	e := g.newEdit()
	_, logEnd := c.store.Reader().Bounds()
	e.marks = c.RestoredMarks(logEnd)
	for _, lost := range c.Lost {
		e.then(func() { c.logger.Error("a record about jobs is lost", "err", lost) })
	}
	e.then(func() { t.restored = append(t.restored, e.marks...) })
	return e.commit(ctx)
}

// goBackIfUnknown follows the opening of a group. A lost check point of RocketMQ may have been the only sign that the group has popped,
// so that it has not gone back with the others. The caller holds the turn.
func (s *Service) goBackIfUnknown(ctx context.Context, g *group) error {
	hadLostPoint := slices.ContainsFunc(s.validRestores(s.table.Load()), func(m pops.Mark) bool { return m.Queue.From == pops.FromTopic })
	if g.worked || !hadLostPoint {
		return nil
	}
	if offsets := slices.Collect(maps.Values(s.store.Progress().GroupOffsets(g.Topic, g.Name))); len(offsets) == 0 || slices.Max(offsets) <= 0 {
		return nil
	}
	src := s.source()
	defer src.Release()
	users, err := new(pops.State).Users(ctx, src)
	if _, known := users[g.Key]; known || err != nil {
		return err
	}
	return g.exclusively(ctx, func() error { return g.goBack(ctx) })
}

// goBack lets all messages and copies come again that the log has for the group. The caller has the group exclusively.
func (g *group) goBack(ctx context.Context) error {
	if g.forgotten() {
		return nil
	}
	g.worked = true
	g.logger.Error("a work queue goes back to its oldest message after damage, so finished jobs repeat", "topic", g.Topic, "group", g.Name)
	for _, r := range g.source().rangesOf(g.Key) {
		gq := g.groupQueue(pops.QueueKeyOf(r.Topic, g.Name, r.ID).QueueKey)
		again := g.rewind
		if !gq.IsRead() {
			again = g.copyParked
		}
		if err := again(ctx, gq, r); err != nil {
			return err
		}
	}
	e := g.newEdit()
	e.marks = append(e.marks, pops.Mark{Kind: pops.MarkPending, Queue: pops.QueueKey{From: pops.FromRetry}}) // any mark makes the group known
	return e.commit(ctx)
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
func (g *group) rewind(ctx context.Context, gq *groupQueue, r pops.Range) error {
	e := g.newEdit()
	e.restart(gq, min(r.From, gq.next))
	e.marks = append(e.marks, pops.Mark{Kind: pops.MarkPending, Queue: gq.QueueKey, Offset: r.To})
	e.then(func() { gq.pendingBefore = r.To })
	for _, j := range gq.sortedJobs() {
		if !j.hasPoint() {
			e.drop(j)
		}
	}
	g.markUnsaved()
	return e.commit(ctx)
}

// copyParked makes retries of the parked copies that are not jobs. No offset leads to those.
func (g *group) copyParked(ctx context.Context, gq *groupQueue, r pops.Range) error {
	var parked []*job
	for at := r.From; at < r.To; at++ {
		if gq.jobs[at] == nil {
			parked = append(parked, &job{gq: gq, offset: at, since: g.store.Now()})
		}
	}
	var failure error
	err := g.editEach(ctx, parked, func(e *edit, j *job) {
		var read Stored
		err := g.readJob(j, &read)
		if err == nil {
			err = e.addRetryCopy(j, &read, 0, j.attempt())
		}
		if !reader.IsGone(err) && !errors.Is(err, commitlog.ErrMessageIllegal) {
			failure = cmp.Or(failure, err)
		}
	})
	return cmp.Or(err, failure)
}

// isLostCopy reports whether an error in reading a record of a retry topic means that it is damaged.
func isLostCopy(gq *groupQueue, err error) bool {
	return gq.From != pops.FromTopic && errors.Is(err, mappedfile.ErrCorrupt)
}

// loseCopy finishes a job whose copy is damaged. The mark leads to the remedy, also after a crash.
func (e *edit) loseCopy(j *job) {
	e.finish(j)
	e.marks = append(e.marks, pops.Mark{Kind: pops.MarkLost, Queue: j.gq.QueueKey, Offset: j.offset})
	e.then(func() { raise(&e.g.lostAt, e.draft.End()) })
}

// awaitsRemedy reports whether some groups have yet to go back.
func (s *Service) awaitsRemedy() bool { return s.unrestored.Load() || s.lostAt.Load() > 0 }

// restoreNewLoss applies the remedy at once if a group has just met a loss.
func (s *Service) restoreNewLoss(ctx context.Context) {
	if s.lostAt.Load() > 0 {
		s.complain(s.turn.Do(ctx, func() error {
			_, err := s.refresh(ctx)
			return err
		}))
	}
}

// validRestores returns the marks of the restored losses whose damage may still be in the log.
func (s *Service) validRestores(t *groupTable) []pops.Mark {
	start, _ := s.store.Reader().Bounds()
	return slices.DeleteFunc(slices.Clone(t.restored), func(m pops.Mark) bool { return m.Deadline < start })
}
