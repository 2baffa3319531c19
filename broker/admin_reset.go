package broker

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// resetRequest is the typed header of 222.
type resetRequest struct {
	topic, group string
	time         int64 // ms; -1: the end
	force        bool  // offsets may also move forward
}

// resetOffsets serves 222. It finds each queue's offset at the given time and sends the offsets to the group's
// clients (220).
func (b *Broker) resetOffsets(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	r := resetRequest{topic: f.Text("topic"), group: f.Text("group"), time: f.Int64("timestamp"), force: f.OptBool("isForce")}
	if err := f.Err(); err != nil {
		return nil, err
	}
	t, ok := b.topics.get(r.topic)
	if !ok {
		return req.Refuse(remoting.SystemError, "[reset-offset] reset offset failed, no topic in this broker. topic=%s", r.topic), nil
	}
	queues, offsets := make([]queueName, t.writeQueues), make([]int64, t.writeQueues)
	for id := range t.writeQueues {
		committed, ok := b.store.ConsumerOffset(r.topic, r.group, id)
		if !ok {
			return req.Refuse(remoting.SystemError, "THe consumer group <%s> not exist", r.group), nil
		}
		offset, err := b.offsetAt(ctx, queueName{r.topic, id}, r.time)
		if err != nil {
			return nil, err
		}
		if !r.force {
			offset = min(offset, committed)
		}
		queues[id], offsets[id] = queueName{r.topic, id}, offset
	}
	o := fastjson.OpenObject(nil)
	o.B = appendQueueTable(b, o.Key("offsetTable"), queues, offsets, appendInt)
	body := o.Close()
	conns := b.clients.conns(r.group)
	if len(conns) == 0 {
		return req.Refuse(remoting.ConsumerNotOnline, "Consumer not online, so can not reset offset, Group: %s Topic: %s Timestamp: %d", r.group, r.topic, r.time), nil
	}
	b.audit(c, req, "offsets reset", "group", r.group, "topic", r.topic, "time", r.time, "force", r.force)
	reset := remoting.NewRequest(remoting.ResetConsumerOffset, remoting.String("topic", r.topic), remoting.String("group", r.group),
		remoting.Int("timestamp", r.time), remoting.Bool("isForce", r.force))
	reset.Body = body
	for _, client := range conns {
		b.tasks.Go(func() { b.sendOneway(client, reset) })
	}
	return withBody(req, body)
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
	if !validGroup(to) {
		return req.Refuse(remoting.SystemError, "destGroup %q is not a valid group name", to), nil
	}
	cloned := 0
	for _, p := range b.store.ConsumerOffsets() {
		if _, known := b.topics.get(p.Topic); known && p.Group == from && (topic == "" || topic == p.Topic) {
			b.store.SetConsumerOffset(p.Topic, to, p.QueueID, p.Offset)
			cloned++
		}
	}
	b.audit(c, req, "offsets cloned", "from", from, "to", to, "topic", topic, "queues", cloned)
	return req.Reply(remoting.Success), nil
}
