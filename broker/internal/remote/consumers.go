package remote

import (
	"cmp"
	"context"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
)

func queryOffset(ctx context.Context, x *call) (*remoting.Command, error) {
	// 4.9.7 does not know this field. Client 5.0.0 always sends false, and would skip a new group's earlier messages.
	strict := x.core.Dialect().ReportsAsV5 && strings.EqualFold(x.field("setZeroIfNotFound"), "false")
	offset, ok, err := x.core.Offsets.Committed(ctx, &x.who, x.header.Text("consumerGroup"), x.queue(), strict)
	if !ok {
		return x.req.Refuse(remoting.QueryNotFound, "Not found, V3_0_6_SNAPSHOT maybe this group consumer boot first"), err
	}
	return x.ok(remoting.Int("offset", offset)), err
}

func commit(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.ok(), x.core.Offsets.Commit(ctx, &x.who, core.CommitRequest{
		Group: x.header.Text("consumerGroup"), Queue: x.queue(), Offset: x.header.Int64("commitOffset"), Unconfirmed: x.req.IsOneway(),
	})
}

// sendBack serves a consumer that could not handle a message.
func sendBack(ctx context.Context, x *call) (*remoting.Command, error) {
	f := &x.header
	r := core.RetryRequest{
		Offset: f.Int64("offset"), Group: f.Text("group"), Level: f.Int32("delayLevel"), MaxRetries: f.OptInt32("maxReconsumeTimes", -1),
		Topic: x.field("originTopic"), ID: x.field("originMsgId"),
	}
	if x.req.Version < remoting.Version349 {
		r.MaxRetries = -1
	}
	err := x.core.Retries.Retry(ctx, &x.who, &r)
	if refusal.KindOf(err) == refusal.Unidentified && ignoresRefusal(x.req) {
		return nil, nil
	}
	return x.ok(), err
}

// ignoresRefusal reports whether a request may come from Apache's Go client up to 2.1.2, which takes any response to a
// send-back for a success. It keeps the message only after a timeout.
func ignoresRefusal(req *remoting.Command) bool {
	const goClientVersion = 317
	return req.Language == remoting.Go && req.Version == goClientVersion
}

func unregister(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.ok(), x.core.Members.Leave(ctx, &x.who, x.field("producerGroup"), x.field("consumerGroup"))
}

func consumerList(ctx context.Context, x *call) (*remoting.Command, error) {
	list, err := x.core.Members.List(ctx, &x.who, x.header.Text("consumerGroup"), func(ids []string) []byte {
		return listIn("consumerIdList", ids, fastjson.AppendString)
	})
	return x.req.ReplyWith(list), err
}

// checkFilter answers the check of a subscription, which clients request only for SQL92.
func checkFilter(ctx context.Context, x *call) (*remoting.Command, error) {
	s := &clients.Subscription{}
	if size := len(x.req.Body); size > maxHeartbeat {
		x.invalid = refusal.BadFilter.Errorf("subscription of %d bytes, at most %d are allowed", size, maxHeartbeat)
	} else {
		r := fastjson.NewReader(string(x.req.Body))
		r.Member("subscriptionData", func() {
			_, s = readSubscription(r)
		})
		x.invalid = cmp.Or(r.End(), s.Err)
	}
	return x.ok(), x.core.Reads.CheckFilter(ctx, &x.who, s.Expression, s.SQL)
}
