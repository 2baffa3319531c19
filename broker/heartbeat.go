package broker

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/filter"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// heartbeat is the body of request 34.
type heartbeat struct {
	clientID  string
	producers []string
	consumers []*consumerData
}

// consumerData is one consumer group of a heartbeat.
type consumerData struct {
	group, kind, model, from string
	subscriptions            map[string]*subscription
	unchanged                bool // 5.x: the subscriptions are not repeated
}

// size estimates the bytes that the broker keeps for d.
func (d *consumerData) size() int64 {
	const group, each, code = 512, 256, 16
	n := group + len(d.group) + len(d.kind) + len(d.model) + len(d.from)
	for topic, s := range d.subscriptions {
		n += each + len(topic) + len(s.expression) + code*len(s.filter)
	}
	return int64(n)
}

// Limits of one heartbeat. Real heartbeats have only a few groups and subscriptions.
const (
	maxHeartbeat       = 1 << 20 // bytes
	maxHeartbeatGroups = 1 << 12
	maxSubscriptions   = 1 << 14
)

// readHeartbeat decodes the body of request 34. An error matches fastjson.ErrSyntax or names the exceeded limit.
func readHeartbeat(body []byte) (*heartbeat, error) {
	if len(body) > maxHeartbeat {
		return nil, fmt.Errorf("heartbeat of %d bytes, at most %d are allowed", len(body), maxHeartbeat)
	}
	var h heartbeat
	r := fastjson.NewReader(string(body))
	unchanged := false
	r.Object(func(key string) {
		switch key {
		case "clientID":
			h.clientID = r.Text()
		case "producerDataSet":
			r.Array(func() { h.producers = append(h.producers, readProducer(r)) })
		case "consumerDataSet":
			r.Array(func() { h.consumers = append(h.consumers, readConsumer(r)) })
		case "withoutSub":
			unchanged = r.Bool()
		}
	})
	if err := r.End(); err != nil {
		return nil, err
	}
	if len(h.clientID) > maxClientID {
		return nil, fmt.Errorf("heartbeat with a client id of %d bytes, at most %d are allowed", len(h.clientID), maxClientID)
	}
	if n := len(h.producers) + len(h.consumers); n > maxHeartbeatGroups {
		return nil, fmt.Errorf("heartbeat of %d groups, at most %d are allowed", n, maxHeartbeatGroups)
	}
	for _, c := range h.consumers {
		if c.unchanged = unchanged; len(c.subscriptions) > maxSubscriptions {
			return nil, fmt.Errorf("group %s subscribes to %d topics, at most %d are allowed", c.group, len(c.subscriptions), maxSubscriptions)
		}
	}
	return &h, nil
}

func readProducer(r *fastjson.Reader) (group string) {
	r.Object(func(key string) {
		if key == "groupName" {
			group = r.Text()
		}
	})
	return group
}

func readConsumer(r *fastjson.Reader) *consumerData {
	c := &consumerData{subscriptions: map[string]*subscription{}}
	r.Object(func(key string) {
		switch key {
		case "groupName":
			c.group = r.Clone()
		case "consumeType":
			c.kind = readEnum(r, "CONSUME_ACTIVELY", "CONSUME_PASSIVELY", "CONSUME_POP")
		case "messageModel":
			c.model = readEnum(r, "BROADCASTING", "CLUSTERING")
		case "consumeFromWhere":
			c.from = readEnum(r, "CONSUME_FROM_LAST_OFFSET", "CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST",
				"CONSUME_FROM_MIN_OFFSET", "CONSUME_FROM_MAX_OFFSET", "CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_TIMESTAMP")
		case "subscriptionDataSet":
			r.Array(func() {
				if topic, s := readSubscription(r); len(c.subscriptions) <= maxSubscriptions {
					c.subscriptions[topic] = s
				}
			})
		}
	})
	return c
}

// readEnum reads a Java enum by name, or by ordinal as the C++ client sends it.
func readEnum(r *fastjson.Reader, names ...string) string {
	text := r.Clone()
	if i, err := strconv.Atoi(text); err == nil && i >= 0 && i < len(names) {
		return names[i]
	}
	return text
}

func readSubscription(r *fastjson.Reader) (topic string, s *subscription) {
	s = &subscription{}
	r.Object(func(key string) {
		switch key {
		case "topic":
			topic = r.Clone()
		case "subString":
			s.expression = r.Clone()
		case "codeSet":
			r.Array(func() { s.filter.Add(r.Int32()) })
		case "tagsSet":
			r.Array(func() { s.filter.Add(message.HashString(r.Text())) })
		case "subVersion":
			s.version = r.Int64()
		case "expressionType":
			kind := r.Text()
			s.sql = kind != "" && kind != "TAG"
		}
	})
	switch {
	case filter.All(s.expression):
		s.filter = nil
	case len(s.filter) == 0:
		s.filter = filter.Parse(s.expression)
	}
	return topic, s
}

// heartbeat serves 34.
func (b *Broker) heartbeat(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	h, err := readHeartbeat(req.Body)
	if err != nil {
		return nil, err
	}
	m := member{id: strings.Clone(h.clientID), language: req.Language, version: req.Version, seen: time.Now(), accessKey: strings.Clone(req.Fields.Get(remoting.FieldAccessKey))}
	made, err := b.createGroups(h.consumers)
	if made {
		b.registrar.changed()
	}
	if err != nil {
		return nil, err
	}
	for _, d := range h.consumers {
		g, known, err := b.findGroup(d.group)
		if err != nil {
			return nil, err
		}
		if !known {
			b.opts.Logger.Warn("heartbeat from an unknown group", "group", truncate(d.group), "peer", c.RemoteAddr())
			continue
		}
		changed, err := b.clients.registerConsumer(d, c, m)
		if err != nil {
			return nil, err
		}
		if changed {
			b.opts.Logger.Info("consumer group changed", "group", d.group, "client", m.id, "peer", c.RemoteAddr())
			b.notify(d.group, g.notify)
		}
	}
	for _, group := range h.producers {
		b.clients.registerProducer(group, c, m)
	}
	return req.Reply(remoting.Success), nil
}

// truncate shortens a client's text for the log.
func truncate(text string) string { return text[:min(len(text), 2*maxGroupLength)] }

// createGroups creates missing groups, if allowed, and their retry topics. It writes each file once and reports whether
// it created a topic.
func (b *Broker) createGroups(consumers []*consumerData) (made bool, err error) {
	if b.follows() {
		return false, nil
	}
	var names []string
	for _, d := range consumers {
		names = append(names, d.group)
	}
	if !b.live().NoAutoGroups {
		if err := b.groups.create(names); err != nil {
			return false, err
		}
	}
	var retries []*config.Topic
	for _, name := range names {
		if g, known := b.groups.get(name); known && validGroup(name) {
			retries = append(retries, plainTopic(systopic.RetryPrefix+name, max(g.retryQueues, 1)))
		}
	}
	made, err = b.topics.createAll(retries)
	return made, unlessDiskFull(err)
}

// unregisterClient serves 35.
func (b *Broker) unregisterClient(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	if group := req.Fields.Get("producerGroup"); group != "" {
		b.clients.leaveProducer(group, c)
	}
	if group := req.Fields.Get("consumerGroup"); group != "" && b.clients.leaveConsumer(group, c) {
		g, known := b.groups.get(group)
		b.notify(group, !known || g.notify)
	}
	return req.Reply(remoting.Success), nil
}

// connectionLost unregisters a disconnected client.
func (b *Broker) connectionLost(c *remoting.Conn) {
	for _, group := range b.clients.lost(c) {
		b.notify(group, true)
	}
}

// consumerList serves 38.
func (b *Broker) consumerList(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	group := f.Text("consumerGroup")
	if err := f.Err(); err != nil {
		return nil, err
	}
	list := b.clients.memberList(group)
	if list == nil {
		return req.Refuse(remoting.SystemError, "no consumer for this group, %s", group), nil
	}
	resp := req.Reply(remoting.Success)
	resp.Body = list
	return resp, nil
}

// checkClientConfig serves 46, which clients send only for SQL subscriptions.
func (b *Broker) checkClientConfig(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	return req.Refuse(remoting.SystemError, "%s", noSQL), nil
}

const noSQL = "The broker does not support consumer to filter message by SQL92"
