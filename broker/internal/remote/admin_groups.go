package remote

import (
	"context"
	"errors"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// readGroup decodes a group's settings.
func readGroup(r *fastjson.Reader) *config.Group {
	g := config.NewGroup("")
	r.Into(fastjson.Members{
		"groupName":              &g.Name,
		"consumeEnable":          &g.ConsumeEnable,
		"consumeFromMinEnable":   &g.ConsumeFromMinEnable,
		"consumeBroadcastEnable": &g.ConsumeBroadcastEnable,
		"consumeMessageOrderly":  &g.ConsumeMessageOrderly,
		"retryQueueNums":         &g.RetryQueues,
		"retryMaxTimes":          &g.RetryMaxTimes,
		"consumeTimeoutMinute":   &g.ConsumeTimeoutMinutes,
		"groupSysFlag":           &g.SysFlag,
		"groupRetryPolicy": func() {
			if !r.Null() {
				if err := g.RetryPolicy.UnmarshalJSON([]byte(r.Raw())); err != nil {
					r.Fail(err)
				}
			}
		},
		"attributes":                     func() { r.Object(func(name string) { g.Attributes.Set(strings.Clone(name), r.Clone()) }) },
		"brokerId":                       &g.BrokerID,
		"whichBrokerWhenConsumeSlowly":   &g.WhichBrokerWhenConsumeSlowly,
		"notifyConsumerIdsChangedEnable": &g.NotifyConsumerIDsChanged,
	})
	return g
}

func appendGroup(text []byte, name string, g *config.Group) []byte {
	v := fastjson.OpenObject(text)
	if g.Attributes.Len() > 0 {
		v.B = fastjson.AppendObject(v.Key("attributes"), g.Attributes.All(), fastjson.AppendString)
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

// createGroup creates or updates a consumer group.
func createGroup(ctx context.Context, x *call) (*remoting.Command, error) {
	r := fastjson.NewReader(string(x.req.Body))
	g := readGroup(r)
	x.invalid = r.End()
	return x.ok(), x.core.Groups.Save(ctx, &x.who, []*config.Group{g})
}

func createGroupList(ctx context.Context, x *call) (*remoting.Command, error) {
	var list []*config.Group
	r := fastjson.NewReader(string(x.req.Body))
	r.Member("groupConfigList", func() {
		r.Array(func() {
			g := readGroup(r)
			list = append(list, g)
			if g.Name == "" {
				r.Fail(errors.New("a group has no groupName"))
			}
		})
	})
	x.invalid = r.End()
	return x.ok(), x.core.Groups.Save(ctx, &x.who, list)
}

func deleteGroup(ctx context.Context, x *call) (*remoting.Command, error) {
	lenient := x.req.Fields.Reader()
	offsets := lenient.OptBool("removeOffset") || lenient.OptBool("cleanOffset") // 4.x, 5.x
	return x.ok(), x.core.Groups.Delete(ctx, &x.who, x.header.Text("groupName"), offsets)
}

func groupConfig(ctx context.Context, x *call) (*remoting.Command, error) {
	name, resp := x.field("group"), x.ok()
	return resp, x.core.Groups.Read(ctx, &x.who, name, func(g *config.Group) { resp.Body = appendGroup(nil, name, g) })
}

func allGroups(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	o := fastjson.OpenObject(nil)
	v.ReadGroups(func(file *config.SubscriptionGroups) {
		o.B = route.DataVersion{Timestamp: file.Version.Timestamp, Counter: file.Version.Counter}.AppendJSON(o.Key("dataVersion"), false)
		if file.Forbidden.Len() > 0 {
			o.B = fastjson.AppendObject(o.Key("forbiddenTable"), file.Forbidden.All(), appendForbidden)
		}
		table := fastjson.OpenObject(o.Key("subscriptionGroupTable"))
		for name, g := range file.Table.All() {
			table.B = appendGroup(table.Key(name), name, g)
		}
		o.B = table.Close()
	})
	return x.body(o.Close())
}

func appendForbidden(text []byte, topics *config.Map[string, int32]) []byte {
	return fastjson.AppendObject(text, topics.All(), func(text []byte, bits int32) []byte { return appendInt(text, int64(bits)) })
}

// groupForbidden reports, and optionally sets, whether a group may read a topic.
func groupForbidden(ctx context.Context, x *call) (*remoting.Command, error) {
	group, topic, readable := x.header.Text("group"), x.header.Text("topic"), x.header.OptBool("readable")
	var set *bool
	if x.field("readable") != "" {
		set = &readable
	}
	may, err := x.core.Groups.MayPull(ctx, &x.who, group, topic, set)
	if err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	o.Text("group", group)
	o.Bool("readable", may)
	o.Text("topic", topic)
	return x.body(o.Close())
}
