package remote

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/register"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// createTopic creates or updates a topic.
func createTopic(ctx context.Context, x *call) (*remoting.Command, error) {
	t := meta.TopicSpec{
		Name: strings.Clone(x.header.Text("topic")), ReadQueueNums: x.header.Int32("readQueueNums"), WriteQueueNums: x.header.Int32("writeQueueNums"),
		Perm: x.header.Int32("perm"), SysFlag: x.header.OptInt32("topicSysFlag", 0), Order: x.header.OptBool("order"),
		FilterType: x.field("topicFilterType"), Attributes: meta.ParseAttributeChanges(x.field("attributes")),
	}
	return x.ok(), x.core.Topics.Save(ctx, &x.who, []meta.TopicSpec{t})
}

func createTopicList(ctx context.Context, x *call) (*remoting.Command, error) {
	var list []route.TopicConfig
	list, x.invalid = route.ParseTopicConfigList(x.req.Body)
	specs := make([]meta.TopicSpec, len(list))
	for i, t := range list {
		specs[i] = meta.TopicSpec(t)
	}
	return x.ok(), x.core.Topics.Save(ctx, &x.who, specs)
}

func deleteTopic(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.ok(), x.core.Topics.Delete(ctx, &x.who, x.header.Text("topic"))
}

func topicConfig(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	spec, err := v.Topic(x.field("topic"))
	if err != nil {
		return nil, err
	}
	t := route.TopicConfig(spec)
	return x.body(t.AppendJSON(nil))
}

func allTopics(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	body, err := register.RegistrationOf(v.Topics()).Append(nil, route.RegistrationForm{Misspelt: x.req.Version < remoting.Version400})
	return x.req.ReplyWith(body), err
}

func systemTopics(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	return x.body(listIn("topicList", v.SystemTopics(), fastjson.AppendString))
}

func topicStats(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	topic := x.field("topic")
	queues, err := v.Extents(ctx, topic)
	if err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	table := fastjson.OpenObject(o.Key("offsetTable"))
	for _, q := range queues {
		e := fastjson.OpenObject(route.QueueKey(&table, x.named(q.Queue)))
		e.Int("lastUpdateTimestamp", q.Changed)
		e.Int("maxOffset", q.End)
		e.Int("minOffset", q.First)
		table.B = e.Close()
	}
	o.B = table.Close()
	if x.wantsV5Fields() {
		o.B = appendDouble(o.Key("topicPutTps"), x.core.Traffic().PerSecond(topic, ""))
	}
	return x.body(o.Close())
}
