package consumer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/message"
)

// Serve handles the administrative requests that brokers forward to a consumer.
func (c member) Serve(ctx context.Context, req *remoting.Command) *remoting.Command {
	switch req.Code {
	case remoting.ResetConsumerOffset:
		return c.serveReset(ctx, req)
	case remoting.GetConsumerStatus:
		return req.ReplyWith(c.appendStatus(nil, req.Fields.Get("topic")))
	case remoting.GetConsumerRunningInfo:
		return req.ReplyWith(c.appendRunningInfo(nil))
	case remoting.ConsumeMessageDirectly:
		return c.serveDirectly(req)
	}
	return remoting.NotSupported(req)
}

// serveReset moves queues to the offsets that an administrator chose.
func (c *Consumer) serveReset(ctx context.Context, req *remoting.Command) *remoting.Command {
	offsets, err := route.ParseOffsets(req.Body)
	if err != nil {
		return req.Refuse(remoting.SystemError, "%v", err)
	}
	moved := map[Queue]int64{}
	for _, p := range c.held() {
		if offset, ok := offsets[p.queue]; ok {
			c.opts.Logger.Info("offset reset", "queue", p.queue.String(), "from", p.at.Load(), "to", offset)
			p.reset(offset)
			moved[p.queue] = offset
		}
	}
	if len(moved) > 0 {
		if err := c.store.write(ctx, moved, true); err != nil {
			return req.Refuse(remoting.SystemError, "%v", err)
		}
	}
	return req.Reply(remoting.Success)
}

// appendStatus appends the body of a status response: the offsets of a topic's queues.
func (c *Consumer) appendStatus(b []byte, topic string) []byte {
	table := fastjson.OpenObject(append(b, `{"consumerTable":{},"messageQueueTable":`...))
	for _, p := range c.Progress() {
		if topic == "" || p.Queue.Topic == topic {
			table.B = strconv.AppendInt(route.QueueKey(&table, p.Queue), p.Committed, 10)
		}
	}
	return append(table.Close(), '}')
}

// appendRunningInfo appends the body of a running-info response.
func (c *Consumer) appendRunningInfo(b []byte) []byte {
	const state = `{"commitOffset":%d,"cachedMsgCount":%d,"droped":false,"lastConsumeTimestamp":0,"lastLockTimestamp":0,` +
		`"lastPullTimestamp":0,"locked":%t,"transactionMsgCount":0,"tryUnlockTimes":0}`
	table := fastjson.OpenObject(append(b, `{"mqTable":`...))
	for _, p := range c.Progress() {
		table.B = fmt.Appendf(route.QueueKey(&table, p.Queue), state, p.Committed, p.Cached, c.locksQueues())
	}
	o := fastjson.OpenObject(append(table.Close(), `,"properties":`...))
	o.Text("PROP_CLIENT_VERSION", "V4_9_7")
	o.Text("PROP_CONSUME_ORDERLY", strconv.FormatBool(c.opts.Orderly))
	o.Text("PROP_CONSUME_TYPE", "CONSUME_PASSIVELY")
	o.Text("PROP_CONSUMER_START_TIMESTAMP", strconv.FormatInt(c.started.UnixMilli(), 10))
	o.Text("PROP_THREADPOOL_CORE_SIZE", strconv.Itoa(c.opts.Workers))
	b = append(o.Close(), `,"statusTable":{},"subscriptionSet":`...)
	b = fastjson.AppendArray(b, c.subscriptions(), client.AppendSubscription)
	return append(b, '}')
}

// serveDirectly passes one message chosen by an administrator to the listener and returns the outcome. No offset changes.
func (c *Consumer) serveDirectly(req *remoting.Command) *remoting.Command {
	for m, err := range client.DecodeRecords(req.Body, c.net.Options().MaxBody) {
		if err != nil {
			return req.Refuse(remoting.SystemError, "%v", err)
		}
		m.BrokerName = req.Fields.Get("brokerName")
		b := &Batch{Queue: Queue{Topic: m.Topic, BrokerName: m.BrokerName, QueueID: m.QueueID}, Messages: []*message.Received{m}, acked: -1}
		c.restoreTopic(m)
		begun := time.Now()
		result, remark := "CR_SUCCESS", ""
		if c.byLoop {
			return req.Refuse(remoting.SystemError, "this consumer has no listener")
		}
		if err = c.guard(b); err != nil {
			result, remark = "CR_LATER", err.Error()
		}
		if errors.Is(err, ErrPanic) {
			result = "CR_THROW_EXCEPTION"
		}
		resp := req.Reply(remoting.Success)
		body := fastjson.AppendString([]byte(`{"autoCommit":true,"consumeResult":`), result)
		body = strconv.AppendBool(append(body, `,"order":`...), c.opts.Orderly)
		body = fastjson.AppendString(append(body, `,"remark":`...), remark)
		body = strconv.AppendInt(append(body, `,"spentTimeMills":`...), time.Since(begun).Milliseconds(), 10)
		resp.Body = append(body, '}')
		return resp
	}
	return req.Refuse(remoting.SystemError, "no message in the request")
}
