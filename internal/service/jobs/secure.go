package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// fewOffsets is the most offsets of other groups that opening, closing or deleting a group saves along with its own.
//
// RocketMQ reads offsets only from their file, so a small store saves that at once. But each save writes all offsets, and n groups
// would cost n saves of n entries. So a larger store relies on its log, and leaves the file to the next tick.
const fewOffsets = 100

// isSaveCheap reports whether the store has few offsets besides a number of them that the caller has changed.
func (s *Service) isSaveCheap(own int) bool { return !s.store.Progress().HasMoreThan(own + fewOffsets) }

// markUnsaved asks for a save of the offsets, after a move or during the same turn as the move.
func (s *Service) markUnsaved() { s.moves++ }

func (s *Service) isUnsaved() bool { return s.moves > s.savedMoves.Load() }

// saveOffsets makes the published offsets durable. The caller holds the turn.
func (s *Service) saveOffsets() error { return s.offsetsSaver()() }

// offsetsSaver returns a function that does what saveOffsets would do now, and needs no turn. Concurrent ones share a save.
// The caller holds the turn.
func (s *Service) offsetsSaver() func() error {
	moves := s.moves
	return func() error {
		if s.savedMoves.Load() >= moves {
			return nil
		}
		err := s.store.SaveOffsets()
		if err == nil && s.savedMoves.Load() < moves { // a race can only lower it, which costs one more save
			s.savedMoves.Store(moves)
		}
		return err
	}
}

// saveOffsetsForRocketMQ saves the offsets after the turn. The log has them already, so a failure is only logged.
func (s *Service) saveOffsetsForRocketMQ() {
	save := s.offsetsSaver()
	s.turn.afterwards(func() error {
		s.complain(save())
		return nil
	})
}

// offsetsOf returns the offsets of some groups in their topics and retry topics.
func (s *Service) offsetsOf(keys ...pops.Key) (all []batchlog.Offset) {
	for _, k := range keys {
		for _, topic := range queueTopics(k) {
			offsets := s.store.Progress().GroupOffsets(topic, k.Name)
			for _, id := range slices.Sorted(maps.Keys(offsets)) {
				if id >= 0 && offsets[id] >= 0 { // a batch cannot hold others
					all = append(all, batchlog.Offset{Topic: topic, Group: k.Name, QueueID: id, Offset: offsets[id]})
				}
			}
		}
	}
	return all
}

// logOffsets stores offsets in a batch, and does not wait for the disk. The caller holds the turn.
func (s *Service) logOffsets(ctx context.Context, offsets []batchlog.Offset) error {
	d := s.batches.NewDraft()
	defer d.Release()
	d.Offsets = append(d.Offsets, offsets...)
	if err := d.SplitOffsets(); err != nil {
		return err
	}
	d.Admit() // deletion waits for the turn
	s.markUnsaved()
	return s.store.Commit(ctx, d)
}

// secureOffsets makes the offsets of closed groups durable, once the caller has left the turn.
func (s *Service) secureOffsets(ctx context.Context, closed []*group) {
	var offsets []batchlog.Offset
	for _, g := range closed {
		if g.unlogged {
			offsets = append(offsets, s.offsetsOf(g.Key)...)
		}
	}
	if !s.isUnsaved() {
		s.turn.afterwards(func() error { return s.store.AwaitSync(ctx, service.AllChanges) })
		return
	}
	inLog := len(offsets) == 0
	if !inLog && !s.isSaveCheap(len(offsets)) {
		inLog = s.logOffsets(ctx, offsets) == nil
	}
	if inLog {
		s.turn.afterwards(s.store.SyncLog)
	} else { // on a full disk, the reserve has room for the file
		s.turn.afterwards(s.offsetsSaver())
	}
}

// subscribe makes a group known to a retention that keeps unconsumed messages, also after a kill or a change of leader.
// The caller holds the turn, and calls secure after it.
func (s *Service) subscribe(k pops.Key) (secure func() error) {
	if len(s.store.Progress().GroupOffsets(k.Topic, k.Name)) == 0 {
		s.store.Progress().SetOffset(k.Topic, k.Name, 0, 0)
	}
	offsets := s.offsetsOf(k)
	if !s.isSaveCheap(len(offsets)) {
		err := s.logOffsets(context.Background(), offsets)
		if err == nil {
			return s.store.SyncLog
		}
		if !s.leads() { // a follower's file does not count for the next leader
			return func() error { return err }
		}
	}
	return func() error { return errors.Join(s.store.SaveOffsets(), s.store.ShareOffsets()) } // either copy helps without the other
}
