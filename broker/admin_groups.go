package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
)

// Limits of a group's settings. Each retry queue takes a directory.
const (
	maxRetryQueues = 1 << 10
	maxRetries     = 1 << 20
)

// readGroup decodes a group's settings.
func readGroup(r *fastjson.Reader) *config.Group {
	g := config.NewGroup("")
	r.Object(func(key string) {
		switch key {
		case "groupName":
			g.Name = r.Clone()
		case "consumeEnable":
			g.ConsumeEnable = r.Bool()
		case "consumeFromMinEnable":
			g.ConsumeFromMinEnable = r.Bool()
		case "consumeBroadcastEnable":
			g.ConsumeBroadcastEnable = r.Bool()
		case "consumeMessageOrderly":
			g.ConsumeMessageOrderly = r.Bool()
		case "retryQueueNums":
			g.RetryQueues = r.Int32()
		case "retryMaxTimes":
			g.RetryMaxTimes = r.Int32()
		case "consumeTimeoutMinute":
			g.ConsumeTimeoutMinutes = r.Int32()
		case "groupSysFlag":
			g.SysFlag = r.Int32()
		case "groupRetryPolicy":
			if !r.Null() {
				if err := g.RetryPolicy.UnmarshalJSON([]byte(r.Raw())); err != nil {
					r.Fail(err)
				}
			}
		case "attributes":
			r.Object(func(name string) {
				if strings.HasPrefix(name, "+") || strings.HasPrefix(name, "-") { // without a sign, a tool sends back what it read
					r.Fail(fmt.Errorf("unsupported group attribute %.80s: RocketMQ 5.3 defines none", name))
				}
			})
		case "brokerId":
			g.BrokerID = r.Int64()
		case "whichBrokerWhenConsumeSlowly":
			g.WhichBrokerWhenConsumeSlowly = r.Int64()
		case "notifyConsumerIdsChangedEnable":
			g.NotifyConsumerIDsChanged = r.Bool()
		}
	})
	return g
}

// createGroup serves 200. It creates or updates a consumer group.
func (b *Broker) createGroup(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	r := fastjson.NewReader(string(req.Body))
	g := readGroup(r)
	if err := r.End(); err != nil {
		return nil, err
	}
	return b.saveGroups(c, req, g)
}

// createGroupList serves 225.
func (b *Broker) createGroupList(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	var list []*config.Group
	r := fastjson.NewReader(string(req.Body))
	r.Object(func(key string) {
		if key == "groupConfigList" {
			r.Array(func() {
				g := readGroup(r)
				if list = append(list, g); g.Name == "" {
					r.Fail(errors.New("a group has no groupName"))
				}
			})
		}
	})
	if err := r.End(); err != nil {
		return nil, err
	}
	return b.saveGroups(c, req, list...)
}

// saveGroups saves all groups, or none if one is invalid.
func (b *Broker) saveGroups(c *remoting.Conn, req *remoting.Command, list ...*config.Group) (*remoting.Command, error) {
	for _, g := range list {
		if !validGroup(g.Name) && !systopic.StoreGroup(g.Name) || g.RetryQueues < 0 || g.RetryQueues > maxRetryQueues || g.RetryMaxTimes < -1 || g.RetryMaxTimes > maxRetries {
			return req.Refuse(remoting.SystemError, "group %q: %d retry queues, %d retries: want a name of 1 to %d letters, digits and %%, |, - or _, "+
				"0 to %d queues and -1 to %d retries", g.Name, g.RetryQueues, g.RetryMaxTimes, maxGroupLength, maxRetryQueues, maxRetries), nil
		}
	}
	if err := b.groups.put(list); err != nil {
		return nil, err
	}
	for _, g := range list {
		b.audit(c, req, "group saved", "group", g.Name, "enabled", g.ConsumeEnable, "retries", g.RetryMaxTimes)
	}
	return req.Reply(remoting.Success), nil
}

// deleteGroup serves 207.
func (b *Broker) deleteGroup(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	name := f.Text("groupName")
	if err := f.Err(); err != nil {
		return nil, err
	}
	if _, err := b.groups.remove(name); err != nil {
		return nil, err
	}
	b.flows.forget(func(k flowKey) bool { return k.group == name })
	offsets := f.OptBool("removeOffset") || f.OptBool("cleanOffset") // 4.x, 5.x
	if offsets {
		b.store.ForgetConsumerOffsets(func(_, group string) bool { return group == name })
	}
	b.audit(c, req, "group deleted", "group", name, "offsets", offsets)
	return req.Reply(remoting.Success), nil
}

// allGroups serves 201.
func (b *Broker) allGroups(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	b.groups.mu.RLock()
	defer b.groups.mu.RUnlock()
	o := fastjson.OpenObject(nil)
	o.B = appendVersion(o.Key("dataVersion"), b.groups.header.Version)
	if b.groups.forbidden.Len() > 0 {
		o.B = appendForbidden(o.Key("forbiddenTable"), b.groups.forbidden)
	}
	table := fastjson.OpenObject(o.Key("subscriptionGroupTable"))
	for name, g := range b.groups.entries.All() {
		table.B = appendGroup(table.Key(name), name, g)
	}
	o.B = table.Close()
	return withBody(req, o.Close())
}

func appendForbidden(text []byte, forbidden *config.Map[string, *config.Map[string, int32]]) []byte {
	o := fastjson.OpenObject(text)
	for group, topics := range forbidden.All() {
		v := fastjson.OpenObject(o.Key(group))
		for topic, bits := range topics.All() {
			v.Int(topic, int64(bits))
		}
		o.B = v.Close()
	}
	return o.Close()
}

// groupConfig serves 352. As in RocketMQ, it creates a missing group if automatic creation is on.
func (b *Broker) groupConfig(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	name := req.Fields.Get("group")
	_, _, err := b.findGroup(name)
	if err != nil {
		return nil, err
	}
	b.groups.mu.RLock()
	defer b.groups.mu.RUnlock()
	g, ok := b.groups.entries.Get(name)
	if !ok {
		return req.Refuse(remoting.SubscriptionGroupNotExist, "subscription group [%s] does not exist", name), nil
	}
	return withBody(req, appendGroup(nil, name, g))
}

func appendGroup(text []byte, name string, g *config.Group) []byte {
	v := fastjson.OpenObject(text)
	if g.Attributes.Len() > 0 {
		attributes := fastjson.OpenObject(v.Key("attributes"))
		for key, value := range g.Attributes.All() {
			attributes.Text(key, value)
		}
		v.B = attributes.Close()
	}
	v.Int("brokerId", g.BrokerID)
	v.Bool("consumeBroadcastEnable", g.ConsumeBroadcastEnable)
	v.Bool("consumeEnable", g.ConsumeEnable)
	v.Bool("consumeFromMinEnable", g.ConsumeFromMinEnable)
	v.Bool("consumeMessageOrderly", g.ConsumeMessageOrderly)
	v.Int("consumeTimeoutMinute", int64(g.ConsumeTimeoutMinutes))
	v.Text("groupName", name)
	if !g.RetryPolicy.IsZero() {
		v.B = g.RetryPolicy.AppendJSON(v.Key("groupRetryPolicy"))
	}
	v.Int("groupSysFlag", int64(g.SysFlag))
	v.Bool("notifyConsumerIdsChangedEnable", g.NotifyConsumerIDsChanged)
	v.Int("retryMaxTimes", int64(g.RetryMaxTimes))
	v.Int("retryQueueNums", int64(g.RetryQueues))
	v.Int("whichBrokerWhenConsumeSlowly", g.WhichBrokerWhenConsumeSlowly)
	return v.Close()
}

func appendVersion(text []byte, v *config.DataVersion) []byte {
	o := fastjson.OpenObject(text)
	o.Int("counter", v.Counter)
	o.Int("timestamp", v.Timestamp)
	return o.Close()
}

// groupForbidden serves 353. It reports, and optionally sets, whether a group may read a topic.
func (b *Broker) groupForbidden(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	group, topic, readable := f.Text("group"), f.Text("topic"), f.OptBool("readable")
	if err := f.Err(); err != nil {
		return nil, err
	}
	if req.Fields.Get("readable") != "" {
		if err := b.groups.setMayPull(strings.Clone(group), strings.Clone(topic), readable); err != nil {
			return nil, err
		}
		b.audit(c, req, "group permission changed", "group", group, "topic", topic, "readable", readable)
	}
	o := fastjson.OpenObject(nil)
	o.Text("group", group)
	o.Bool("readable", b.groups.mayPull(group, topic))
	o.Text("topic", topic)
	return withBody(req, o.Close())
}
