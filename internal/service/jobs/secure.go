package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"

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

// logOffsets makes offsets durable with a batch. The caller holds the turn.
func (s *Service) logOffsets(ctx context.Context, offsets []batchlog.Offset) error {
	d := s.batches.NewDraft()
	defer d.Release()
	d.Offsets = append(d.Offsets, offsets...)
	if err := d.SplitOffsets(); err != nil {
		return err
	}
	d.Admit() // deletion waits for the turn
	s.unsaved = true
	if err := s.store.Commit(ctx, d); err != nil {
		return err
	}
	return s.store.SyncLog()
}

// secureOffsets makes the offsets of closed groups durable. The caller holds the turn.
func (s *Service) secureOffsets(ctx context.Context, closed []*group) error {
	if !s.unsaved {
		return nil
	}
	unlogged := slices.DeleteFunc(slices.Clone(closed), func(g *group) bool { return !g.unlogged })
	if len(unlogged) == 0 {
		return s.store.SyncLog()
	}
	var offsets []batchlog.Offset
	for _, g := range unlogged {
		offsets = append(offsets, s.offsetsOf(g.Key)...)
	}
	if !s.isSaveCheap(len(offsets)) {
		err := s.logOffsets(ctx, offsets)
		if err == nil {
			return nil
		}
	}
	return s.saveOffsets() // on a full disk, the reserve has room for the file
}

// subscribe makes a group known to a retention that keeps unconsumed messages, also after a kill or a change of leader.
// The caller holds the turn.
func (s *Service) subscribe(k pops.Key) error {
	if !s.store.KeepsUnconsumed() {
		return nil
	}
	if len(s.store.Progress().GroupOffsets(k.Topic, k.Name)) == 0 {
		s.store.Progress().SetOffset(k.Topic, k.Name, 0, 0)
	}
	offsets := s.offsetsOf(k)
	if !s.isSaveCheap(len(offsets)) {
		err := s.logOffsets(context.Background(), offsets)
		if err == nil || !s.leads() { // a follower's file does not count for the next leader
			return err
		}
	}
	return errors.Join(s.store.SaveOffsets(), s.store.ShareOffsets()) // either copy helps without the other
}
