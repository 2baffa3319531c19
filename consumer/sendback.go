package consumer

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

// sendBackTimeout limits one request, as in the Java client.
const sendBackTimeout = 5 * time.Second

// retryDelay is the delay level of a first retry; each further one is a level higher.
const retryDelay = 3

// errNotSynced means that a broker has stored a copy, but a power cut may still take it. So the consumer keeps the message.
var errNotSynced = errors.New("the copy is stored, but the broker's disk has not confirmed it")

// sendBack calls trySendBack and records the outcome.
func (c *Consumer) sendBack(ctx context.Context, m *message.Received, level int32) error {
	return c.countSendBack(m, level, c.trySendBack(ctx, m, level))
}

// countSendBack counts a successful send-back or reports a failed one. It returns err.
func (c *Consumer) countSendBack(m *message.Received, level int32, err error) error {
	if err != nil {
		c.reportError("message not sent back", err, "broker", m.BrokerName, "offset", m.PhysicalOffset)
		return err
	}
	c.counters.sentBack.Add(1)
	if level < 0 || m.ReconsumeTimes >= c.opts.MaxReconsume {
		c.counters.dead.Add(1)
	}
	return nil
}

// trySendBack asks the message's broker to redeliver it. If that fails, it sends a copy to the retry topic on any broker.
func (c *Consumer) trySendBack(ctx context.Context, m *message.Received, level int32) error {
	err := c.requestSendBack(ctx, m, level)
	if err == nil {
		return nil
	}
	times := m.ReconsumeTimes + 1
	if level < 0 { // brokers still retry at the limit itself
		times = max(times, c.opts.MaxReconsume+1)
	}
	if again := c.resend(ctx, m, times, level); again != nil {
		return errors.Join(err, again)
	}
	return nil
}

// requestSendBack asks the message's broker to copy the stored message to the retry or dead letter topic.
func (c *Consumer) requestSendBack(ctx context.Context, m *message.Received, level int32) error {
	addr, err := c.net.Master(m.BrokerName)
	if err != nil {
		return err
	}
	req := remoting.NewRequest(remoting.ConsumerSendMessageBack,
		remoting.Int("offset", m.PhysicalOffset), remoting.String("group", c.group), remoting.Int("delayLevel", int64(level)),
		remoting.String("originMsgId", m.ID()), remoting.String("originTopic", c.net.Namespace().Wrap(m.Topic)), remoting.Bool("unitMode", false),
		remoting.Int("maxReconsumeTimes", int64(c.opts.MaxReconsume)), remoting.String("bname", m.BrokerName))
	_, err = c.net.DoWithin(ctx, sendBackTimeout, addr, req)
	return err
}

// sendBackDamaged moves a message with a wrong body CRC to the dead letter queue. It never sends the damaged body itself.
func (c *Consumer) sendBackDamaged(ctx context.Context, m *message.Received) error {
	err := c.requestSendBack(ctx, m, -1)
	if _, refused := errors.AsType[*network.BrokerError](err); refused {
		err = fmt.Errorf("%w: %w", errRejected, err)
	}
	return c.countSendBack(m, -1, err)
}

// resend sends a copy of m to the retry topic with the retry count times. At the retry limit, the broker stores it in the
// dead letter queue.
func (c *Consumer) resend(ctx context.Context, m *message.Received, times, level int32) error {
	r, err := c.net.Route(ctx, c.retry, nil)
	if err != nil {
		return err
	}
	if len(r.Write) == 0 {
		return fmt.Errorf("%w: %s has no queue to write to", client.ErrNoRoute, c.retry)
	}
	properties, err := c.retryProperties(m, times, level)
	if err != nil {
		return fmt.Errorf("%w: %w", errRejected, err)
	}
	most := c.opts.MaxReconsume
	if level < 0 {
		times = max(times, most)
	}
	for _, q := range r.Write {
		addr, masterErr := c.net.Master(q.BrokerName)
		if err = masterErr; err != nil {
			continue
		}
		req := remoting.NewRequest(remoting.SendMessage,
			remoting.String("producerGroup", "CLIENT_INNER_PRODUCER"), remoting.String("topic", c.retry), remoting.String("defaultTopic", names.AutoCreateTopic),
			remoting.Int("defaultTopicQueueNums", 4), remoting.Int("queueId", int64(q.QueueID)), remoting.Int("sysFlag", 0),
			remoting.Int("bornTimestamp", time.Now().UnixMilli()), remoting.Int("flag", int64(m.Flag)),
			remoting.String("properties", string(properties)), remoting.Int("reconsumeTimes", int64(times)), remoting.Bool("unitMode", false),
			remoting.Int("maxReconsumeTimes", int64(most)), remoting.Bool("batch", false))
		req.Body = m.Body
		_, err = c.net.DoWithin(ctx, sendBackTimeout, addr, req)
		switch {
		case err == nil, client.HasCode(err, remoting.SlaveNotAvailable, remoting.FlushSlaveTimeout): // a send-back promises no slave either
			return nil
		case client.HasCode(err, remoting.FlushDiskTimeout): // a try at the next queue would only add a copy
			return fmt.Errorf("%w: %w", errNotSynced, err)
		case client.HasCode(err, remoting.MessageIllegal):
			err = fmt.Errorf("%w: %w", errRejected, err)
		}
	}
	return err
}

// retryProperties returns the copy's properties, with its origin and delay. The retry counts go in the request header.
// A retried message has WAIT=false, which the copy must not inherit.
func (c *Consumer) retryProperties(m *message.Received, times, level int32) (message.Properties, error) {
	p := m.Properties
	for _, name := range []string{message.PropertyTransactionPrepared, message.PropertyWait, property.ReconsumeTime, property.MaxReconsumeTimes} {
		p = p.Delete(name)
	}
	if level <= 0 {
		level = retryDelay + times - 1
	}
	origin, ok := p.Get(property.OriginMessageID)
	if !ok {
		origin = m.ID()
	}
	for _, v := range []struct{ name, value string }{
		{property.OriginMessageID, origin},
		{message.PropertyRetryTopic, c.net.Namespace().Wrap(m.Topic)},
		{message.PropertyDelay, strconv.Itoa(int(level))},
	} {
		var err error
		if p, err = p.Set(v.name, v.value); err != nil {
			return "", fmt.Errorf("property %s: %w", v.name, err)
		}
	}
	return p, nil
}
