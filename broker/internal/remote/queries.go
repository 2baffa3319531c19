package remote

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

func queryMessage(ctx context.Context, x *call) (*remoting.Command, error) {
	f := &x.header
	q := rocketstore.QueryRequest{
		Topic: f.Text("topic"), Key: f.Text("key"), Max: int(f.Int32("maxNum")), Begin: f.Int64("beginTimestamp"), End: f.Int64("endTimestamp"),
	}
	kind, unique := x.field("indexType"), x.field("_UNIQUE_KEY_QUERY") == "true"
	if !slices.Contains([]string{"", "K", "U", "T"}, kind) {
		return nil, refusal.Invalid.Errorf("indexType must be K for a key, U for a unique key or T for a tag")
	}
	if x.field("lastKey") != "" {
		return nil, refusal.Invalid.Errorf("lastKey needs an index in RocksDB; ask for an earlier endTimestamp instead")
	}
	q.ByTag = kind == "T" && !unique
	found, err := x.core.Reads.Query(ctx, &x.who, q, unique)
	if err != nil {
		return nil, err
	}
	if len(found.Records) == 0 {
		return x.req.Refuse(remoting.QueryNotFound, "can not find message, maybe time range not correct"), nil
	}
	resp := x.ok(remoting.Int("indexLastUpdateTimestamp", found.IndexTime), remoting.Int("indexLastUpdatePhyoffset", found.IndexOffset))
	return resp.With(found.Records), nil
}

func viewMessage(ctx context.Context, x *call) (*remoting.Command, error) {
	record, err := x.core.Reads.Record(ctx, &x.who, x.field("topic"), x.header.Int64("offset"))
	return x.req.ReplyWith(record), err
}

func queueUnits(ctx context.Context, x *call) (*remoting.Command, error) {
	r := core.UnitsRequest{Queue: x.queue(), Offset: x.header.Int64("index"), Count: x.header.Int32("count"), Group: x.field("consumerGroup")}
	units, err := x.core.Reads.Units(ctx, &x.who, r)
	if err != nil {
		return nil, err
	}
	o := fastjson.OpenObject(nil)
	o.Int("maxQueueIndex", units.Max)
	o.Int("minQueueIndex", units.Min)
	o.B = fastjson.AppendArray(o.Key("queueData"), units.List, func(text []byte, u core.Unit) []byte {
		return fmt.Appendf(text, `{"physicOffset":%d,"physicSize":%d,"tagsCode":%d}`, u.PhysicalOffset, u.Size, u.TagsCode)
	})
	if units.Subscription != nil {
		o.B = appendSubscription(o.Key("subscriptionData"), r.Topic, units.Subscription)
	}
	return x.body(o.Close())
}

// queueBound returns a queue's end or its first offset.
func queueBound(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	q := x.queue()
	if err := x.header.Err(); err != nil {
		return nil, err
	}
	offset, end, err := v.QueueBounds(ctx, q)
	if x.req.Code == remoting.GetMaxOffset {
		offset = end
	}
	return x.ok(remoting.Int("offset", offset)), err
}

func searchOffset(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	q, at := x.queue(), x.header.Int64("timestamp")
	if err := x.header.Err(); err != nil {
		return nil, err
	}
	offset, err := v.Search(ctx, q, at, strings.EqualFold(x.field("boundaryType"), "UPPER"))
	return x.ok(remoting.Int("offset", offset)), err
}

func earliestStoreTime(ctx context.Context, x *call, v *core.View) (*remoting.Command, error) {
	q := x.queue()
	if err := x.header.Err(); err != nil {
		return nil, err
	}
	at, err := v.Earliest(ctx, q)
	return x.ok(remoting.Int("timestamp", at)), err
}
