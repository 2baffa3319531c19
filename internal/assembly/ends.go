package assembly

import (
	"cmp"
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service/halftx"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/state/postponed"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/recovery"
)

// This file connects an open store to package ends, which explains where a queue continues.

// writeFillers makes each queue end as RocketMQ needs it: without the fillers that nothing refers to, but with fillers for the
// lost messages that a group has read.
func (s *Store) writeFillers(lost []recovery.Lost) error {
	defer s.log.Hold(func() { // readers see each gap, also after an error
		for q := range s.queues.All() {
			ends.Set(q, q.NextOffset())
		}
	})
	lostTo := make(derive.NextOffsets)
	for _, l := range lost {
		lostTo.Raise(l.Topic, l.QueueID, l.To+1)
	}
	tailOf := func(q *consumequeue.Queue) (ends.Tail, error) {
		_, end := q.Bounds()
		return s.deriver.TailOf(q, end, max(end, min(q.NextOffset(), lostTo[q.Topic()][q.ID()])))
	}
	return s.ends.WriteFillers(s.queues, s.deriver.Shape(), tailOf, s.saveEnds)
}

// recordGaps enters the queues that end with a gap into the table. The queues must have all their units.
func (s *Store) recordGaps() error {
	var gap bool
	var err error
	s.log.Hold(func() { gap, err = s.ends.Record(s.queues) })
	if _, written := s.log.Bounds(); gap && written < s.log.SegmentSize() {
		s.writer.LeaveFirst.Store(true)
	}
	return err
}

// finishEnds makes the files show where the queues continue after recovery. It is the step [postponed.Fillers].
func (s *Store) finishEnds() error {
	writeErr := s.saveState(func() error { return s.writeFillers(s.report.Lost) })
	recordErr := s.recordGaps() // the queues need their bounds on a full disk too
	if err := cmp.Or(recordErr, writeErr); err != nil {
		return err
	}
	s.postponed.Done(postponed.Fillers)
	return nil
}

// saveEnds saves the table, if it has changed.
func (s *Store) saveEnds() error {
	err := s.saveState(func() error { return s.ends.Save(s.fsys) })
	if err == nil {
		s.postponed.Done(postponed.Ends)
	}
	return err
}

// groupPastEnd is a group whose offset was past the end of its queue.
type groupPastEnd struct {
	read    progress.Offset
	end     int64 // where the queue would have continued
	next    int64 // where it continues now
	lowered bool  // the group's offset is next now
}

// warning says what was found, and what was done about it.
func (g groupPastEnd) warning(file string) recovery.Warning {
	outcome := fmt.Sprintf("unless this is a follower that catches up, the group goes back to %d before the next message is stored", g.next)
	switch {
	case g.lowered:
		outcome = fmt.Sprintf("no lost messages explain that, so the group continues at %d", g.next)
	case g.read.Offset <= g.next:
		outcome = fmt.Sprintf("the messages between are lost, so the queue continues at %d", g.next)
	}
	text := fmt.Sprintf("group %s has read %s/%d up to %d, but the queue ends at %d; %s",
		g.read.Group, g.read.Topic, g.read.QueueID, g.read.Offset, g.end, outcome)
	return recovery.Warning{Kind: kinds.OffsetPastEnd, File: file, From: g.end, To: g.read.Offset, Text: text}
}

// raiseForGroups makes the queues continue after the lost messages that groups have read, in memory.
// It returns all groups that were past the end.
func (s *Store) raiseForGroups() (found []*groupPastEnd) {
	losses := s.losses
	losses.Copy = s.isFollower()
	evidence := ends.NewEvidence(s.ends, losses)
	endOf := func(p progress.Offset) int64 { return s.NextOffset(names.Queue{Topic: p.Topic, ID: p.QueueID}) }
	for _, p := range s.ConsumerOffsets() {
		if end := endOf(p); p.Offset > end && ends.Governs(p.Topic) {
			evidence.AddRead(p.Topic, p.QueueID, p.Offset)
			found = append(found, &groupPastEnd{read: p, end: end})
		}
	}
	s.log.Hold(func() { evidence.Raise(s.queues) })
	for _, g := range found {
		g.next = endOf(g.read)
	}
	return found
}

// lowerGroups moves the groups that are still ahead back to the end of their queues. That is saved before the next put.
func (s *Store) lowerGroups(found []*groupPastEnd) {
	for _, g := range found {
		if g.read.Offset > g.next {
			g.lowered = true
			s.SetOffset(g.read.Topic, g.read.Group, g.read.QueueID, g.next)
			s.progress.SaveBeforePut()
		}
	}
}

// reviewGroups is the step [postponed.Groups]: it applies the rule before the first put of a store that opening had to spare.
func (s *Store) reviewGroups() error {
	if !s.isFollower() { // opening leaves this out if the replay is postponed
		s.delays.LowerProgress()
		if halves, ok := s.engine.(*halftx.Engine); ok {
			halves.LowerProgress()
		}
		s.progress.SaveBeforePut()
	}
	found := s.raiseForGroups()
	s.lowerGroups(found)
	for _, g := range found {
		w := g.warning(s.progress.OffsetsFile().File())
		s.opts.Logger.Warn(w.Kind, "file", w.File, "text", w.Text)
	}
	if err := s.recordGaps(); err != nil {
		return err
	}
	if err := s.saveEnds(); err != nil {
		return err
	}
	s.postponed.Done(postponed.Groups)
	return nil
}

// closeEnds does at a clean stop what is left of the work on the ends. A copy notes here how far its master's queues reach: the
// next opening may be its promotion, and cannot tell that the store was a copy.
func (s *Store) closeEnds() error {
	if s.postponed.Has(postponed.Fillers) {
		if err := s.finishEnds(); err != nil {
			return err
		}
	}
	if !s.isFollower() || !s.postponed.Has(postponed.Groups) {
		return nil
	}
	s.raiseForGroups()
	return s.recordGaps()
}

// saveExpiringEnds saves the ends of the store's own queues whose last records lie before a physical offset. Later records and the
// saved progress refer to their offsets, so they must not begin again at 0 if their files are lost.
func (s *Store) saveExpiringEnds(before int64) error {
	for topic := range s.queues.Topics() {
		if !names.OfStore(topic) {
			continue
		}
		for q := range s.queues.Queues(topic) {
			_, end := q.Bounds() // first, because dispatch may add a unit
			if last := q.MaxPhysical(); last >= 0 && last <= before {
				s.ends.Raise(topic, q.ID(), end)
			}
		}
	}
	return s.saveEnds()
}
