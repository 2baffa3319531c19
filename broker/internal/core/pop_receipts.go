package core

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/pop"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/state/origin"
)

// Receipt is a consumer's right to settle a popped message.
type Receipt = jobs.Receipt

// Ack finishes messages. Unless all succeed, each has a result for every receipt. It may be repeated within the invisible time.
func (c *Pops) Ack(ctx context.Context, who *Caller, group, topic string, receipts []Receipt) (each []error, err error) {
	if err := c.admitReceipts(ctx, who, group, topic, receipts...); err != nil {
		return nil, err
	}
	return c.ack(ctx, who, pop.Key{Topic: topic, Group: group}, receipts), nil
}

// ack is Ack for admitted receipts.
func (c *Pops) ack(ctx context.Context, who *Caller, k pop.Key, receipts []Receipt) (each []error) {
	left, err := c.ackMany(ctx, who, k, receipts)
	if err != nil {
		return slices.Repeat([]error{popRefusal(err)}, len(receipts))
	}
	for _, i := range left {
		err := c.settle(ctx, who, k, receipts[i], func(l jobs.Lease) error { return l.Ack(ctx) })
		if err == nil || errors.Is(err, jobs.ErrSettled) {
			continue
		}
		if each == nil {
			each = make([]error, len(receipts))
		}
		each[i] = popRefusal(err)
	}
	return each
}

// ackMany finishes messages with one wait for the disk, and returns the positions of the receipts that it has left.
func (c *Pops) ackMany(ctx context.Context, who *Caller, k pop.Key, receipts []Receipt) (left []int, err error) {
	if len(receipts) == 0 {
		return nil, nil
	}
	err = c.withQueue(who, k, receipts[0], func(q *pop.Queue) (err error) {
		left, err = q.AckMany(ctx, receipts)
		return err
	})
	return left, err
}

// Change makes a message come again after a time, unless it is acknowledged with the new receipt. It ends a renewal.
func (c *Pops) Change(ctx context.Context, who *Caller, group, topic string, r Receipt, invisible time.Duration) (next Receipt, err error) {
	if err := cmp.Or(c.admitReceipts(ctx, who, group, topic, r), checkInvisible(invisible)); err != nil {
		return next, err
	}
	err = c.settle(ctx, who, pop.Key{Topic: topic, Group: group}, r, func(l jobs.Lease) (err error) {
		next, err = l.Change(ctx, invisible)
		return err
	})
	return next, popRefusal(err)
}

// Reject finishes a message and stores its dead letter, both or neither.
func (c *Pops) Reject(ctx context.Context, who *Caller, group, topic string, r Receipt) error {
	if err := c.admitReceipts(ctx, who, group, topic, r); err != nil {
		return err
	}
	k := pop.Key{Topic: topic, Group: group}
	if err := c.settle(ctx, who, k, r, func(l jobs.Lease) error { return l.Reject(ctx) }); err != nil {
		return popRefusal(err)
	}
	c.listCopies(k)
	return nil
}

// admitReceipts admits a caller that may read the messages of some receipts.
func (c *Pops) admitReceipts(ctx context.Context, who *Caller, group, topic string, receipts ...Receipt) error {
	err := c.admit(ctx, who, readerOf(topic).in(group))
	if err == nil && !c.topics.Serves(topic) {
		return noTopic(topic)
	}
	if err != nil || who.account == nil || !origin.Derived(topic) {
		return err
	}
	for _, r := range receipts {
		stored := topic
		if r.Source != 0 {
			stored = jobs.RetryTopic(topic, group)
		}
		if _, err := c.originFilterFor(who.account, stored, group).pass(ctx, r.QueueID, r.Offset, r.Offset+1); err != nil {
			return err
		}
	}
	return nil
}

// settle calls f with the lease of a receipt.
func (c *Pops) settle(ctx context.Context, who *Caller, k pop.Key, r Receipt, f func(jobs.Lease) error) error {
	return c.withQueue(who, k, r, func(q *pop.Queue) error {
		l, err := q.Find(ctx, r)
		overtaken := false // by another request with the same receipt
		if err == nil {
			err = f(l)
			overtaken = errors.Is(err, jobs.ErrExpired)
		}
		if overtaken {
			_, why := q.Find(ctx, r)
			err = cmp.Or(why, err)
		}
		return err
	})
}

// withQueue calls f with the work queue of a receipt, and again if that was closed meanwhile.
func (c *Pops) withQueue(who *Caller, k pop.Key, r Receipt, f func(*pop.Queue) error) error {
	for {
		q, err := c.queueOf(who.Owner(), k, r)
		if err != nil {
			return err
		}
		err = f(q)
		q.Release()
		if !q.Closed() || !errors.Is(err, rocketstore.ErrClosed) {
			return err
		}
	}
}

// popRefusal gives an error of a work queue its kind.
func popRefusal(err error) error {
	switch {
	case errors.Is(err, consensus.ErrNotLeader):
		return refusal.Deposed.Errorf(deposedRemark)
	case errors.Is(err, jobs.ErrNoMessage):
		return refusal.NoMessage.Errorf("%v", err)
	case errors.Is(err, jobs.ErrExpired):
		return refusal.Expired.Errorf("%v", err)
	}
	return err
}
