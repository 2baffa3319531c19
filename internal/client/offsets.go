package client

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/network"
)

// callMaster sends a request to the queue's master, or to a slave if there is no master.
func (c *Client) callMaster(ctx context.Context, q network.Queue, req *remoting.Command) (*remoting.Command, error) {
	addr, _, err := c.Broker(q.BrokerName, 0)
	if err != nil {
		return nil, err
	}
	return c.Do(ctx, addr, req)
}

func queueRequest(code int32, q network.Queue, fields ...remoting.Field) *remoting.Command {
	return remoting.NewRequest(code, append(fields, remoting.String("topic", q.Topic), remoting.Int("queueId", int64(q.QueueID)),
		remoting.String("bname", q.BrokerName))...)
}

// OffsetOf returns the offset in the response of a call, or the call's error.
func OffsetOf(resp *remoting.Command, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	f := resp.Fields.Reader()
	offset := f.Int64("offset")
	return offset, f.Err()
}

// Members returns the sorted client ids of a consumer group from one of the topic's brokers. An error means that the
// members are unknown, not that the group is empty.
func (c *Client) Members(ctx context.Context, topic, group string) ([]string, error) {
	r, err := c.Route(ctx, topic, nil)
	if err != nil {
		return nil, err
	}
	if len(r.Data.Brokers) == 0 {
		return nil, fmt.Errorf("%w: %s has no broker", ErrNoRoute, topic)
	}
	addr := r.Data.Brokers[rand.IntN(len(r.Data.Brokers))].SelectAddr()
	resp, err := c.Do(ctx, addr, remoting.NewRequest(remoting.GetConsumerListByGroup, remoting.String("consumerGroup", group)))
	if err != nil {
		return nil, err
	}
	var ids []string
	j := fastjson.NewReader(string(resp.Body))
	j.Member("consumerIdList", func() {
		j.Array(func() { ids = append(ids, j.Clone()) })
	})
	slices.Sort(ids)
	return slices.Compact(ids), j.End()
}

// Offset returns the group's stored offset for a queue. Only [ErrNoOffset] means that there is none.
func (c *Client) Offset(ctx context.Context, q network.Queue, group string) (int64, error) {
	offset, err := OffsetOf(c.callMaster(ctx, q, queueRequest(remoting.QueryConsumerOffset, q, remoting.String("consumerGroup", group))))
	if HasCode(err, remoting.QueryNotFound) {
		return 0, fmt.Errorf("%w: group %s, queue %v", ErrNoOffset, group, q)
	}
	return offset, err
}

// CommitOffset stores the group's offset for a queue. Unless wait is set, it does not wait for an acknowledgement.
func (c *Client) CommitOffset(ctx context.Context, q network.Queue, group string, offset int64, wait bool) error {
	req := queueRequest(remoting.UpdateConsumerOffset, q, remoting.String("consumerGroup", group), remoting.Int("commitOffset", offset))
	if wait {
		_, err := c.callMaster(ctx, q, req)
		return err
	}
	addr, _, err := c.Broker(q.BrokerName, 0)
	if err != nil {
		return err
	}
	return c.Oneway(ctx, addr, req)
}

// MaxOffset returns the offset that the queue's next message will have.
func (c *Client) MaxOffset(ctx context.Context, q network.Queue) (int64, error) {
	return OffsetOf(c.callMaster(ctx, q, queueRequest(remoting.GetMaxOffset, q)))
}

// MinOffset returns the offset of the queue's first message.
func (c *Client) MinOffset(ctx context.Context, q network.Queue) (int64, error) {
	return OffsetOf(c.callMaster(ctx, q, queueRequest(remoting.GetMinOffset, q)))
}

// OffsetAt returns the broker's offset for ms (Unix milliseconds). A 5.x broker finds the first message stored at or
// after that time. Older brokers find the nearest message.
func (c *Client) OffsetAt(ctx context.Context, q network.Queue, ms int64) (int64, error) {
	return OffsetOf(c.callMaster(ctx, q, queueRequest(remoting.SearchOffsetByTimestamp, q, remoting.Int("timestamp", ms))))
}

// OffsetSince returns the offset of the first message stored at or after ms, or the queue's end. It pulls one message
// for the group, because [Client.OffsetAt] may find the message before that time.
func (c *Client) OffsetSince(ctx context.Context, q network.Queue, group string, ms int64) (int64, error) {
	offset, err := c.OffsetAt(ctx, q, ms)
	if err != nil {
		return 0, err
	}
	resp, err := c.callMaster(ctx, q, queueRequest(remoting.PullMessage, q, // it neither commits nor waits
		remoting.String("consumerGroup", group), remoting.Int("queueOffset", offset), remoting.Int("maxMsgNums", 1),
		remoting.Int("sysFlag", remoting.PullSubscribe), remoting.String("subscription", "*"), remoting.String("expressionType", "TAG"),
		remoting.Int("subVersion", 0), remoting.Int("commitOffset", 0), remoting.Int("suspendTimeoutMillis", 0)))
	if HasCode(err, remoting.PullNotFound, remoting.PullRetryImmediately, remoting.PullOffsetMoved) {
		return offset, nil
	}
	if err != nil {
		return 0, err
	}
	for m := range DecodeRecords(resp.Body, c.Options().MaxBody) { //nolint:errcheck // a message with a damaged body still has its time
		if m != nil && m.StoreTimestamp < ms {
			return offset + 1, nil
		}
	}
	return offset, nil
}
