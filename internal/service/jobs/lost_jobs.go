package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// restoreLostJobs lets the jobs of lost check points come again, and then marks each loss as restored. The caller holds the turn.
func (s *Service) restoreLostJobs(ctx context.Context, t *groupTable, found *scan) error {
	if t.isEmpty() {
		return nil
	}
	losses := slices.Clone(found.Lost)
	if !t.searched {
		hidden, err := s.hiddenLosses(ctx)
		if err != nil {
			return err
		}
		losses = append(losses, hidden...)
		for _, k := range slices.SortedFunc(maps.Keys(t.all()), compareKeys) {
			g := t.group(k)
			if err := g.exclusively(ctx, func() error { return g.replaceSkippedCopies(ctx) }); err != nil {
				return err
			}
		}
	}
	var waiting []pops.LostRecords
	for _, lost := range losses {
		if found.IsRestored(lost) || slices.ContainsFunc(waiting, func(w pops.LostRecords) bool { return w.Range == lost.Range }) {
			continue
		}
		restored, err := s.restoreJobsOf(ctx, t, lost)
		if err != nil {
			return fmt.Errorf("recover the jobs of the lost record of topic %s at queue offset %d: %w", lost.Topic, lost.From, err)
		}
		found.Restored = t.restored
		if !restored {
			waiting = append(waiting, lost)
		}
	}
	t.searched = len(waiting) == 0
	return nil
}

// atRisk returns the messages that restoreLostJobs would bring back after a scan. Retention must keep them until then.
func (s *Service) atRisk(ctx context.Context, found *scan) (all []pops.Place, _ error) {
	if len(found.groups) == 0 {
		return nil, nil
	}
	hidden, err := s.hiddenLosses(ctx)
	if err != nil {
		return nil, err
	}
	src := s.source()
	defer src.Release()
	if all, err = found.LostCopies(ctx, src); err != nil {
		return nil, err
	}
	for _, lost := range slices.DeleteFunc(append(hidden, found.Lost...), found.IsRestored) {
		loss, err := pops.Trace(ctx, src, lost)
		if err != nil {
			return nil, err
		}
		all = append(all, loss.Jobs...)
		for k, back := range loss.Back {
			all = append(all, pops.Place{GroupQueueKey: k, Offset: back.Offset})
		}
	}
	return all, nil
}

// hiddenLosses returns the lost records that a scan does not meet.
func (s *Service) hiddenLosses(ctx context.Context) ([]pops.LostRecords, error) {
	src := s.source()
	defer src.Release()
	losses := pops.LostEdges(src, s.mayLackHeads())
	err := s.store.WithTimers(ctx, func(index *timerindex.Index) error {
		timers, err := pops.LostTimers(ctx, src, index)
		losses = append(losses, timers...)
		return err
	})
	return losses, err
}

// mayLackHeads reports whether a queue may begin late because of skipped damage, and not only because of retention.
func (s *Service) mayLackHeads() bool {
	start, _ := s.store.Reader().Bounds()
	return start == 0 || derive.MayHaveSkips(s.FS, start)
}

// restoreJobsOf restores the jobs of some lost records. It returns false if the loss must wait for a worker to be reported to.
func (s *Service) restoreJobsOf(ctx context.Context, t *groupTable, lost pops.LostRecords) (bool, error) {
	src := s.source()
	loss, err := pops.Trace(ctx, src, lost)
	first, end := src.Bounds(lost.Topic, lost.ID)
	src.Release()
	if err != nil {
		return false, err
	}
	// Beside a broken batch, a gap at either end needs its mark. Otherwise a later opening would take the jobs that have ended since for lost.
	needsMark := false
	if loss.Back != nil {
		needsMark = lost.From < end || lost.To <= ends.Of(s.store.Reader().Queue(lost.Topic, lost.ID), end)
	}
	outsideQueue := lost.From < first || lost.From >= end
	costsNoJob := len(loss.Jobs)+len(loss.Back) == 0 && !loss.Untraced
	if outsideQueue && costsNoJob && !needsMark {
		return true, nil // its records may have expired, or be on their way to the queue
	}
	if loss.Untraced {
		s.untraced = untracedError(lost)
		if !t.opening && s.opened.Load() == 0 {
			return false, nil
		}
	}
	for _, k := range slices.SortedFunc(maps.Keys(t.all()), compareKeys) {
		g := t.group(k)
		if err := g.exclusively(ctx, func() error { return g.restore(ctx, lost, loss) }); err != nil {
			return false, err
		}
	}
	_, logEnd := s.store.Reader().Bounds()
	m := lost.Mark(logEnd)
	g := t.group(slices.MinFunc(slices.Collect(maps.Keys(t.all())), compareKeys)) // any group can carry the mark
	return true, g.exclusively(ctx, func() error {
		e := g.newEdit()
		e.marks = append(e.marks, m)
		e.then(func() { t.restored = append(t.restored, m) })
		return e.commit(ctx)
	})
}

func compareKeys(a, b pops.Key) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Name, b.Name))
}

func untracedError(lost pops.LostRecords) error {
	return fmt.Errorf("RocketMQ may have noted open jobs in the lost record of topic %s at queue offset %d: %w; "+
		"set the group's offsets back to get them again", lost.Topic, lost.From, cmp.Or(lost.Err, mappedfile.ErrCorrupt))
}

// restore carries out the group's part of a loss. The caller has the group exclusively.
func (g *group) restore(ctx context.Context, lost pops.LostRecords, loss pops.Loss) error {
	if loss.Untraced && g.queue != nil {
		g.damage = g.untraced
		g.queue.wake()
	}
	places := slices.DeleteFunc(slices.Clone(loss.Jobs), func(p pops.Place) bool { return p.Key != g.Key })
	for len(places) > 0 {
		g.logger.Warn("a check point is lost, so jobs come again", "topic", g.Topic, "group", g.Name, "jobs", len(places), "err", lost.Err)
		e := g.newEdit()
		var err error
		for n := 0; len(places) > 0 && n < maxEditJobs && !e.full() && err == nil; n, places = n+1, places[1:] {
			err = e.bringBack(places[0])
		}
		if err := cmp.Or(e.commit(ctx), err); err != nil { // the jobs before a failure come back too
			return err
		}
	}
	for k, back := range loss.Back {
		if k.Key == g.Key {
			g.logger.Warn("a check point is lost, so the group's offset goes back",
				"topic", k.StoredTopic(), "group", g.Name, "queue", k.ID, "offset", back.Offset, "err", lost.Err)
			if err := g.rewind(ctx, g.groupQueue(k.QueueKey), back); err != nil {
				return err
			}
		}
	}
	return nil
}

// bringBack lets a message come again that the group counts as finished. It does nothing if the message is lost too.
func (e *edit) bringBack(p pops.Place) error {
	g := e.g
	gq := g.groupQueue(p.QueueKey)
	unread := gq.IsRead() && p.Offset >= gq.next && !gq.done[p.Offset]
	if unread || gq.jobs[p.Offset] != nil {
		return nil
	}
	var read Stored
	j := &job{gq: gq, offset: p.Offset, since: g.store.Now(), tries: 1}
	err := g.readJob(j, &read)
	if err == nil {
		err = e.addRetryCopy(j, &read, 0, j.attempt())
	}
	switch {
	case errors.Is(err, commitlog.ErrMessageIllegal) && gq.IsRead(): // there is no room for a copy
		e.setOffset(gq, pops.MarkReset, min(p.Offset, max(0, gq.saved)))
		e.then(func() {
			g.seek(gq, gq.saved)
			gq.clearDone()
			g.queue.wake()
		})
	case !reader.IsGone(err):
		return err
	}
	return nil
}

// rewind sets the group's offset in a queue back. Its open jobs stay as they are.
func (g *group) rewind(ctx context.Context, gq *groupQueue, back pops.Rewind) error {
	saved := g.storedOffset(gq)
	done, last := back.Marks(gq.QueueKey, saved, func(at int64) bool { return gq.jobs[at] != nil })
	for part := range slices.Chunk(done, maxEditJobs*pops.MarksPerRecord) {
		e := g.newEdit()
		e.marks = part
		if err := e.commit(ctx); err != nil {
			return err
		}
	}
	e := g.newEdit()
	e.marks = last
	e.then(func() { gq.pendingBefore = max(gq.pendingBefore, back.End) })
	if !back.Lowers(saved) {
		return e.commit(ctx)
	}
	e.addOffset(gq, back.Offset)
	e.then(func() {
		for _, m := range done {
			gq.done[m.Offset] = true
		}
		g.seek(gq, back.Offset)
		gq.minPop, gq.rewound = gq.maxPop+1, false
		g.markUnsaved()
		g.queue.wake()
	})
	return e.commit(ctx)
}

// isLostCopy reports whether an error in reading a record of a retry topic means that damage has taken it.
func (g *group) isLostCopy(gq *groupQueue, at int64, err error) bool {
	if gq.From == pops.FromTopic || !reader.IsGone(err) || errors.Is(err, errForeign) || errors.Is(err, errRemoved) {
		return false
	}
	first, _ := g.store.Visible(g.store.Reader().Queue(gq.topic, gq.ID))
	return at >= first || g.mayLackHeads()
}

// addLostJob adds a job for a retry copy that damage has taken.
func (g *group) addLostJob(gq *groupQueue, at int64) *job {
	j := g.add(gq, at)
	g.loseCopy(j)
	return j
}

// loseCopy records that a job has no record, so that it keeps no old segment.
func (g *group) loseCopy(j *job) {
	j.physical, j.since, j.condition = g.store.Reader().Dispatched(), g.store.Now(), lost
}

// replaceSkippedCopies replaces the unread copies that a repair has skipped. It cannot wait for a worker: at the ends of the queue
// they have no unit that one could meet, and retention does not keep their originals. The caller has the group exclusively.
func (g *group) replaceSkippedCopies(ctx context.Context) error {
	gq, src := g.groupQueue(pops.QueueKey{From: pops.FromRetry}), g.source()
	from, next := max(gq.next, src.Floor(gq.topic, gq.ID)), src.NextOffset(gq.topic, gq.ID)
	_, logEnd := g.store.Reader().Bounds()
	if from >= next || g.forgotten() {
		return nil
	}
	_ = g.store.WaitReadable(ctx) // Dispatched tells whether it has worked
	dispatched := g.store.Reader().Dispatched() >= logEnd
	first, end := src.Bounds(gq.topic, gq.ID)
	var err error
	if from < first && g.mayLackHeads() {
		err = g.replaceRun(ctx, gq, from, first)
	}
	for at := max(from, first); at < end && err == nil; at++ {
		gap := at
		for at < end && isSkipped(src, gq, at) {
			at++
		}
		err = g.replaceRun(ctx, gq, gap, at)
	}
	if err == nil && dispatched {
		err = g.replaceRun(ctx, gq, max(from, end), next)
	}
	return err
}

// isSkipped reports whether a queue has a filler at an offset.
func isSkipped(src source, gq *groupQueue, at int64) bool {
	_, err := src.Unit(gq.topic, gq.ID, at)
	return errors.Is(err, mappedfile.ErrOutOfRange)
}

// replaceRun replaces the lost copies between two queue offsets.
func (g *group) replaceRun(ctx context.Context, gq *groupQueue, from, to int64) error {
	if from >= to || gq.done[from] {
		return nil
	}
	e := g.newEdit()
	replaced, err := e.replaceCopy(&job{gq: gq, offset: from}, nil)
	for at := from; replaced && err == nil && at < min(to, from+maxEditJobs); at++ {
		if j := gq.jobs[at]; j != nil {
			e.finish(j)
		} else {
			e.leave(&job{gq: gq, offset: at})
		}
	}
	return cmp.Or(e.commit(ctx), err)
}

// replaceCopy adds new copies for the lost copy of a job, from the messages that it may have been made of. It reports whether
// there were any.
func (e *edit) replaceCopy(j *job, cause error) (bool, error) {
	g, before := e.g, len(e.marks)+e.bytes
	if !errors.Is(cause, mappedfile.ErrCorrupt) {
		cause = nil
	}
	src := g.source()
	originals, err := pops.Originals(g.term, src, pops.Place{Key: g.Key, QueueKey: j.gq.QueueKey, Offset: j.offset}, cause)
	src.Release()
	for _, p := range originals {
		if err == nil {
			err = e.bringBack(p)
		}
	}
	if len(e.marks)+e.bytes == before {
		return false, err
	}
	g.logger.Warn("a retry copy is lost, so it is made again", "topic", j.gq.topic, "group", g.Name, "offset", j.offset, "jobs", len(originals), "err", cause)
	return true, err
}

// validRestores returns the marks of the restored losses whose damage may still be in the log.
func (s *Service) validRestores(t *groupTable) []pops.Mark {
	start, _ := s.store.Reader().Bounds()
	return slices.DeleteFunc(slices.Clone(t.restored), func(m pops.Mark) bool { return m.Deadline < start })
}
