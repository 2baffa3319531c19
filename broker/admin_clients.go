package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/filter"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// connection is one client of a group, as the tools see it.
type connection struct {
	member
	addr string
}

func appendConnection(text []byte, c connection) []byte {
	o := fastjson.OpenObject(text)
	o.Text("clientAddr", c.addr)
	o.Text("clientId", c.id)
	o.Text("language", c.language.String())
	o.Int("version", int64(c.version))
	return o.Close()
}

func connectionsOf(members map[*remoting.Conn]*member) (list []connection) {
	for c, m := range members {
		list = append(list, connection{*m, c.RemoteAddr()})
	}
	slices.SortFunc(list, func(a, b connection) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.addr, b.addr)) })
	return list
}

// consumerConnections serves 203.
func (b *Broker) consumerConnections(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	name := f.Text("consumerGroup")
	if err := f.Err(); err != nil {
		return nil, err
	}
	b.clients.mu.RLock()
	defer b.clients.mu.RUnlock()
	g := b.clients.consumers[name]
	if g == nil {
		return req.Refuse(remoting.ConsumerNotOnline, "the consumer group[%s] not online", name), nil
	}
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("connectionSet"), connectionsOf(g.members), appendConnection)
	o.Text("consumeFromWhere", g.from)
	o.Text("consumeType", g.kind)
	o.Text("messageModel", g.model)
	table := fastjson.OpenObject(o.Key("subscriptionTable"))
	for topic, s := range g.subscriptions {
		table.B = appendSubscription(table.Key(topic), topic, s)
	}
	o.B = table.Close()
	return withBody(req, o.Close())
}

func appendSubscription(text []byte, topic string, s *subscription) []byte {
	kind, tags := "SQL92", []string{}
	if !s.sql {
		kind, tags = "TAG", slices.AppendSeq(tags, filter.Tags(s.expression))
	}
	o := fastjson.OpenObject(text)
	o.Bool("classFilterMode", false)
	o.B = fastjson.AppendArray(o.Key("codeSet"), slices.Sorted(maps.Keys(s.filter)), func(text []byte, code int32) []byte {
		return appendInt(text, int64(code))
	})
	o.Text("expressionType", kind)
	o.Text("subString", s.expression)
	o.Int("subVersion", s.version)
	o.B = fastjson.AppendArray(o.Key("tagsSet"), tags, fastjson.AppendString)
	o.Text("topic", topic)
	return o.Close()
}

// producerConnections serves 204.
func (b *Broker) producerConnections(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	name := f.Text("producerGroup")
	if err := f.Err(); err != nil {
		return nil, err
	}
	b.clients.mu.RLock()
	defer b.clients.mu.RUnlock()
	members := b.clients.producers[name]
	if len(members) == 0 {
		return req.Refuse(remoting.SystemError, "the producer group[%s] not exist", name), nil
	}
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("connectionSet"), connectionsOf(members), appendConnection)
	return withBody(req, o.Close())
}

// allProducers serves 328.
func (b *Broker) allProducers(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	b.clients.mu.RLock()
	defer b.clients.mu.RUnlock()
	o := fastjson.OpenObject(nil)
	data := fastjson.OpenObject(o.Key("data"))
	for _, group := range slices.Sorted(maps.Keys(b.clients.producers)) {
		data.B = fastjson.AppendArray(data.Key(group), connectionsOf(b.clients.producers[group]), func(text []byte, c connection) []byte {
			v := fastjson.OpenObject(text)
			v.Text("clientId", c.id)
			v.Text("language", c.language.String())
			v.Int("lastUpdateTimestamp", c.seen.UnixMilli())
			v.Text("remoteIP", "/"+c.addr) // as Java prints a socket address
			v.Int("version", int64(c.version))
			return v.Close()
		})
	}
	o.B = data.Close()
	return withBody(req, o.Close())
}

// groupSubscription serves 345.
func (b *Broker) groupSubscription(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	group, topic := f.Text("group"), f.Text("topic")
	if err := f.Err(); err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	o.Text("group", group)
	if s, _, _ := b.clients.subscription(group, topic); s != nil {
		o.B = appendSubscription(o.Key("subscriptionData"), topic, s)
	}
	o.Text("topic", topic)
	return withBody(req, o.Close())
}
