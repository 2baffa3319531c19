package remote

import (
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/rates"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

func updateConfig(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.warn(x.core.Admin.Configure(ctx, &x.who, string(x.req.Body)))
}

// warn answers with a remark, which may be empty.
func (x *call) warn(remark string, err error) (*remoting.Command, error) {
	resp := x.ok()
	resp.Remark = remark
	return resp, err
}

func getConfig(_ context.Context, x *call, v *core.View) (*remoting.Command, error) {
	resp := x.ok()
	listPeers(resp, v)
	if x.field(remoting.FieldVerify) != "" && v.Deposed() {
		markFollower(resp)
	}
	version := v.TopicsVersion()
	resp.Fields.Set("version", string(route.DataVersion{Timestamp: version.Timestamp, Counter: version.Counter}.AppendJSON(nil, false)))
	resp.Body = []byte(x.host.Properties(x.req.Version >= remoting.Version500))
	return resp, nil
}

// listPeers adds the addresses of a member's group to a response. A live copy finds the next leader among them.
func listPeers(resp *remoting.Command, v *core.View) {
	if _, all, ok := v.Peers(); ok {
		resp.Fields.Set(remoting.FieldPeers, strings.Join(all, ","))
	}
}

func expire(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.ok(), x.core.Admin.Expire(ctx, &x.who)
}

// findFlow returns the counter that RocketMQ knows by a name and a key, or nil.
func findFlow(c *core.Core, name, key string) *rates.Flow {
	topic, group, grouped := strings.Cut(key, "@")
	t := c.Traffic()
	switch {
	case name == "BROKER_PUT_NUMS" && key == c.Settings().Cluster:
		return t.Sent.Flow
	case name == "BROKER_GET_NUMS" && key == c.Settings().Cluster:
		return t.Pulled.Flow
	case name == "TOPIC_PUT_NUMS", name == "TOPIC_PUT_SIZE":
		return t.Find(rates.Key{Topic: key})
	case grouped && (name == "GROUP_GET_NUMS" || name == "GROUP_GET_SIZE"):
		return t.Find(rates.Key{Topic: topic, Group: group})
	case grouped && name == "SNDBCK_PUT_NUMS":
		return t.Find(rates.Key{Topic: topic, Group: group, Back: true})
	}
	return nil
}

// viewStats reports the traffic of a topic or group in the last minute, hour and day.
func viewStats(_ context.Context, x *call, _ *core.View) (*remoting.Command, error) {
	name, key := x.field("statsName"), x.field("statsKey")
	flow := findFlow(x.core, name, key)
	if flow == nil {
		return x.req.Refuse(remoting.SystemError, "The stats <%s> <%s> not exist", name, key), nil
	}
	o := fastjson.OpenObject(nil)
	for _, window := range []struct {
		name string
		rates.Window
	}{{"statsDay", rates.Day}, {"statsHour", rates.Hour}, {"statsMinute", rates.Minute}} {
		span := flow.Last(window.Window)
		sum := span.Messages
		if strings.HasSuffix(name, "SIZE") {
			sum = span.Bytes
		}
		item := fastjson.OpenObject(o.Key(window.name))
		item.B = appendDouble(item.Key("avgpt"), float64(sum)/float64(max(span.Calls, 1)))
		item.Int("sum", sum)
		item.B = appendDouble(item.Key("tps"), span.PerSecond(sum))
		o.B = item.Close()
	}
	return x.body(o.Close())
}
