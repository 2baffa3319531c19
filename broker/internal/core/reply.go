package core

import (
	"context"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/message"
)

// Properties of a reply.
const (
	propertyReplyTo  = "REPLY_TO_CLIENT"
	propertyPushTime = "PUSH_REPLY_TIME"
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
		err = c.pushReply(ctx, s, push)
	}
	if err != nil {
		c.traffic.SendsRefused.Add(1)
		return Sent{}, err
	}
	return c.send(who, s)
}

// pushReply sends a reply to its client and waits for the acknowledgment.
func (c *Sends) pushReply(ctx context.Context, s *SendRequest, push Push) error {
	id, ok := s.Properties.Get(propertyReplyTo)
	if !ok {
		return refusal.Invalid.Errorf("%s is null, can not reply message", propertyReplyTo)
	}
	client := c.clients.Producer(id)
	if client == nil {
		return refusal.Invalid.Errorf("push reply message fail, channel of <%s> not found.", id)
	}
	now := time.Now().UnixMilli()
	properties, err := s.Properties.Set(propertyPushTime, strconv.FormatInt(now, 10))
	if err != nil {
		return refusal.IllegalMessage.Errorf("%v", err)
	}
	if err := push(ctx, client, properties, now); err != nil {
		c.log.Warn("client did not accept the reply", "client", id, "err", err)
		return refusal.Invalid.Errorf("push reply message to %s fail.", id)
	}
	return nil
}
