package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/progress"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// resetRequest is the typed header of 222.
type resetRequest struct {
	topic, group string
	time         int64 // ms; -1: the end
	force        bool  // offsets may also move forward
	queue        int32 // -1: all queues
	offset       int64 // for one queue; -1: use the time
}

// resetOffsets serves 222. It finds each queue's offset at the given time and sends the offsets to the group's
// clients (220).
func (b *Broker) resetOffsets(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	r := resetRequest{topic: f.Text("topic"), group: f.Text("group"), time: f.Int64("timestamp"), force: f.OptBool("isForce")}
	r.queue, r.offset = f.OptInt32("queueId", -1), f.OptInt64("offset", -1)
	if err := f.Err(); err != nil {
		return nil, err
	}
	t, ok := b.topics.get(r.topic)
	if !ok {
		return req.Refuse(remoting.SystemError, "[reset-offset] reset offset failed, no topic in this broker. topic=%s", r.topic), nil
	}
	if r.queue >= max(t.readQueues, t.writeQueues) {
		return nil, fmt.Errorf("topic %s has no queue %d", r.topic, r.queue)
	}
	if r.queue >= 0 {
		return b.resetQueue(ctx, c, req, &r)
	}
	// Tools of 5.x always send queueId. They expect the broker to store the offsets, even for a new or offline group.
	_, known := b.groups.get(r.group)
	stores := known && req.Fields.Get("queueId") != ""
	queues, offsets := make([]queueName, t.writeQueues), make([]int64, t.writeQueues)
	for id := range t.writeQueues {
		committed, ok := b.store.ConsumerOffset(r.topic, r.group, id)
		if !ok && !stores {
			return req.Refuse(remoting.SystemError, "THe consumer group <%s> not exist", r.group), nil
		}
		offset, err := b.offsetAt(ctx, queueName{r.topic, id}, r.time)
		if err != nil {
			return nil, err
		}
		if ok && !r.force {
			offset = min(offset, committed)
		}
		queues[id], offsets[id] = queueName{r.topic, id}, offset
	}
	if stores {
		for i, q := range queues {
			progress.SetUnchecked(b.store, q.topic, r.group, q.id, offsets[i])
		}
	} else if len(b.clients.conns(r.group)) == 0 {
		return req.Refuse(remoting.ConsumerNotOnline, "Consumer not online, so can not reset offset, Group: %s Topic: %s Timestamp: %d", r.group, r.topic, r.time), nil
	}
	b.audit(c, req, "offsets reset", "group", r.group, "topic", r.topic, "time", r.time, "force", r.force)
	return b.pushReset(req, &r, queues, offsets)
}

// resetQueue resets one queue. It stores the offset itself, so the group need not be online.
func (b *Broker) resetQueue(ctx context.Context, c *remoting.Conn, req *remoting.Command, r *resetRequest) (*remoting.Command, error) {
	if _, ok := b.groups.get(r.group); !ok {
		return req.Refuse(remoting.SubscriptionGroupNotExist, "subscription group [%s] does not exist", r.group), nil
	}
	if err := b.checkGroup(r.group); err != nil && !systopic.StoreGroup(r.group) {
		return nil, err
	}
	q, offset := queueName{r.topic, r.queue}, r.offset
	first, end, err := b.bounds(ctx, q.topic, q.id)
	if offset >= 0 && b.isCompacted(q.topic) { // any round may raise the minimum
		offset = max(offset, first)
	}
	if err == nil && offset == -1 {
		offset, err = b.offsetAt(ctx, q, r.time)
	} else if err == nil && (offset < first || offset > end) {
		err = fmt.Errorf("offset %d is outside the queue: want %d to %d", offset, first, end)
	}
	if err != nil {
		return nil, err
	}
	progress.SetUnchecked(b.store, q.topic, r.group, q.id, offset)
	b.audit(c, req, "offset reset", "group", r.group, "topic", q.topic, "queue", q.id, "offset", offset)
	return b.pushReset(req, r, []queueName{q}, []int64{offset})
}

// pushReset sends new offsets to the group's clients (220), and returns them to the caller. C++ clients need a list
// instead of a table.
func (b *Broker) pushReset(req *remoting.Command, r *resetRequest, queues []queueName, offsets []int64) (*remoting.Command, error) {
	table := fmt.Appendf(nil, `{"offsetTable":%s}`, appendQueueTable(b, nil, queues, offsets, appendInt))
	items := make([][]byte, len(queues))
	for i, q := range queues {
		o := fastjson.OpenObject(nil)
		o.Text("brokerName", b.opts.Name)
		o.Int("offset", offsets[i])
		o.Int("queueId", int64(q.id))
		o.Text("topic", q.topic)
		items[i] = o.Close()
		if f := b.flows.ofGroup(q.topic, r.group); f != nil {
			f.setPullOffset(q.id, offsets[i])
		}
	}
	list := fmt.Appendf(nil, `{"offsetTable":[%s]}`, bytes.Join(items, []byte(",")))
	for _, m := range b.clients.members(r.group) {
		reset := remoting.NewRequest(remoting.ResetConsumerOffset, remoting.String("topic", r.topic), remoting.String("group", r.group),
			remoting.Int("timestamp", r.time), remoting.Bool("isForce", r.force))
		if reset.Body = table; m.language == remoting.CPP || req.Language == remoting.CPP {
			reset.Body = list
		}
		b.tasks.Go(func() { b.sendOneway(m.conn, reset) })
	}
	return withBody(req, table)
}

// offsetAt returns the offset of the first message stored at or after a time. The time -1 means the end.
func (b *Broker) offsetAt(ctx context.Context, q queueName, at int64) (int64, error) {
	if at == -1 {
		_, end, err := b.bounds(ctx, q.topic, q.id)
		return end, err
	}
	offset, err := b.store.OffsetAt(ctx, q.topic, q.id, at)
	if errors.Is(err, rocketstore.ErrNotFound) {
		return 0, nil
	}
	return offset, err
}

// cloneOffsets serves 314. It copies one group's offsets to another group.
func (b *Broker) cloneOffsets(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	from, to, topic := f.Text("srcGroup"), f.Text("destGroup"), req.Fields.Get("topic")
	if err := f.Err(); err != nil {
		return nil, err
	}
	if err := b.checkGroup(to); err != nil {
		return nil, err
	}
	cloned := 0
	for _, name := range b.store.ConsumedTopics(from) {
		if topic != "" && topic != name || b.topics.lacks(name) || hiddenFromClients(name) {
			continue
		}
		offsets := b.store.GroupOffsets(name, from)
		for _, id := range slices.Sorted(maps.Keys(offsets)) {
			progress.SetUnchecked(b.store, name, to, id, offsets[id])
			cloned++
		}
	}
	b.audit(c, req, "offsets cloned", "from", from, "to", to, "topic", topic, "queues", cloned)
	return req.Reply(remoting.Success), nil
}
