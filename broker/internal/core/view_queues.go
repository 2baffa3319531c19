package core

import (
	"context"
	"errors"
	"math"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// QueueBounds returns a queue's first and end offsets, or zeros for a missing queue.
func (c *View) QueueBounds(ctx context.Context, q names.Queue) (first, end int64, err error) {
	return c.bounds(ctx, q.Topic, q.ID)
}

// Search finds an offset by time, as the version that the broker reports does. 4.9.7 finds the nearest message. 5.3.3 finds
// the first message stored at or after the time, or the end; with upper, the last one stored at or before it.
func (c *View) Search(ctx context.Context, q names.Queue, at int64, upper bool) (int64, error) {
	upper = upper && c.dialect.ReportsAsV5
	if upper && at < math.MaxInt64 {
		at++
	}
	offset, err := c.store.OffsetAt(ctx, q.Topic, q.ID, at)
	if errors.Is(err, rocketstore.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	first, end, err := c.bounds(ctx, q.Topic, q.ID)
	if err != nil {
		return 0, err
	}
	switch {
	case offset <= first: // there is no earlier message
	case upper:
		offset--
	case !c.dialect.ReportsAsV5 && c.previousIsNearer(ctx, q, offset, end, at):
		offset--
	}
	return offset, nil
}

// previousIsNearer reports whether the message before offset is readable and at least as near to a time as the message
// at offset.
func (c *View) previousIsNearer(ctx context.Context, q names.Queue, offset, end, at int64) bool {
	before := c.storeTime(ctx, q, offset-1)
	if before == 0 || before >= at { // a read at a filler returns a later message
		return false
	}
	return offset >= end || at-before <= c.storeTime(ctx, q, offset)-at
}

// Earliest returns the store time of a queue's oldest message, or -1.
func (c *View) Earliest(ctx context.Context, q names.Queue) (int64, error) {
	first, _, err := c.bounds(ctx, q.Topic, q.ID)
	if err != nil {
		return 0, err
	}
	res, err := c.get(ctx, rocketstore.GetRequest{Topic: q.Topic, QueueID: q.ID, Offset: first, Max: 1})
	if err != nil {
		return 0, err
	}
	defer res.Release()
	at := int64(-1)
	if len(res.Records) > 0 {
		at = res.Records[0].StoreTimestamp
	}
	return at, nil
}

// Extent is what a queue holds.
type Extent struct {
	names.Queue
	First, End int64
	Changed    int64 // the store time of the last message
}

// Extents returns the extent of each queue of a topic.
func (c *View) Extents(ctx context.Context, topic string) (list []Extent, err error) {
	t, ok := c.topics.Get(topic)
	if !ok {
		return nil, noTopic(topic)
	}
	n := t.WriteQueues
	if c.dialect.ReportsAsV5 {
		n = max(n, t.ReadQueues)
	}
	for id := range n {
		first, end, err := c.bounds(ctx, topic, id)
		if err != nil {
			return nil, err
		}
		q := names.Queue{Topic: topic, ID: id}
		list = append(list, Extent{q, first, end, c.storeTime(ctx, q, end-1)})
	}
	return list, nil
}
