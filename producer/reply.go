package producer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
)

// Request sends a message and waits for a consumer's [Reply]. The reply expires at the context's deadline, or after
// SendTimeout if there is none. Request returns the errors of [Producer.Send], or [ErrTimeout] if no reply arrives.
// Consumers also get an unconfirmed request, so Request still waits, and returns the reply together with [ErrUnconfirmed].
func (p *Producer) Request(ctx context.Context, m *message.Message) (*message.Received, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(p.opts.SendTimeout)
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	if m == nil {
		return nil, fmt.Errorf("%w: no message", ErrInvalidMessage)
	}
	if err := cmp.Or(p.checkTopic(p.client.Namespace().Wrap(m.Topic)), p.checkBody(m)); err != nil {
		return nil, err
	}
	id := rand.Text() // an account that could guess it could claim the reply
	asked := *m
	for _, pair := range [][2]string{
		{property.CorrelationID, id},
		{property.ReplyToClient, p.client.ID()},
		{property.ReplyTTL, strconv.FormatInt(time.Until(deadline).Milliseconds(), 10)},
	} {
		var err error
		if asked.Properties, err = asked.Properties.Set(pair[0], pair[1]); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalidMessage, err)
		}
	}
	p.locals.Add(1) // a shutdown waits for the reply too
	defer p.subtract(&p.locals, 1)
	answer := make(chan *message.Received, 1)
	p.requests.Store(id, answer)
	defer p.requests.Delete(id)
	if err := p.announce(ctx, asked.Topic); err != nil {
		return nil, err
	}
	_, err := p.Send(ctx, &asked)
	if err != nil && !errors.Is(err, ErrUnconfirmed) {
		return nil, err
	}
	received, waitErr := p.awaitReply(ctx, m.Topic, answer)
	if err == nil {
		return received, waitErr
	}
	return received, errors.Join(err, waitErr)
}

func (p *Producer) awaitReply(ctx context.Context, topic string, answer <-chan *message.Received) (*message.Received, error) {
	select {
	case r := <-answer:
		return r, nil
	case <-p.ctx.Done():
		return nil, ErrClosed
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: reply to a message of topic %s: %w", ErrTimeout, topic, ctx.Err())
	}
}

// announce registers this client with the topic's brokers, which could not deliver the reply otherwise.
func (p *Producer) announce(ctx context.Context, topic string) error {
	r, err := p.route(ctx, p.client.Namespace().Wrap(topic))
	if err != nil {
		return err
	}
	for _, q := range r.Write {
		if addr, err := p.client.Master(q.BrokerName); err == nil && p.client.Version(addr) == 0 {
			p.client.Heartbeat(ctx)
			break
		}
	}
	return nil
}

// TakeReply implements client.Producer.
func (p member) TakeReply(m *message.Received) bool {
	c, ok := p.requests.LoadAndDelete(m.Property(property.CorrelationID))
	if ok {
		c.(chan *message.Received) <- m
	}
	return ok
}

// Reply builds the reply to a message from [Producer.Request]. The consumer sends the reply with its own producer. The
// error matches [ErrInvalidMessage] if the message is not a request.
func Reply(to *message.Received, body []byte) (*message.Message, error) {
	cluster := to.Property(message.PropertyCluster)
	id, client := to.Property(property.CorrelationID), to.Property(property.ReplyToClient)
	if cluster == "" || id == "" || client == "" {
		return nil, fmt.Errorf("%w: message %s is not a request", ErrInvalidMessage, to.ID())
	}
	m := &message.Message{Topic: cluster + "_REPLY_TOPIC", Body: body}
	pairs := []string{
		property.MessageType, replyType, property.CorrelationID, id, property.ReplyToClient, client,
	}
	if ttl := to.Property(property.ReplyTTL); ttl != "" {
		pairs = append(pairs, property.ReplyTTL, ttl)
	}
	var err error
	m.Properties, err = message.NewProperties(pairs...)
	return m, err
}
