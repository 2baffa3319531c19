package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// Query searches all brokers of a topic for messages with a key or unique id. Each broker returns at most limit messages
// stored between begin and end (Unix milliseconds; end 0 means no limit). Hash collisions are filtered out. If some
// brokers fail, Query returns their errors together with the other brokers' messages.
func (c *Client) Query(ctx context.Context, topic, key string, limit int, begin, end int64) ([]*message.Received, error) {
	r, err := c.Route(ctx, topic, nil)
	if err != nil {
		return nil, err
	}
	if end == 0 {
		end = math.MaxInt64
	}
	var found []*message.Received
	var errs []error
	for i := range r.Data.Brokers {
		b := &r.Data.Brokers[i]
		list, err := c.queryOne(ctx, b.SelectAddr(), remoting.NewRequest(remoting.QueryMessage,
			remoting.String("topic", topic), remoting.String("key", key), remoting.Int("maxNum", int64(limit)),
			remoting.Int("beginTimestamp", begin), remoting.Int("endTimestamp", end)))
		for _, m := range list {
			if m.Topic == topic && (m.Property(message.PropertyUniqueKey) == key || slices.Contains(m.Keys(), key)) {
				m.BrokerName = b.BrokerName
				found = append(found, m)
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("broker %s: %w", b.BrokerName, err))
		}
	}
	return found, errors.Join(errs...)
}

// queryOne queries one broker. An empty result is not an error.
func (c *Client) queryOne(ctx context.Context, addr string, req *remoting.Command) (list []*message.Received, err error) {
	resp, err := c.Do(ctx, addr, req)
	if HasCode(err, remoting.QueryNotFound, remoting.NoMessage) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for m, err := range DecodeRecords(resp.Body, c.opts.MaxBody) {
		if err != nil {
			return list, err
		}
		list = append(list, m)
	}
	return list, nil
}
