package broker

import (
	"context"
	"errors"
	"math"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/compactor"
	"github.com/rocketstore/rocketstore/internal/keeper"
	"github.com/rocketstore/rocketstore/internal/progress"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// queryConsumerOffset serves 14. Without a committed offset, it returns the start if the whole queue is in memory.
// Otherwise it returns "not found", and the client uses its configured start. For errors, see [Broker.serveOrDisconnect].
func (b *Broker) queryConsumerOffset(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	group, topic, id := f.Text("consumerGroup"), f.Text("topic"), f.Int32("queueId")
	// 4.9.7 does not know this field. Client 5.0.0 always sends false, and would skip a new group's earlier messages.
	strict := b.rules.ReportsAsV5 && strings.EqualFold(req.Fields.Get("setZeroIfNotFound"), "false")
	if err := f.Err(); err != nil {
		return nil, err
	}
	offset, ok := b.store.ConsumerOffset(topic, group, id)
	if !ok && !strict {
		var err error
		if offset, err = keeper.Of(b.store).Origin(topic, id); err != nil { // RocketMQ restarts a deleted topic at 0
			return nil, err
		}
		if ok, err = b.wholeQueueInMemory(ctx, topic, id, offset); err != nil {
			return nil, err
		}
	}
	if !ok {
		return req.Refuse(remoting.QueryNotFound, "Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first"), nil
	}
	return req.Reply(remoting.Success, remoting.Int("offset", offset)), nil
}

// wholeQueueInMemory reports whether a queue is empty, or starts at its origin with a message that counts as in memory.
func (b *Broker) wholeQueueInMemory(ctx context.Context, topic string, id int32, origin int64) (bool, error) {
	res, err := b.store.Get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: id, Offset: origin, Max: 1})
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
		_, end := b.store.Bounds()
		first, whole := res.Records[0].PhysicalOffset, res.Min == origin
		if b.isArchived(topic) { // as in RocketMQ, the commit log decides
			first, whole = compactor.Of(b.store).Original(topic, id, origin)
		}
		return whole && end-first <= b.opts.Memory/100*int64(b.live().MemoryRatio), nil
	}
	return false, nil
}

// updateConsumerOffset serves 15. It stores a group's offset in one queue.
func (b *Broker) updateConsumerOffset(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	group, topic, id, offset := f.Text("consumerGroup"), f.Text("topic"), f.Int32("queueId"), f.Int64("commitOffset")
	if err := f.Err(); err != nil {
		return nil, err
	}
	defer b.uses.enter(topic).RUnlock()
	t, ok := b.topics.get(topic)
	switch {
	case !ok: // unknown topics would fill the offsets file
		return req.Refuse(remoting.TopicNotExist, "topic[%s] not exist, apply first please!", topic), nil
	case id < 0, id >= max(t.readQueues, t.writeQueues), offset < 0:
		return req.Refuse(remoting.SystemError, "offset %d of queue %d, group %q: not one of the topic's queues", offset, id, group), nil
	}
	if err := b.checkGroup(group); err != nil {
		return nil, err
	}
	progress.SetUnchecked(b.store, topic, group, id, offset)
	if b.term != nil && !req.IsOneway() && b.term.AwaitOffsets() != nil {
		return req.Refuse(remoting.ServiceNotAvailable, "this broker has lost the lead: commit the offset again at the next leader"), nil
	}
	return req.Reply(remoting.Success), nil
}

// bounds returns a queue's first and end offsets, or zeros for a missing queue. It includes every completed put,
// except those that a full disk keeps out of the queues.
func (b *Broker) bounds(ctx context.Context, topic string, id int32) (first, end int64, err error) {
	res, err := b.store.Get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: id, Offset: math.MaxInt64})
	return res.Min, res.Max, unlessDiskFull(err)
}

// readQueueFields reads the fields that requests 29 to 32 share.
func readQueueFields(f *remoting.FieldReader) (topic string, id int32) {
	return f.Text("topic"), f.Int32("queueId")
}

// queueBound serves 30 and 31. It returns a queue's end or its first offset.
func (b *Broker) queueBound(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic, id := readQueueFields(f)
	if err := f.Err(); err != nil {
		return nil, err
	}
	offset, end, err := b.bounds(ctx, topic, id)
	if err != nil {
		return nil, err
	}
	if req.Code == remoting.GetMaxOffset {
		offset = end
	}
	return req.Reply(remoting.Success, remoting.Int("offset", offset)), nil
}

// searchOffset serves 29 as the version that the broker reports. 4.9.7 finds the message nearest to a time. 5.3.3 finds
// the first message stored at or after it, or the end; with the boundary UPPER, the last one stored at or before it.
func (b *Broker) searchOffset(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic, id := readQueueFields(f)
	at := f.Int64("timestamp")
	if err := f.Err(); err != nil {
		return nil, err
	}
	upper := b.rules.ReportsAsV5 && strings.EqualFold(req.Fields.Get("boundaryType"), "UPPER")
	if upper && at < math.MaxInt64 {
		at++
	}
	offset, err := b.store.OffsetAt(ctx, topic, id, at)
	if errors.Is(err, rocketstore.ErrNotFound) {
		return req.Reply(remoting.Success, remoting.Int("offset", 0)), nil
	}
	if err != nil {
		return nil, err
	}
	first, end, err := b.bounds(ctx, topic, id)
	if err != nil {
		return nil, err
	}
	if offset > first && (upper || !b.rules.ReportsAsV5 && b.previousIsNearer(ctx, queueName{topic, id}, offset, end, at)) {
		offset--
	}
	return req.Reply(remoting.Success, remoting.Int("offset", offset)), nil
}

// previousIsNearer reports whether the message before offset is readable and at least as near to a time as the message
// at offset.
func (b *Broker) previousIsNearer(ctx context.Context, q queueName, offset, end, at int64) bool {
	before := b.storeTime(ctx, q, offset-1)
	if before == 0 || before >= at { // a read at a filler returns a later message
		return false
	}
	return offset >= end || at-before <= b.storeTime(ctx, q, offset)-at
}

// earliestStoreTime serves 32. It returns the store time of a queue's oldest message.
func (b *Broker) earliestStoreTime(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic, id := readQueueFields(f)
	if err := f.Err(); err != nil {
		return nil, err
	}
	first, _, err := b.bounds(ctx, topic, id)
	if err != nil {
		return nil, err
	}
	res, err := b.store.Get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: id, Offset: first, Max: 1})
	if err != nil {
		return nil, err
	}
	defer res.Release()
	at := int64(-1)
	if len(res.Records) > 0 {
		at = res.Records[0].StoreTimestamp
	}
	return req.Reply(remoting.Success, remoting.Int("timestamp", at)), nil
}

// storeTime returns a message's store time in Unix milliseconds, or 0 if the message cannot be read.
func (b *Broker) storeTime(ctx context.Context, q queueName, offset int64) int64 {
	if offset < 0 {
		return 0
	}
	res, err := b.store.Get(ctx, rocketstore.GetRequest{Topic: q.topic, QueueID: q.id, Offset: offset, Max: 1})
	defer res.Release()
	if err != nil || len(res.Records) == 0 {
		return 0
	}
	return res.Records[0].StoreTimestamp
}
