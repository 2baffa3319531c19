package core

import (
	"context"
	"errors"
	"math"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// get is [rocketstore.Store.Get] as RocketMQ answers: a queue whose name no message can have is merely unknown.
func (c *state) get(ctx context.Context, req rocketstore.GetRequest) (rocketstore.GetResult, error) {
	res, err := c.store.Get(ctx, req)
	if res.Status == rocketstore.NoMatchedLogicQueue { // the only error with this status is about the name
		return res, nil
	}
	return res, err
}

// bounds returns a queue's first and end offsets, or zeros for a missing queue. It includes every completed put,
// except those that a full disk keeps out of the queues.
func (c *state) bounds(ctx context.Context, topic string, id int32) (first, end int64, err error) {
	res, err := c.get(ctx, rocketstore.GetRequest{Topic: topic, QueueID: id, Offset: math.MaxInt64})
	return res.Min, res.Max, meta.UnlessDiskFull(err)
}

// storeTime returns a message's store time in Unix milliseconds, or 0 if the message cannot be read.
func (c *state) storeTime(ctx context.Context, q names.Queue, offset int64) int64 {
	if offset < 0 {
		return 0
	}
	res, err := c.get(ctx, rocketstore.GetRequest{Topic: q.Topic, QueueID: q.ID, Offset: offset, Max: 1})
	defer res.Release()
	if err != nil || len(res.Records) == 0 {
		return 0
	}
	return res.Records[0].StoreTimestamp
}

func (c *state) isCompacted(topic string) bool {
	return c.parts().Compactor().Has(topic)
}

// isArchived reports whether the records of a topic may carry positions in an archive as their physical offsets.
func (c *state) isArchived(topic string) bool { return c.tiered[topic] || c.isCompacted(topic) }

// rawOf returns the record at a physical offset if the caller may read it. If the topic is archived, the record must be of that topic.
func (c *state) rawOf(who *Caller, topic string, offset int64) ([]byte, error) {
	raw, err := c.parts().RawAt(offset)
	if err != nil {
		return nil, err
	}
	r, err := commitlog.Decode(raw)
	if err != nil || string(r.Topic) == names.CatalogTopic { // values are not for clients
		return nil, rocketstore.ErrNotFound
	}
	if c.isArchived(topic) && !belongsTo(r.Message(), topic) {
		return nil, rocketstore.ErrNotFound
	}
	if err := c.checkRead(who.account, string(r.Topic), borrow(r.Properties)); err != nil {
		return nil, c.deny(err)
	}
	return raw, nil
}

// visit calls f for the records of one read, until it fails. It returns the queue offset after them, and passes over damage.
func (c *state) visit(ctx context.Context, req rocketstore.GetRequest, f func(r *commitlog.Record, offset int64) error) (next int64, err error) {
	res, err := c.get(ctx, req)
	defer res.Release()
	if err != nil && !errors.Is(err, rocketstore.ErrCorrupt) {
		return req.Offset, err
	}
	return max(res.Next, req.Offset+1), mappedfile.Guard(derive.CommitLogDir, func() error {
		for i := range res.Records {
			if err := f(&res.Records[i], res.Offsets[i]); err != nil {
				return err
			}
		}
		return nil
	})
}
