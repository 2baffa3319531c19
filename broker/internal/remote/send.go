package remote

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/message"
)

func send(ctx context.Context, x *call) (*remoting.Command, error) {
	var s core.SendRequest
	s, x.invalid = readSend(x.req)
	s.Ticket, x.forwards = x.req.Ticket(), true
	return x.sent(x.core.Sends.Send(ctx, &x.who, &s))
}

// orderOf keeps a connection's sends to one topic in order. The queue may be unknown yet.
func orderOf(req *remoting.Command) sequencer.Keys {
	if !isSend(req.Code) {
		return 0
	}
	return sequencer.KeyOf(req.Fields.Get(sendTopic.nameIn(req.Code)))
}

func isSend(code int32) bool {
	return code == remoting.SendMessage || code == remoting.SendMessageV2 || code == remoting.SendBatchMessage || code == remoting.SendSpreadBatch
}

// sent encodes the result of a send.
func (x *call) sent(s core.Sent, err error) (*remoting.Command, error) {
	if err != nil {
		return nil, err
	}
	fields := make(remoting.Fields, 0, 6)
	fields = append(fields, remoting.String("msgId", s.IDs), remoting.Int("queueId", int64(s.QueueID)), remoting.Int("queueOffset", s.QueueOffset))
	o := x.core.Settings()
	if x.core.Dialect().NamesCluster {
		fields = append(fields, remoting.String(core.PropertyRegion, o.Region), remoting.Bool(core.PropertyTrace, !o.NoTrace))
	}
	first, _, _ := strings.Cut(s.IDs, ",")
	fields = append(fields, remoting.String("transactionId", cmp.Or(s.UniqueKey, first)))
	if s.RecallHandle != "" {
		fields = append(fields, remoting.String("recallHandle", s.RecallHandle))
	}
	codes := [...]int32{core.AsConfigured: remoting.Success, core.NotSynced: remoting.FlushDiskTimeout, core.NotReplicated: remoting.SlaveNotAvailable}
	resp := x.req.Reply(codes[s.Durability], fields...)
	resp.Body = x.encodeOutcomes(s.Each)
	return resp, nil
}

// encodeOutcomes returns the body of the response to a spread batch, and counts its refusals.
func (x *call) encodeOutcomes(each []core.Placed) (body []byte) {
	body = slices.Grow(body, 8*len(each))
	for _, p := range each {
		o := batchbody.Outcome{QueueOffset: p.QueueOffset}
		if p.Err != nil {
			alone := x.count(x.responseTo(p.Err))
			o.Refusal = &batchbody.Refusal{Code: uint16(alone.Code), Follower: remoting.FromFollower(alone), Remark: alone.Remark}
		}
		body = o.AppendTo(body)
	}
	return body
}

// reply serves a consumer's answer to a message whose sender waits.
func reply(ctx context.Context, x *call) (*remoting.Command, error) {
	var s core.SendRequest
	s, x.invalid = readSend(x.req)
	return x.sent(x.core.Sends.Reply(ctx, &x.who, &s, func(ctx context.Context, to clients.Session, properties message.Properties, at int64) error {
		push := remoting.NewRequest(remoting.PushReplyMessage,
			remoting.String("bornHost", x.conn.RemoteAddr()), remoting.String("storeHost", x.core.Address().String()), remoting.Int("storeTimestamp", at),
			remoting.String("producerGroup", s.Group), remoting.String("topic", s.Topic), remoting.String("defaultTopic", s.DefaultTopic),
			remoting.Int("defaultTopicQueueNums", int64(s.DefaultQueues)), remoting.Int("queueId", int64(max(s.QueueID, 0))),
			remoting.Int("sysFlag", int64(s.SysFlag)), remoting.Int("bornTimestamp", s.Born), remoting.Int("flag", int64(s.Flag)),
			remoting.String("properties", string(properties)), remoting.Int("reconsumeTimes", int64(s.ReconsumeTimes)), remoting.Bool("unitMode", false))
		push.Body = s.Body
		answer, err := ask(ctx, to, push)
		if err == nil && answer.Code != remoting.Success {
			err = fmt.Errorf("code %d: %s", answer.Code, answer.Remark)
		}
		return err
	}))
}

func recall(ctx context.Context, x *call) (*remoting.Command, error) {
	key, err := x.core.Sends.Recall(ctx, &x.who, x.header.Text("topic"), x.header.Text("recallHandle"))
	return x.ok(remoting.String("msgId", key), remoting.String(core.PropertyRegion, x.core.Settings().Region)), err
}

// endTransaction commits or rolls back. An unknown outcome gets no response.
func endTransaction(ctx context.Context, x *call) (*remoting.Command, error) {
	end := readEnd(x)
	x.forwards = !end.Unknown
	if err := x.core.Transactions.End(ctx, &x.who, end); err != nil || end.Unknown {
		return nil, err
	}
	return x.ok(), nil
}

func readEnd(x *call) core.EndRequest {
	end := rocketstore.TransactionEnd{
		ProducerGroup: x.header.Text("producerGroup"), PreparedOffset: x.header.Int64("commitLogOffset"), Number: x.header.Int64("tranStateTableOffset"),
		Unasked: !x.header.OptBool("fromTransactionCheck"),
	}
	outcome := x.header.Int32("commitOrRollback")
	const commit, rollback = 8, 12
	end.Commit = outcome == commit
	return core.EndRequest{TransactionEnd: end, Unknown: outcome != commit && outcome != rollback}
}

func resumeCheck(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.ok(), x.core.Transactions.Resume(ctx, &x.who, x.field("msgId"))
}
