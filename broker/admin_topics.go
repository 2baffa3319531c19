package broker

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// maxQueues bounds the queues of a topic.
const maxQueues = 1 << 16

// isSystemTopic reports whether a topic is reserved. Administrators cannot create or delete reserved topics.
func (b *Broker) isSystemTopic(name string) bool {
	for _, t := range systemTopics(&b.opts, b.rules) {
		if t.Name == name {
			return true
		}
	}
	return name == b.opts.TraceTopicName || name != systopic.Trace && systopic.Is(name)
}

// createTopic serves 17. It creates or updates a topic.
func (b *Broker) createTopic(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	t := route.TopicConfig{
		Name: strings.Clone(f.Text("topic")), ReadQueueNums: f.Int32("readQueueNums"), WriteQueueNums: f.Int32("writeQueueNums"),
		Perm: f.Int32("perm"), SysFlag: f.OptInt32("topicSysFlag", 0), Order: f.OptBool("order"),
		FilterType: req.Fields.Get("topicFilterType"), Attributes: parseAttributeChanges(req.Fields.Get("attributes")),
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	return b.saveTopics(ctx, c, req, t)
}

// createTopicList serves 18.
func (b *Broker) createTopicList(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	list, err := route.ParseTopicConfigList(req.Body)
	if err != nil {
		return nil, err
	}
	return b.saveTopics(ctx, c, req, list...)
}

// saveTopics saves all topics, or none if one is invalid.
func (b *Broker) saveTopics(ctx context.Context, c *remoting.Conn, req *remoting.Command, list ...route.TopicConfig) (*remoting.Command, error) {
	for _, t := range list {
		switch read, write := t.ReadQueueNums, t.WriteQueueNums; {
		case !message.ValidTopic(t.Name) || len(t.Name) > maxTopicLength:
			return req.Refuse(b.invalidParameter(), "The specified topic %q is invalid: want 1 to %d letters, digits and %%, |, - or _", t.Name, maxTopicLength), nil
		case b.isSystemTopic(t.Name):
			return req.Refuse(b.invalidParameter(), "The topic[%s] is conflict with system topic.", t.Name), nil
		case min(read, write) < 0, max(read, write) > maxQueues, t.Perm&^(permRead|permWrite|permInherit) != 0:
			return req.Refuse(remoting.SystemError, "topic %s: %d read and %d write queues, perm %d: want 0 to %d queues and perm 0 to 7",
				t.Name, read, write, t.Perm, maxQueues), nil
		}
		if err := attributeChanges(t.Attributes).checkForTopic(); err != nil {
			return nil, err
		}
	}
	if err := b.putTopics(ctx, list); err != nil {
		return nil, err
	}
	for _, t := range list {
		b.audit(c, req, "topic saved", "topic", t.Name, "read", t.ReadQueueNums, "write", t.WriteQueueNums, "perm", t.Perm, "order", t.Order)
	}
	b.registrar.changed()
	return req.Reply(remoting.Success), nil
}

// topicConfig serves 351.
func (b *Broker) topicConfig(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	name := req.Fields.Get("topic")
	b.topics.mu.RLock()
	defer b.topics.mu.RUnlock()
	c, ok := b.topics.entries.Get(name)
	if !ok {
		return req.Refuse(remoting.TopicNotExist, "topic[%s] not exist", name), nil
	}
	t := wireTopic(name, c, c.Perm)
	return withBody(req, t.AppendJSON(nil))
}

// allTopics serves 21.
func (b *Broker) allTopics(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	all := b.topics.registration(permRead|permWrite, b.rules)
	body, err := all.Append(nil, route.RegistrationForm{Misspelt: req.Version < remoting.Version400})
	if err != nil {
		return nil, err
	}
	return withBody(req, body)
}

// systemTopicList serves 305. It also lists reserved topics that do not exist yet.
func (b *Broker) systemTopicList(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	list := []string{systopic.AutoCreate, systopic.Schedule, systopic.Half, systopic.Op, systopic.GiveUp, systopic.Trace}
	for _, t := range systemTopics(&b.opts, b.rules) {
		list = append(list, t.Name)
	}
	if b.rules.ListsInternalTopics {
		list = append(list, systopic.Checkpoint)
	}
	slices.Sort(list)
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("topicList"), slices.Compact(list), fastjson.AppendString)
	return withBody(req, o.Close())
}

// topicStats serves 202.
func (b *Broker) topicStats(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	name := f.Text("topic")
	if err := f.Err(); err != nil {
		return nil, err
	}
	t, ok := b.topics.get(name)
	if !ok {
		return req.Refuse(remoting.TopicNotExist, "topic[%s] not exist", name), nil
	}
	type state struct{ first, end, changed int64 }
	n := t.writeQueues
	if b.rules.ReportsAsV5 {
		n = max(n, t.readQueues)
	}
	queues, states := make([]queueName, n), make([]state, n)
	for id := range n {
		first, end, err := b.bounds(ctx, name, id)
		if err != nil {
			return nil, err
		}
		queues[id] = queueName{name, id}
		states[id] = state{first, end, b.storeTime(ctx, queueName{name, id}, end-1)}
	}
	o := fastjson.OpenObject(nil)
	o.B = appendQueueTable(b, o.Key("offsetTable"), queues, states, func(text []byte, s state) []byte {
		v := fastjson.OpenObject(text)
		v.Int("lastUpdateTimestamp", s.changed)
		v.Int("maxOffset", s.end)
		v.Int("minOffset", s.first)
		return v.Close()
	})
	if b.wantsV5Fields(req) {
		o.B = appendDouble(o.Key("topicPutTps"), b.flows.perSecond(name, ""))
	}
	return withBody(req, o.Close())
}

// maxListedUnits limits a response to 321.
const maxListedUnits = 10_000

// queueUnits serves 321. It lists the units of a queue from an offset on.
func (b *Broker) queueUnits(ctx context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	get := rocketstore.GetRequest{Topic: f.Text("topic"), QueueID: f.Int32("queueId"), Offset: f.Int64("index"), Max: 1}
	count := min(f.Int32("count"), maxListedUnits)
	if err := f.Err(); err != nil {
		return nil, err
	}
	first, end, err := b.bounds(ctx, get.Topic, get.QueueID)
	if err != nil {
		return nil, err
	}
	if get.Offset < first || get.Offset >= end {
		return nil, fmt.Errorf("queue %d of %s has no offset %d: it starts at %d and ends at %d", get.QueueID, get.Topic, get.Offset, first, end)
	}
	var tagsCode int64
	get.Filter = func(code int64) bool { // only the filter sees a unit's tags code
		tagsCode = code
		return true
	}
	var units [][]byte
	for ; count > 0 && get.Offset < end; count-- {
		res, err := b.store.Get(ctx, get)
		if err != nil {
			return nil, err
		}
		for _, r := range res.Records {
			units = append(units, fmt.Appendf(nil, `{"physicOffset":%d,"physicSize":%d,"tagsCode":%d}`, r.PhysicalOffset, r.Size, tagsCode))
		}
		get.Offset = res.Next
		res.Release()
	}
	o := fastjson.OpenObject(nil)
	o.Int("maxQueueIndex", end)
	o.Int("minQueueIndex", first)
	o.B = fmt.Appendf(o.Key("queueData"), "[%s]", bytes.Join(units, []byte(",")))
	if s, _, _ := b.clients.subscription(req.Fields.Get("consumerGroup"), get.Topic); s != nil {
		o.B = appendSubscription(o.Key("subscriptionData"), get.Topic, s)
	}
	return withBody(req, o.Close())
}
