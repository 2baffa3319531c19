package remote

import (
	"context"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

func topicsOfGroup(ctx context.Context, x *call) (*remoting.Command, error) {
	topics, err := x.core.Groups.Topics(ctx, &x.who, x.header.Text("group"))
	if err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	o.Text("brokerAddr", x.host.Identity().Addr)
	o.B = fastjson.AppendArray(o.Key("topicList"), topics, fastjson.AppendString)
	return x.body(o.Close())
}

// groupsOfTopic lists the groups that subscribe to a topic or have stored offsets for it.
func groupsOfTopic(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	topic := x.field("topic")
	return x.body(listIn("groupList", v.GroupsOf(topic), fastjson.AppendString))
}

func consumeStats(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	group, topic := x.field("consumerGroup"), x.field("topic")
	topics := slices.Compact(slices.Sorted(slices.Values(properties.SplitList(x.field("topicList")))))
	if len(topics) == 0 && strings.TrimSpace(topic) != "" {
		topics = []string{topic}
	}
	c, err := v.Consumption(ctx, group, topics)
	if err != nil {
		return nil, err
	}
	return x.body(appendConsumption(x, nil, c))
}

func appendConsumption(x *call, text []byte, c core.Consumption) []byte {
	o := fastjson.OpenObject(text)
	o.B = appendDouble(o.Key("consumeTps"), c.PerSecond)
	table := fastjson.OpenObject(o.Key("offsetTable"))
	for _, p := range c.Queues {
		e := fastjson.OpenObject(route.QueueKey(&table, x.named(p.Queue)))
		e.Int("brokerOffset", p.End)
		e.Int("consumerOffset", p.Offset)
		e.Int("lastTimestamp", p.Consumed)
		e.Int("pullOffset", p.Pulled)
		table.B = e.Close()
	}
	o.B = table.Close()
	return o.Close()
}

func brokerConsumeStats(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	all, err := v.AllConsumption(ctx, x.header.OptBool("isOrder"))
	if err != nil {
		return nil, err
	}
	var behind, inFlight int64
	appendTopic := func(text []byte, c core.Consumption) []byte {
		for _, p := range c.Queues {
			behind, inFlight = behind+p.End-p.Offset, inFlight+p.Pulled-p.Offset
		}
		return appendConsumption(x, text, c)
	}
	o := fastjson.OpenObject(nil)
	o.Text("brokerAddr", x.host.Identity().Addr)
	o.B = fastjson.AppendArray(o.Key("consumeStatsList"), all, func(text []byte, g core.GroupConsumption) []byte {
		return append(text, listIn(g.Group, g.Topics, appendTopic)...)
	})
	o.Int("totalDiff", behind)
	if x.wantsV5Fields() {
		o.Int("totalInflightDiff", inFlight)
	}
	return x.body(o.Close())
}

func consumeTimeSpan(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	topic, group := x.field("topic"), x.field("group")
	spans, err := v.TimeSpans(ctx, group, topic)
	if err != nil {
		return nil, err
	}
	return x.body(listIn("consumeTimeSpanSet", spans, func(text []byte, s core.TimeSpan) []byte {
		o := fastjson.OpenObject(text)
		o.Int("consumeTimeStamp", s.Consumed)
		o.Int("delayTime", s.Behind)
		o.Int("maxTimeStamp", s.Last)
		o.B = route.AppendQueue(o.Key("messageQueue"), x.named(s.Queue))
		o.Int("minTimeStamp", s.First)
		return o.Close()
	}))
}
