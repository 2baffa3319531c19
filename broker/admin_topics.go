package broker

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/config"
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
func (b *Broker) createTopic(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	t := config.NewTopic(strings.Clone(f.Text("topic")))
	t.ReadQueues, t.WriteQueues, t.Perm = f.Int32("readQueueNums"), f.Int32("writeQueueNums"), f.Int32("perm")
	t.SysFlag, t.Order = f.OptInt32("topicSysFlag", 0), f.OptBool("order")
	if kind := req.Fields.Get("topicFilterType"); kind == "MULTI_TAG" {
		t.FilterType = kind
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	switch {
	case !message.ValidTopic(t.Name) || len(t.Name) > maxTopicLength:
		return req.Refuse(remoting.SystemError, "The specified topic %q is invalid: want 1 to %d letters, digits and %%, |, - or _", t.Name, maxTopicLength), nil
	case b.isSystemTopic(t.Name):
		return req.Refuse(remoting.SystemError, "The topic[%s] is conflict with system topic.", t.Name), nil
	case t.ReadQueues < 0, t.WriteQueues < 0, t.ReadQueues > maxQueues, t.WriteQueues > maxQueues, t.Perm&^(permRead|permWrite|permInherit) != 0:
		return req.Refuse(remoting.SystemError, "topic %s: %d read and %d write queues, perm %d: want 0 to %d queues and perm 0 to 7",
			t.Name, t.ReadQueues, t.WriteQueues, t.Perm, maxQueues), nil
	}
	if err := b.topics.put(t); err != nil {
		return nil, err
	}
	b.audit(c, req, "topic saved", "topic", t.Name, "read", t.ReadQueues, "write", t.WriteQueues, "perm", t.Perm, "order", t.Order)
	b.registrar.changed()
	return req.Reply(remoting.Success), nil
}

// deleteTopic serves 215. The messages stay until they expire, and a new topic of the same name continues after them.
func (b *Broker) deleteTopic(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	name := f.Text("topic")
	if err := f.Err(); err != nil {
		return nil, err
	}
	if b.isSystemTopic(name) || name == "" {
		return req.Refuse(remoting.SystemError, "The topic[%s] is conflict with system topic.", name), nil
	}
	was, err := b.topics.remove(name)
	if err != nil {
		return nil, err
	}
	b.flows.forget(func(k flowKey) bool { return k.topic == name })
	if was {
		b.audit(c, req, "topic deleted", "topic", name)
		b.registrar.changed()
	}
	return req.Reply(remoting.Success), nil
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

// systemTopicList serves 305.
func (b *Broker) systemTopicList(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	var list []string
	for _, t := range systemTopics(&b.opts, b.rules) {
		list = append(list, t.Name)
	}
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("topicList"), list, fastjson.AppendString)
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
	queues, states := make([]queueName, t.writeQueues), make([]state, t.writeQueues)
	for id := range t.writeQueues {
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
	return withBody(req, o.Close())
}
