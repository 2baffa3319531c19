package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/service/halftx"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Transactions are the operations on prepared messages.
type Transactions struct{ *state }

// EndRequest is a producer's word on a transaction.
type EndRequest struct {
	rocketstore.TransactionEnd
	Unknown bool // the producer does not know the outcome yet
	// If Topic is set, the prepared message must have this topic and key. An offset alone may name another message on
	// another broker, or after a power cut.
	Topic, UniqueKey string
}

// End commits or rolls back a transaction. It needs the right to send to the prepared message's topic.
func (c *Transactions) End(ctx context.Context, who *Caller, end EndRequest) error {
	if err := c.admitEnd(ctx, who, &end); err != nil || end.Unknown {
		return err
	}
	_, err := c.store.EndTransaction(context.WithoutCancel(ctx), end.TransactionEnd) // even if the connection closes
	return c.answerEnd(&end, err)
}

// admitEnd returns an error unless the caller may end the transaction.
func (c *Transactions) admitEnd(ctx context.Context, who *Caller, end *EndRequest) error {
	var unplaced error
	toSend := func(n *acl.Needs) {
		var topic string
		topic, unplaced = c.topicOf(context.WithoutCancel(ctx), end)
		n.Topic(topic, acl.Pub)
	}
	if err := c.admit(ctx, who, anyAccount().and(toSend)); err != nil || end.Unknown {
		return err
	}
	if unplaced != nil || end.Topic == "" {
		return unplaced
	}
	return c.checkPrepared(end)
}

// answerEnd turns the store's error for an end into the broker's.
func (c *Transactions) answerEnd(end *EndRequest, err error) error {
	switch {
	case errors.Is(err, rocketstore.ErrTooLate):
		return refusal.IllegalOperation.Errorf("%v", err)
	case errors.Is(err, rocketstore.ErrMessageIllegal): // the transaction stays open, and clients ignore the response
		c.log.Warn("commit refused", "group", end.ProducerGroup, "offset", end.PreparedOffset, "err", err)
		return refusal.IllegalMessage.Errorf("%v", err)
	case errors.Is(err, rocketstore.ErrAlreadyEnded): // a repeated commit succeeds
	case errors.Is(err, rocketstore.ErrSyncTimeout):
		return refusal.Unavailable.Errorf("the end of the transaction is stored, but the disk has not synced it in time; send it again")
	case errors.Is(err, rocketstore.ErrNoPrepared), errors.Is(err, rocketstore.ErrWrongGroup), errors.Is(err, rocketstore.ErrWrongNumber):
		return refusal.NoTransaction.Errorf("%v", err)
	case err != nil:
		return err
	}
	return nil
}

// checkPrepared refuses a request whose offset leads to another message than the one that it names.
func (c *Transactions) checkPrepared(end *EndRequest) error {
	m, err := c.parts().MessageAt(end.PreparedOffset)
	if err != nil && !errors.Is(err, rocketstore.ErrNotFound) {
		return err
	}
	matches := err == nil && origin.Topic(m.Topic, m.Properties) == end.Topic && m.Property(message.PropertyUniqueKey) == end.UniqueKey
	if !matches {
		return refusal.NoTransaction.Errorf("this broker has no such transaction in topic %s: use the id from the send or from a check", end.Topic)
	}
	return nil
}

// topicOf returns the topic of the transaction that a request would end. It waits for dispatch, because only then can the store
// tell a prepared message from a look-alike within a body.
func (c *Transactions) topicOf(ctx context.Context, end *EndRequest) (string, error) {
	m, err := c.parts().MessageAt(end.PreparedOffset)
	if start, _ := c.store.Bounds(); errors.Is(err, rocketstore.ErrNotFound) && 0 <= end.PreparedOffset && end.PreparedOffset < start {
		return c.topicOfCopy(ctx, end.Number)
	}
	if errors.Is(err, rocketstore.ErrNotFound) || errors.Is(err, rocketstore.ErrCorrupt) {
		return "", errNoPrepared
	}
	if err != nil {
		return "", err
	}
	_, _, err = c.bounds(ctx, m.Topic, m.QueueID)
	return origin.Topic(m.Topic, m.Properties), err
}

var errNoPrepared = refusal.NoTransaction.Errorf("%v", rocketstore.ErrNoPrepared)

// topicOfCopy is topicOf for a half message that retention has deleted. The store then ends its open copy.
func (c *Transactions) topicOfCopy(ctx context.Context, number int64) (topic string, err error) {
	for t, err := range c.store.OpenTransactions(ctx) {
		if err != nil {
			return "", err
		}
		if m, err := c.parts().MessageAt(t.PhysicalOffset); err == nil && m.Property(message.PropertyPreparedQueueOffset) == strconv.FormatInt(number, 10) {
			topic = origin.Topic(m.Topic, m.Properties) // the last copy counts
		}
	}
	if topic == "" {
		return "", errNoPrepared
	}
	return topic, nil
}

// Resume reopens a transaction that was given up, so that its producers are checked again. It takes the message's offset id.
func (c *Transactions) Resume(ctx context.Context, who *Caller, id string) error {
	_, offset, err := message.ParseOffsetID(id)
	r := administrator()
	if err == nil {
		r = anyAccount().as(access.Update).and(func(n *acl.Needs) {
			m, err := c.parts().MessageAt(offset)
			n.Admin = err != nil
			if err == nil {
				n.Manage(access.Topic, origin.Topic(m.Topic, m.Properties), access.Update)
				c.needOriginal(n, m.Topic, m.Properties, acl.Sub)
			}
		})
	}
	if err := cmp.Or(c.admit(ctx, who, r), err); err != nil {
		return err
	}
	m, err := c.parts().MessageAt(offset)
	if err != nil {
		return err
	}
	text, _ := m.Properties.Get(message.PropertyRealQueueID)
	queue, err := strconv.ParseInt(text, 10, 32)
	if m.Topic != names.GiveUpTopic || err != nil {
		return fmt.Errorf("message %s is not an abandoned transaction: want the offset id of a message in %s", id, names.GiveUpTopic)
	}
	if engine, ok := c.parts().Transactions().(*halftx.Engine); ok {
		if err := engine.CheckGivenUp(ctx, offset); err != nil {
			return fmt.Errorf("message %s cannot be resumed, unless it is still given up: %w", id, err)
		}
	}
	m.Topic, m.QueueID, m.SysFlag = origin.Topic(m.Topic, m.Properties), int32(queue), m.SysFlag.WithTransaction(message.FlagPrepared)
	m.Properties = m.Properties.Delete(message.PropertyTransactionCheckTimes).Delete(message.PropertyPreparedQueueOffset)
	if _, err := c.parts().Put(ctx, m, assembly.Again); err != nil {
		return err
	}
	c.audit(who, "transaction reopened", "topic", m.Topic, "offset", offset)
	return nil
}
