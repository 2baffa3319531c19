package core

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Offsets are the operations on the progress of consumer groups.
type Offsets struct{ *state }

// Committed returns where a group goes on in a queue. Without a committed offset, it returns the start if the whole queue is in
// memory, unless strict is set. Otherwise ok is false, and the client uses its configured start.
func (c *Offsets) Committed(ctx context.Context, who *Caller, group string, q names.Queue, strict bool) (offset int64, ok bool, err error) {
	if err := c.admit(ctx, who, readerOf(q.Topic).in(group).as(access.Sub|access.Get)); err != nil {
		return 0, false, err
	}
	if offset, ok = c.store.ConsumerOffset(q.Topic, group, q.ID); ok || strict {
		return offset, ok, nil
	}
	if offset, err = c.parts().Removals().Origin(q.Topic, q.ID); err != nil { // RocketMQ restarts a deleted topic at 0
		return 0, false, err
	}
	ok, err = c.wholeQueueInMemory(ctx, q.Topic, q.ID, offset)
	return offset, ok, err
}

// wholeQueueInMemory reports whether a queue is empty, or starts at its origin with a message that counts as in memory.
func (c *Offsets) wholeQueueInMemory(ctx context.Context, topic string, id int32, origin int64) (bool, error) {
	res, err := c.get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: id, Offset: origin, Max: 1})
	if errors.Is(err, rocketstore.ErrCorrupt) {
		return false, nil
	}
	if errors.Is(err, rocketstore.ErrDiskFull) { // the queue is empty so far
		return true, nil
	}
	if err != nil {
		return false, err
	}
	defer res.Release()
	switch res.Status {
	case rocketstore.NoMatchedLogicQueue, rocketstore.NoMessageInQueue, rocketstore.OffsetOverflowOne:
		return true, nil
	case rocketstore.Found:
		_, end := c.store.Bounds()
		first, whole := res.Records[0].PhysicalOffset, res.Min == origin
		if c.isArchived(topic) { // as in RocketMQ, the commit log decides
			first, whole = c.parts().Compactor().Original(topic, id, origin)
		}
		return whole && end-first <= c.settings().Memory/100*int64(c.settings().MemoryRatio), nil
	}
	return false, nil
}

// CommitRequest is a group's new offset in one queue.
type CommitRequest struct {
	Group string
	names.Queue
	Offset      int64
	Unconfirmed bool // the client waits for no answer, so a leader need not wait for a majority
}

// Commit stores a group's offset.
func (c *Offsets) Commit(ctx context.Context, who *Caller, r CommitRequest) error {
	group, topic, id, offset := r.Group, r.Topic, r.ID, r.Offset
	if err := c.admit(ctx, who, readerOf(topic).in(group).as(access.Sub|access.Update)); err != nil {
		return err
	}
	defer c.uses.enter(topic).RUnlock()
	t, ok := c.topics.Get(topic)
	switch {
	case !ok: // unknown topics would fill the offsets file
		return refusal.NoTopic.Errorf("topic[%s] not exist, apply first please!", topic)
	case id < 0, id >= max(t.ReadQueues, t.WriteQueues), offset < 0:
		return refusal.Invalid.Errorf("offset %d of queue %d, group %q: not one of the topic's queues", offset, id, group)
	}
	if err := c.checkGroup(group); err != nil {
		return err
	}
	if c.groups.Lacks(group) {
		if err := c.groups.CountUnlisted(who.Owner(), group, len(c.parts().ConsumedTopics(group)) > 0); err != nil {
			return err
		}
	}
	if err := c.commit(context.WithoutCancel(ctx), who, group, r.Queue, offset); err != nil {
		return err
	}
	if c.term != nil && !r.Unconfirmed && c.term.AwaitOffsets() != nil {
		return refusal.Unavailable.Errorf("this broker has lost the lead: commit the offset again at the next leader")
	}
	return nil
}

// commit stores the offset of a pull consumer. As in RocketMQ 5, a position from before a reset or a restore is dropped without an error.
func (c *state) commit(ctx context.Context, who *Caller, group string, q names.Queue, offset int64) error {
	offset, err := c.checkMove(ctx, who, group, q, offset)
	if err != nil {
		return err
	}
	stored, err := c.owner.Commit(ctx, queueKeyOf(group, q), offset, func() groups.Client { return c.clientOf(who.session, group) })
	if !stored && err == nil {
		c.log.Debug("commit dropped, because the group was reset or the store restored", "group", group, "topic", q.Topic, "queue", q.ID, "offset", offset)
	}
	return err
}

// clientOf describes the client of a group on a connection.
func (c *state) clientOf(s clients.Session, group string) groups.Client {
	id, broadcasts, member := c.clients.ConsumerID(group, s)
	if !member && s != nil {
		id = s.RemoteAddr()
	}
	return groups.Client{ID: id, Member: member, Broadcasts: broadcasts}
}

// secureOffsets makes the offsets outlast a crash or a change of leader, unless the disk is full.
func (c *state) secureOffsets() error {
	if c.term != nil {
		return c.term.AwaitOffsets()
	}
	return meta.UnlessDiskFull(c.store.SaveConsumerOffsets())
}

// Clone copies one group's offsets to another group: in one topic, or in all if the topic is empty.
func (c *Offsets) Clone(ctx context.Context, who *Caller, from, to, topic string) error {
	moved, r := []string{topic}, c.managerOfProgress(topic, to)
	if topic == "" {
		moved, r = c.parts().ConsumedTopics(from), c.managerOf(access.Group, access.Update, to)
	}
	if err := c.admit(ctx, who, r); err != nil {
		return err
	}
	if err := c.spareTopics(ctx, who, access.Update, moved...); err != nil {
		return err
	}
	if err := c.checkGroup(to); err != nil {
		return err
	}
	cloned := 0
	for _, name := range moved {
		if !c.topics.Serves(name) {
			continue
		}
		offsets := c.parts().GroupOffsets(name, from)
		for _, id := range slices.Sorted(maps.Keys(offsets)) {
			c.parts().SetOffset(name, to, id, offsets[id])
			cloned++
		}
	}
	c.audit(who, "offsets cloned", "from", from, "to", to, "topic", topic, "queues", cloned)
	return nil
}

// Lowest returns, for each queue, the lowest valid offset of any group that is not ignored. It is MaxInt64 where the group
// to compare is further behind.
func (c *Offsets) Lowest(ctx context.Context, who *Caller, topic, compare string, ignored []string) (map[int32]int64, error) {
	if err := c.admit(ctx, who, c.observerOf(Subject{Topics: []string{topic}, Groups: append([]string{compare}, ignored...)})); err != nil {
		return nil, err
	}
	lowest := map[int32]int64{}
	for _, group := range c.store.ConsumerGroups(topic) {
		if slices.Contains(ignored, group) {
			continue
		}
		for id, offset := range c.parts().GroupOffsets(topic, group) {
			first, _, err := c.bounds(ctx, topic, id)
			if err != nil {
				return nil, err
			}
			valid := offset >= first || c.isCompacted(topic)
			if !valid {
				continue
			}
			if low, ok := lowest[id]; !ok || offset < low {
				lowest[id] = offset
			}
		}
	}
	for id, low := range lowest {
		if offset, ok := c.store.ConsumerOffset(topic, compare, id); ok && offset < low {
			lowest[id] = math.MaxInt64
		}
	}
	return lowest, nil
}
