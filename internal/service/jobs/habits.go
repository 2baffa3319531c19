package jobs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// In a large table, new habits wait for a save that many groups share. Meanwhile the last pops.MarkHabits of each group says what the
// table lacks, and Service.habits mirrors those marks. An empty mark follows the save, or an old one could undo a later change.

// secureHabits makes the new habits of an opening group survive a kill. Jobs must go on without that, as on a full disk, so a failure
// is logged, and the ticks try again. The caller holds the turn.
func (s *Service) secureHabits(ctx context.Context, q *Queue, g *Group) {
	saveNow := s.Tables.Remember(q.wish(), q.Order())
	var err error
	if _, logged := s.habits[q.key]; logged || s.Tables.MayWait() {
		err = s.logHabits(ctx, q.key)
		s.Complain(err)
	}
	g.mu.Lock()
	g.lacksHabits = err != nil || saveNow
	g.mu.Unlock()
	if saveNow {
		s.afterwardsLogged(s.Tables.SaveHabits)
	}
}

// logHabits tells the log which habits of a group the table lacks, unless it knows. The caller holds the turn.
func (s *Service) logHabits(ctx context.Context, k pops.Key) error {
	m := s.Tables.NewHabits(k)
	if m == cmp.Or(s.habits[k], pops.NoHabits) {
		return nil
	}
	if err := s.writeHabits(ctx, k, m); err != nil {
		return err
	}
	s.habits[k] = m
	if m == pops.NoHabits {
		delete(s.habits, k)
	}
	return nil
}

// writeHabits needs no group table, and does not wait for the disk.
func (s *Service) writeHabits(ctx context.Context, k pops.Key, m pops.Mark) error {
	d := s.batches.NewDraft()
	defer d.Release()
	if err := d.Add(&message.Message{Topic: names.JobsTopic, Body: pops.AppendMarks(nil, k, []pops.Mark{m})}); err != nil {
		return err
	}
	d.MayUse(reserve.Completing)
	d.Admit() // deletion waits for the turn
	if err := s.Store.Commit(ctx, d); err != nil {
		return err
	}
	return s.Store.Reader().Unstage(d.End() - 1)
}

// enterGroups saves all that waits for the tables. The caller holds the turn.
func (s *Service) enterGroups(ctx context.Context) error {
	err := s.Tables.EnterGroups()
	if !s.mayWrite() {
		return err
	}
	return errors.Join(err, s.endHabits(ctx))
}

// endHabits ends the marks of the habits that are saved or forgotten. The caller holds the turn.
func (s *Service) endHabits(ctx context.Context) error {
	for _, k := range slices.SortedFunc(maps.Keys(s.habits), pops.Key.Compare) {
		if err := s.logHabits(ctx, k); err != nil {
			return err
		}
	}
	return nil
}

// Review takes in the habits that only the log has. Retention needs them before any group is read.
func (s *Service) Review(ctx context.Context, _ int64) error {
	err := s.readHabits(ctx)
	if errors.Is(err, reader.ErrNotMended) { // a member must open before it can fetch a file; see updateHabits
		return nil
	}
	return err
}

func (s *Service) readHabits(ctx context.Context) error {
	src := s.Source()
	defer src.Release()
	found, err := pops.ReadHabits(ctx, src)
	s.habitsUnread.Store(err != nil)
	if err != nil {
		return err
	}
	for k := range s.habits {
		s.Tables.SetNewHabits(k, pops.NoHabits)
	}
	for k, m := range found {
		s.Tables.SetNewHabits(k, m)
	}
	s.habits = found
	return nil
}

// updateHabits follows the marks that the opening could not read, or that a copy has received since. The caller holds the turn.
func (s *Service) updateHabits(ctx context.Context) error {
	mayHaveReceived := s.IsCopy() && s.table.Load() == nil
	if !mayHaveReceived && !s.habitsUnread.Load() {
		return nil
	}
	return s.readHabits(ctx)
}

// DropOrder stores that a group is unordered in a topic. The caller holds the turn.
func (s *Service) DropOrder(ctx context.Context, k pops.Key) error {
	if err := s.Tables.SaveHabits(); err != nil {
		return err
	}
	if err := s.logHabits(ctx, k); err != nil {
		return err
	}
	if err := s.Store.SyncLog(); err != nil { // after a power cut, no mark may bring the order back
		return err
	}
	return s.Tables.DropOrder(ctx, k)
}
