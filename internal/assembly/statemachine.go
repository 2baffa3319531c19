package assembly

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// State is what members must agree on besides the log and the tables.
type State struct {
	// Next holds the next queue offset by topic and queue id. Queue 0 of the topic "" numbers a state table's transactions.
	Next    map[string]map[int32]int64
	Offsets []progress.Offset
	Delays  []progress.Delay
}

// State returns the state with which a store founds a group. Nothing may change the store meanwhile.
func (s *Store) State() State {
	next := make(derive.NextOffsets)
	s.log.Hold(func() { // no topic is shelved meanwhile
		s.queues.VisitShelved(next.Raise)
		for q := range s.queues.All() {
			next.Raise(q.Topic(), q.ID(), ends.Assigned(q))
		}
	})
	if s.tx != nil {
		next[""] = map[int32]int64{0: s.tx.States.Next()}
	}
	return State{Next: next, Offsets: s.ConsumerOffsets(), Delays: s.progress.Delays()}
}

// DelayLevels returns the delays that new messages get, in the form of [Options].DelayLevels.
func (s *Store) DelayLevels() string { return s.deriver.Levels.String() }

// Restore replaces the store's state. The log must hold all records that the state covers.
func (s *Store) Restore(ctx context.Context, state State) error {
	if err := ctx.Err(); err != nil { // a later step would fail, and leave a part of the state
		return err
	}
	if err := s.WaitReadable(ctx); err != nil {
		return err
	}
	s.SetOffsets(state.Offsets)
	for _, d := range s.progress.Delays() {
		s.SetDelay(progress.Delay{Level: d.Level})
	}
	for _, d := range state.Delays {
		s.SetDelay(d)
	}
	short := s.reader.RepairBounds(state.Next, s.hasSavedEnd)
	if err := s.resumeQueues(ctx, state.Next); err != nil {
		return err
	}
	s.writer.HoldOffsets(func() {
		for q := range s.queues.All() {
			ends.Set(q, state.Next[q.Topic()][q.ID()])
			if slices.Contains(short, q) {
				q.Reserve(0) // readers must wait for the missing units
			}
		}
	})
	s.retention.ForgetTopics()
	if err := s.services.each(service.Service.Restore); err != nil {
		return err
	}
	return s.removals.RenewFloors()
}

// hasSavedEnd reports whether a queue without messages is known to continue at an offset.
func (s *Store) hasSavedEnd(q *consumequeue.Queue, next int64) bool {
	first, end := q.Bounds()
	return first == end && s.ends.Next(q.Topic(), q.ID()) == next
}

// resumeQueues makes the queues whose records are all deleted continue at the given offsets. It saves each
// offset that the queue's files do not show.
func (s *Store) resumeQueues(ctx context.Context, next map[string]map[int32]int64) error {
	s.retention.Lock()
	defer s.retention.Unlock()
	return s.dispatch.RunTask(ctx, func() error {
		for topic, queues := range next {
			for id, at := range queues {
				if topic == "" || at == 0 {
					continue
				}
				q, err := s.encoder.Queue(topic, id)
				if err == nil && len(q.Segments()) == 0 {
					err = q.Resume(at)
				}
				if err != nil {
					return err
				}
				_, end := q.Bounds()
				filesShowEnd := at <= end && len(q.Segments()) > 0
				if !filesShowEnd {
					s.ends.Lower(topic, id, at)
					s.ends.Raise(topic, id, at)
				}
			}
		}
		return s.saveEnds()
	})
}

// SetOffsets replaces the offsets of all consumer groups.
func (s *Store) SetOffsets(all []progress.Offset) { s.progress.Replace(all) }

// SetDelay sets the progress of a delay level.
func (s *Store) SetDelay(d progress.Delay) {
	s.progress.SetDelay(d)
	s.progress.MarkUnsaved()
}

// ExpireAgreed deletes the segments before a physical offset that the group has agreed on, and the files that depend on them.
func (s *Store) ExpireAgreed(ctx context.Context, before int64) error {
	if err := ctx.Err(); err != nil { // a later step would fail, and leave the files of queues behind
		return err
	}
	if err := s.removals.Restore(); err != nil { // the last chance for a damaged record of the catalog
		return err
	}
	start, sum := s.agreed() // together, because a later list may be the one that covers start
	return s.retention.ExpireAgreed(ctx, max(before, start), sum)
}

// Positions returns the physical offsets up to which the log is synced and dispatched. It never waits for the disk.
func (s *Store) Positions() (synced, dispatched int64) {
	return s.log.Flushed(), s.dispatch.Offset.Load()
}

// MeasureDisk measures the disk of the log, whatever Retention.Usage says.
func (s *Store) MeasureDisk() (mappedfile.Usage, error) {
	return mappedfile.FolderUsage(s.fsys, derive.CommitLogDir)
}
