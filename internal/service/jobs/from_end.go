package jobs

import (
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// startAtEnd gives a new group its offsets. Even a topic without queues gets one, so that the group is new only once.
// They are durable once the caller has left the turn.
func (s *Service) startAtEnd(ctx context.Context, k pops.Key) error {
	err := s.jointly(ctx, []pops.Key{k}, reserve.Completing, func(j *joint) error {
		if g := j.groups[0]; g.queue == nil && !g.unclean && s.store.Progress().GroupOffsets(k.Topic, k.Name) == nil {
			for _, id := range slices.Compact(append([]int32{0}, j.view.QueueIDs(k.Topic)...)) {
				key := k.Queue(pops.FromTopic, id)
				at, err := s.startOf(key)
				if err != nil {
					return err
				}
				j.edit(k).restart(g.groupQueue(key.QueueKey), at)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	if s.isSaveCheap(len(s.offsetsOf(k))) {
		s.turn.afterwards(s.offsetsSaver()) // after a kill, RocketMQ would start at a later end
	} else {
		s.turn.afterwards(s.store.SyncLog)
	}
	return nil
}

// startOf returns where a new group begins that asks for the end of a queue.
func (s *Service) startOf(key pops.GroupQueueKey) (int64, error) {
	end := s.store.NextOffset(key.Topic, key.ID)
	if s.Start == nil {
		return end, nil
	}
	return s.Start(key, end)
}
