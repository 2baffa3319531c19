package core

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Limits of a query's result. The first record is always included.
const (
	maxQueried      = 64
	maxQueriedBytes = 4 << 20
	maxUniqueHits   = 32
)

// Queried is the result of a query.
type Queried struct {
	Records []byte // as stored, newest first
	// The store time and the physical offset of the last indexed message.
	IndexTime, IndexOffset int64
}

// Query returns a topic's records with a key, or with a unique id.
func (c *Reads) Query(ctx context.Context, who *Caller, q rocketstore.QueryRequest, unique bool) (found Queried, err error) {
	if err := c.admit(ctx, who, readerOf(q.Topic).as(access.Sub|access.Get).readOnly()); err != nil {
		return found, err
	}
	q.Max = min(q.Max, maxQueried)
	if unique {
		q.Max = maxUniqueHits
	}
	if q.Key != "" && q.Max > 0 && q.End > 0 && q.End >= q.Begin { // the store treats an end of 0 as unlimited
		found.Records, err = c.queryRecords(ctx, q, who.account)
	}
	if len(found.Records) > 0 {
		found.IndexTime, found.IndexOffset = c.parts().IndexEnd()
	}
	return found, err
}

// queryRecords returns the concatenated results of a query. It skips damaged records and those that the account may
// not read.
func (c *Reads) queryRecords(ctx context.Context, q rocketstore.QueryRequest, a *acl.Account) (body []byte, err error) {
	for r, err := range c.store.Query(ctx, q) {
		if errors.Is(err, rocketstore.ErrCorrupt) {
			c.log.Error("message cannot be read", "topic", q.Topic, "key", q.Key, "err", err)
			continue
		}
		if errors.Is(err, rocketstore.ErrDiskFull) {
			continue // the older records follow
		}
		if errors.Is(err, consumequeue.ErrName) {
			break // RocketMQ finds nothing
		}
		if err != nil {
			return nil, err
		}
		if c.checkRead(a, string(r.Topic), message.Properties(r.Properties)) != nil {
			continue
		}
		if len(body) > 0 && len(body)+int(r.Size) > maxQueriedBytes {
			break
		}
		body = r.AppendTo(body)
	}
	return body, nil
}

// Record returns the record at a physical offset, which is the second part of an offset id. The topic may be empty.
func (c *Reads) Record(ctx context.Context, who *Caller, topic string, offset int64) ([]byte, error) {
	if err := c.admit(ctx, who, anyAccount().and(c.toRead(offset)).as(access.Get).readOnly()); err != nil {
		return nil, err
	}
	raw, err := c.rawOf(who, topic, offset)
	if errors.Is(err, rocketstore.ErrNotFound) || errors.Is(err, rocketstore.ErrCorrupt) {
		return nil, refusal.Invalid.Errorf("can not find message by the offset, %d", offset)
	}
	return raw, err
}

// maxListedUnits limits the result of Units.
const maxListedUnits = 10_000

// UnitsRequest asks for the units of a queue from an offset on.
type UnitsRequest struct {
	names.Queue
	Offset int64
	Count  int32
	Group  string // may be empty
}

// Unit is an entry of a consume queue.
type Unit struct {
	PhysicalOffset, TagsCode int64
	Size                     int32
}

// Units is a part of a consume queue.
type Units struct {
	Min, Max     int64
	List         []Unit
	Subscription *clients.Subscription // of the request's group, or nil
}

// Units lists the units of a queue.
func (c *Reads) Units(ctx context.Context, who *Caller, ask UnitsRequest) (*Units, error) {
	toSeeGroup := func(n *acl.Needs) { n.Ask(access.Group, ask.Group, access.Get) }
	if err := c.admit(ctx, who, readerOf(ask.Topic).and(toSeeGroup).as(access.Get).readOnly()); err != nil {
		return nil, err
	}
	get := rocketstore.GetRequest{Topic: ask.Topic, QueueID: ask.ID, Offset: ask.Offset, Max: 1}
	first, end, err := c.bounds(ctx, get.Topic, get.QueueID)
	if err != nil {
		return nil, err
	}
	if get.Offset < first || get.Offset >= end {
		return nil, fmt.Errorf("queue %d of %s has no offset %d: it starts at %d and ends at %d", get.QueueID, get.Topic, get.Offset, first, end)
	}
	var tagsCode int64
	get.Filter = func(code int64) bool { // only the filter sees a unit's tags code
		tagsCode = code
		return true
	}
	units := &Units{Min: first, Max: end}
	for count := min(ask.Count, maxListedUnits); count > 0 && get.Offset < end; count-- {
		if who.account != nil && origin.Derived(get.Topic) { // a unit shows the code of a tag
			if _, err := c.originFilterFor(who.account, get.Topic, "").pass(ctx, get.QueueID, get.Offset, get.Offset+1); err != nil {
				return nil, err
			}
		}
		res, err := c.get(ctx, get)
		if err != nil {
			return nil, err
		}
		for _, r := range res.Records {
			units.List = append(units.List, Unit{r.PhysicalOffset, tagsCode, r.Size})
		}
		get.Offset = res.Next
		res.Release()
	}
	units.Subscription, _, _ = c.clients.Subscription(ask.Group, ask.Topic)
	return units, nil
}
