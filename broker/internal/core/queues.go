package core

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/compactor"
	"github.com/rocketstore/rocketstore/internal/naming"
)

// bounds returns a queue's first and end offsets, or zeros for a missing queue. It includes every completed put,
// except those that a full disk keeps out of the queues.
func (c *state) bounds(ctx context.Context, topic string, id int32) (first, end int64, err error) {
	res, err := c.store.Get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: id, Offset: math.MaxInt64})
	return res.Min, res.Max, meta.UnlessDiskFull(err)
}

// storeTime returns a message's store time in Unix milliseconds, or 0 if the message cannot be read.
func (c *state) storeTime(ctx context.Context, q naming.Queue, offset int64) int64 {
	if offset < 0 {
		return 0
	}
	res, err := c.store.Get(ctx, rocketstore.GetRequest{Topic: q.Topic, QueueID: q.ID, Offset: offset, Max: 1})
	defer res.Release()
	if err != nil || len(res.Records) == 0 {
		return 0
	}
	return res.Records[0].StoreTimestamp
}

func (c *state) isCompacted(topic string) bool { return compactor.Of(c.store).Has(topic) }

// isArchived reports whether the records of a topic may carry positions in an archive as their physical offsets.
func (c *state) isArchived(topic string) bool { return c.tiered[topic] || c.isCompacted(topic) }

// rawOf returns the record at a physical offset, unless the topic is archived and the record is of another.
func (c *state) rawOf(topic string, offset int64) ([]byte, error) {
	raw, err := c.store.RawAt(offset)
	if err == nil && c.isArchived(topic) {
		if r, err := commitlog.Decode(raw); err != nil || !belongsTo(r.Message(), topic) {
			return nil, rocketstore.ErrNotFound
		}
	}
	return raw, err
}
