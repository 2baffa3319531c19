package core

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/message"
)

// Push hands a reply to the client that waits for it, and returns when the client has accepted it. The time is in Unix milliseconds.
type Push func(ctx context.Context, to clients.Session, properties message.Properties, at int64) error

// Reply pushes a consumer's reply to the waiting client, and stores the reply only if the client accepts it.
func (c *Sends) Reply(ctx context.Context, who *Caller, s *SendRequest, push Push) (Sent, error) {
	if err := c.admit(ctx, who, c.ruleFor(s)); err != nil {
		return Sent{}, err
	}
	s.owner = who.Owner()
	_, err := c.topicForSend(s)
	if err == nil {
		err = c.pushReply(ctx, who, s, push)
	}
	if err != nil {
		c.traffic.SendsRefused.Add(1)
		return Sent{}, err
	}
	if c.settings().NoStoredReplies {
		return Sent{IDs: "0", QueueID: max(s.QueueID, 0)}, nil // as RocketMQ answers
	}
	return c.send(who, s)
}

// addRequest records whose message asks for a reply, if it does.
func (c *Sends) addRequest(s *SendRequest) {
	if c.acl == nil {
		return
	}
	if id, asks := s.Properties.Get(message.PropertyReplyToClient); asks {
		correlation, _ := s.Properties.Get(message.PropertyCorrelationID)
		c.clients.AddRequest(s.owner.Account, id, correlation)
	}
}

// requesterOf returns the client that a reply is meant for. It must have the right to read the reply.
func (c *Sends) requesterOf(who *Caller, id string, s *SendRequest) (clients.Session, error) {
	correlation, _ := s.Properties.Get(message.PropertyCorrelationID)
	candidates := c.clients.Requesters(id, correlation, who.Account())
	if len(candidates) == 0 {
		return nil, refusal.Invalid.Errorf("push reply message fail, channel of <%s> not found.", id)
	}
	toRead := readerOf(s.Topic).and(func(n *acl.Needs) { c.needOriginal(n, s.Topic, s.Properties, acl.Sub) })
	for _, m := range candidates {
		if c.mayGet(m, toRead) {
			return m.Session, nil
		}
	}
	return nil, c.deny(fmt.Errorf("not permitted: the account of client %.80q needs SUB on topic %q to get replies", id, s.Topic))
}

// pushReply sends a reply to its client and waits for the acknowledgment.
func (c *Sends) pushReply(ctx context.Context, who *Caller, s *SendRequest, push Push) error {
	id, ok := s.Properties.Get(message.PropertyReplyToClient)
	if !ok {
		return refusal.Invalid.Errorf("%s is null, can not reply message", message.PropertyReplyToClient)
	}
	client, err := c.requesterOf(who, id, s)
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	properties, err := s.Properties.Set(message.PropertyPushReplyTime, strconv.FormatInt(now, 10))
	if err != nil {
		return refusal.IllegalMessage.Errorf("%v", err)
	}
	if err := push(ctx, client, properties, now); err != nil {
		c.log.Warn("client did not accept the reply", "client", id, "err", err)
		return refusal.Invalid.Errorf("push reply message to %s fail.", id)
	}
	return nil
}
