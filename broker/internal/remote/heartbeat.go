package remote

import (
	"context"
	"fmt"
	"strconv"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/filter"
	"github.com/rocketstore/rocketstore/message"
)

// Limits of one heartbeat. Real heartbeats have only a few groups and subscriptions.
const (
	maxHeartbeat     = 1 << 20 // bytes
	maxSubscriptions = 1 << 14
)

func heartbeat(ctx context.Context, x *call) (*remoting.Command, error) {
	var h core.Heartbeat
	h, x.invalid = readHeartbeat(x.req.Body)
	h.Language, h.Version = x.req.Language.String(), x.req.Version
	resp := x.ok(remoting.Bool(remoting.FieldKeepsIDs, true), remoting.Bool(remoting.FieldTakesBinary, true))
	if _, takes := x.routes[remoting.SendSpreadBatch]; takes {
		resp.Fields.Set(remoting.FieldTakesSpread, "true")
	}
	return resp, x.core.Members.Join(ctx, &x.who, &h)
}

// readHeartbeat decodes the body of a heartbeat. An error matches fastjson.ErrSyntax or names the exceeded limit.
func readHeartbeat(body []byte) (core.Heartbeat, error) {
	if len(body) > maxHeartbeat {
		return core.Heartbeat{}, fmt.Errorf("heartbeat of %d bytes, at most %d are allowed", len(body), maxHeartbeat)
	}
	var h core.Heartbeat
	r := fastjson.NewReader(string(body))
	unchanged := false
	r.Into(fastjson.Members{
		"clientID":        &h.ClientID,
		"producerDataSet": func() { r.Array(func() { h.Producers = append(h.Producers, readProducer(r)) }) },
		"consumerDataSet": func() { r.Array(func() { h.Consumers = append(h.Consumers, readConsumer(r)) }) },
		"withoutSub":      &unchanged,
	})
	if err := r.End(); err != nil {
		return core.Heartbeat{}, err
	}
	if len(h.ClientID) > maxClientID {
		return core.Heartbeat{}, fmt.Errorf("heartbeat with a client id of %d bytes, at most %d are allowed", len(h.ClientID), maxClientID)
	}
	if n := len(h.Producers) + len(h.Consumers); n > clients.MaxGroups {
		return core.Heartbeat{}, fmt.Errorf("heartbeat of %d groups, at most %d are allowed", n, clients.MaxGroups)
	}
	for _, c := range h.Consumers {
		c.Unchanged = unchanged
		if len(c.Subscriptions) > maxSubscriptions {
			return core.Heartbeat{}, fmt.Errorf("group %s subscribes to %d topics, at most %d are allowed", c.Group, len(c.Subscriptions), maxSubscriptions)
		}
	}
	return h, nil
}

func readProducer(r *fastjson.Reader) (group string) {
	r.Into(fastjson.Members{"groupName": &group})
	return group
}

func readConsumer(r *fastjson.Reader) *clients.Consumer {
	c := &clients.Consumer{Subscriptions: map[string]*clients.Subscription{}}
	r.Into(fastjson.Members{
		"groupName":    &c.Group,
		"consumeType":  func() { c.Kind = readEnum(r, "CONSUME_ACTIVELY", "CONSUME_PASSIVELY", "CONSUME_POP") },
		"messageModel": func() { c.Model = readEnum(r, "BROADCASTING", "CLUSTERING") },
		"consumeFromWhere": func() {
			c.From = readEnum(r, "CONSUME_FROM_LAST_OFFSET", "CONSUME_FROM_LAST_OFFSET_AND_FROM_MIN_WHEN_BOOT_FIRST",
				"CONSUME_FROM_MIN_OFFSET", "CONSUME_FROM_MAX_OFFSET", "CONSUME_FROM_FIRST_OFFSET", "CONSUME_FROM_TIMESTAMP")
		},
		"subscriptionDataSet": func() {
			r.Array(func() {
				topic, s := readSubscription(r)
				if len(c.Subscriptions) <= maxSubscriptions {
					c.Subscriptions[topic] = s
				}
			})
		},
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

func readSubscription(r *fastjson.Reader) (topic string, s *clients.Subscription) {
	s = &clients.Subscription{}
	r.Into(fastjson.Members{
		"topic":          &topic,
		"subString":      &s.Expression,
		"codeSet":        func() { r.Array(func() { s.Filter.Add(r.Int32()) }) },
		"tagsSet":        func() { r.Array(func() { s.Filter.Add(message.HashString(r.Text())) }) },
		"subVersion":     &s.Version,
		"expressionType": func() { s.SQL, s.Err = isSQL(r.Text()) },
	})
	switch {
	case s.SQL, filter.AllTags(s.Expression):
		s.Filter = nil
	case len(s.Filter) == 0:
		s.Filter = filter.ParseTags(s.Expression)
	}
	return topic, s
}
