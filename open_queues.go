package rocketstore

import (
	"errors"
	"path"
	"syscall"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

// raiseEnds makes the queues continue after all offsets that were given out, in memory. It reports whether one has moved.
// Archives and the offsets of batches count once the services exist.
func (s *opener) raiseEnds() bool {
	known := ends.New(s.ends)
	known.AddLogStart(max(s.report.LogStart, s.lostLog))
	for _, p := range s.progress.List() {
		known.AddRead(p.Topic, p.QueueID, p.Offset)
	}
	if s.compactor != nil {
		for q, end := range s.compactor.Ends() {
			known.AddGiven(q.Topic(), q.ID(), end)
		}
		for q, end := range s.tiered.Ends() {
			known.AddGiven(q.Topic(), q.ID(), end)
		}
	}
	moved := known.Raise(s.queues, s.mayHaveLost)
	for _, q := range moved {
		s.ends.Raise(q.Topic(), q.ID(), q.NextOffset())
		if _, end := q.Bounds(); s.shape.positions == nil && !s.report.Unclean && known.Given(q.Topic(), q.ID()) <= end {
			s.inherited[q] = true
		}
	}
	return len(moved) > 0
}

// trackLosses records whether recovery has found a reason why a queue may be lost with its folder.
func (s *opener) trackLosses() {
	_, end := s.log.Bounds()
	troubled := s.report.Unclean || len(s.report.Warnings) > 0
	s.mayHaveLost = end > 0 && troubled
	if s.opts.Recovery.StartAnew {
		s.mayHaveLost = true
	}
	if h := s.shape.positions; h != nil && end == 0 { // the store only looks new
		s.lostLog = max(h.LogEnd, h.Dispatched)
	}
}

// restartDeleted moves the groups of a topic that RocketMQ has deleted to offset 0; 4.9 keeps their offsets. The queues then
// begin again at 0, which is how a copy of the log tells the new messages from the deleted ones.
func (s *opener) restartDeleted() {
	reported := map[string]bool{}
	for _, w := range s.report.Warnings {
		if w.Kind == recovery.KindDeletedTopic {
			reported[w.File] = true
		}
	}
	var rules *derive.Deletions
	if s.shape.positions == nil { // the records may lie before the walk
		rules, _ = derive.LoadDeletions(s.fsys) // recovery has reported damage
	}
	if rules == nil && len(reported) == 0 {
		return
	}
	for _, p := range s.progress.List() {
		if _, end := bounds(s.queues.Lookup(p.Topic, p.QueueID)); p.Offset <= 0 || end > 0 || s.ends.Next(p.Topic, p.QueueID) > 0 {
			continue
		}
		if reported[path.Join(recovery.QueueDir, p.Topic)] || rules.Has(&commitlog.Record{Topic: []byte(p.Topic), QueueID: p.QueueID}) {
			s.progress.SetOffset(p.Topic, p.Group, p.QueueID, 0)
			s.progress.MarkUnsaved()
		}
	}
}

// adoptEnds gives the queues of a read-only store the ends that opening for writing would. A member gets its lost messages
// back from its group, so only the saved ends count there. Like resumeEnds, it runs before and after the services are created.
func (s *opener) adoptEnds() (err error) {
	if errors.Is(s.role.checkDir(s.fsys), ErrMember) {
		ends.New(s.ends).Raise(s.queues, false)
	} else {
		s.raiseEnds()
	}
	for q := range s.queues.All() {
		if len(q.Segments()) > 0 {
			continue
		}
		if _, end := q.Bounds(); end == 0 && q.NextOffset() > 0 {
			err = errors.Join(err, s.queues.InMemory(func() error { return q.Resume(q.NextOffset()) }))
		}
	}
	return err
}

// resumeEnds raises the ends of the queues and saves those that the files do not show. That happens before the first put,
// so that no crash can cause a queue offset to be used twice. Opening calls it before and after it creates the services.
func (s *opener) resumeEnds() error {
	first := s.compactor == nil
	moved := s.raiseEnds()
	if !moved && !first {
		return nil
	}
	for k, next := range s.ends.All() {
		q := s.queues.Lookup(k.Topic, k.ID)
		if q != nil && first && len(q.Segments()) == 0 {
			assigned := ends.Assigned(q)
			if err := q.Resume(next); err != nil {
				return err
			}
			ends.Set(q, assigned)
		}
	}
	s.endsPostponed = s.replayPostponed()
	if !s.endsPostponed {
		return s.writeEnds()
	}
	s.showGaps() // a queue that looks short may only wait for its units, so Close writes the other ends
	if err := s.saveEnds(); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return nil // a full disk must still open; the next sweep of retention tries again
}

// writeEnds makes the files show where the queues end. The queues must have all their units.
func (s *Store) writeEnds() error {
	if err := s.endQueues(s.report.Lost); err != nil {
		return err
	}
	return s.saveGaps()
}

// saveGaps saves the next offset of each queue that ends with a gap.
func (s *Store) saveGaps() error {
	for q := range s.queues.All() {
		next := q.NextOffset()
		if _, end := q.Bounds(); next <= end {
			continue
		}
		if len(q.Segments()) == 0 {
			if err := q.Resume(next); err != nil {
				return err
			}
		}
		if _, written := s.log.Bounds(); written < s.log.SegmentSize() {
			s.writer.LeaveFirst.Store(true)
		}
		s.ends.Raise(q.Topic(), q.ID(), next)
	}
	return s.saveEnds()
}

// showGaps lets readers see where each queue continues. Nobody may put meanwhile.
func (s *Store) showGaps() {
	s.log.Hold(func() {
		for q := range s.queues.All() {
			ends.Set(q, q.NextOffset())
		}
	})
}

// endQueues makes each queue end as RocketMQ needs it: without the fillers that nothing refers to, but with fillers
// for the lost messages that a group has read. It saves the next offset of a queue before it cuts the queue.
func (s *Store) endQueues(lost []recovery.Lost) error {
	defer s.showGaps()
	tails, cuts := make(map[*consumequeue.Queue]ends.Tail), false
	lostTo := make(derive.NextOffsets)
	for _, l := range lost {
		lostTo.Raise(l.Topic, l.QueueID, l.To+1)
	}
	for q := range s.queues.All() {
		if len(q.Segments()) == 0 {
			continue
		}
		_, end := q.Bounds()
		tail, err := s.deriver.TailOf(q, end, max(end, min(q.NextOffset(), lostTo[q.Topic()][q.ID()])))
		if err != nil {
			return err
		}
		empties := tail.Empties(q)
		if tail.From < max(end, tail.End) || empties {
			tails[q] = tail
		}
		shortens := tail.End < end
		losesAllUnits := empties && end > 0
		// A copy or a later opening may drop the fillers.
		onlyFillersShowEnd := tail.From < tail.End && !names.OfStore(q.Topic()) && s.ends.Next(q.Topic(), q.ID()) < tail.End
		if shortens || losesAllUnits || onlyFillersShowEnd {
			cuts = true
			s.ends.Raise(q.Topic(), q.ID(), q.NextOffset())
		}
	}
	if cuts {
		if err := s.saveEnds(); err != nil {
			return err
		}
	}
	if len(tails) == 0 {
		return nil
	}
	for q := range s.queues.All() {
		if tail, ok := tails[q]; ok {
			if err := tail.Write(q, s.deriver.Shape()); err != nil {
				return err
			}
		}
	}
	return s.queues.Sync(0)
}

// saveEnds saves where the queues continue whose files do not show that.
func (s *Store) saveEnds() error {
	return s.saveState(func() error { return s.ends.Save(s.fsys) })
}
