package remote

import (
	"context"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/filter"
)

func appendConnection(text []byte, c clients.Member) []byte {
	o := fastjson.OpenObject(text)
	o.Text("clientAddr", c.Session.RemoteAddr())
	o.Text("clientId", c.ID)
	o.Text("language", c.Language)
	o.Int("version", int64(c.Version))
	return o.Close()
}

func consumerConnections(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	name := x.field("consumerGroup")
	g, members := v.Consumers(name)
	if len(members) == 0 {
		return x.req.Refuse(remoting.ConsumerNotOnline, "the consumer group[%s] not online", name), nil
	}
	o := fastjson.OpenObject(nil)
	o.B = fastjson.AppendArray(o.Key("connectionSet"), members, appendConnection)
	o.Text("consumeFromWhere", g.From)
	o.Text("consumeType", g.Kind)
	o.Text("messageModel", g.Model)
	table := fastjson.OpenObject(o.Key("subscriptionTable"))
	for topic, s := range g.Subscriptions {
		table.B = appendSubscription(table.Key(topic), topic, s)
	}
	o.B = table.Close()
	return x.body(o.Close())
}

func appendSubscription(text []byte, topic string, s *clients.Subscription) []byte {
	sent := client.Subscription{Topic: topic, Expression: s.Expression, SQL: s.SQL, Codes: slices.Sorted(maps.Keys(s.Filter)), Version: s.Version}
	if !s.SQL {
		sent.Tags = slices.Collect(filter.Tags(s.Expression))
	}
	return client.AppendSubscription(text, &sent)
}

func producerConnections(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	name := x.field("producerGroup")
	members := v.Producers(name)
	if len(members) == 0 {
		return x.req.Refuse(remoting.SystemError, "the producer group[%s] not exist", name), nil
	}
	return x.body(listIn("connectionSet", members, appendConnection))
}

func allProducers(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	data := fastjson.OpenObject(nil)
	for _, group := range v.ProducerGroups() {
		data.B = fastjson.AppendArray(data.Key(group), v.Producers(group), func(text []byte, c clients.Member) []byte {
			e := fastjson.OpenObject(text)
			e.Text("clientId", c.ID)
			e.Text("language", c.Language)
			e.Int("lastUpdateTimestamp", c.Seen.UnixMilli())
			e.Text("remoteIP", "/"+c.Session.RemoteAddr()) // as Java prints a socket address
			e.Int("version", int64(c.Version))
			return e.Close()
		})
	}
	return x.body(objectWith("data", data.Close()))
}

func groupSubscription(ctx context.Context, x *call) (*remoting.Command, error) {
	group, topic := x.header.Text("group"), x.header.Text("topic")
	s, _, err := x.core.Members.Consuming(ctx, &x.who, group, topic)
	if err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	o.Text("group", group)
	if s != nil {
		o.B = appendSubscription(o.Key("subscriptionData"), topic, s)
	}
	o.Text("topic", topic)
	return x.body(o.Close())
}
