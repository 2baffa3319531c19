package core

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/origin"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/message"
)

// Retries holds the operation for messages that a consumer could not handle.
type Retries struct{ *state }

// firstRetryLevel is the delay level of the first retry; each further one has the next level.
const firstRetryLevel = 3

// RetryRequest names a failed message.
type RetryRequest struct {
	Offset     int64 // physical offset of the failed message
	Group      string
	Topic      string // as the consumer saw it; may be empty
	ID         string // its unique key, or else its offset id; may be empty
	Level      int32  // delay level; 0: by the number of retries, negative: to the dead letters at once
	MaxRetries int32  // negative: the group's limit
}

// Retry schedules another try of a failed message, or stores a dead letter after too many. After an error, a client sends the
// message to its retry topic itself.
func (c *Retries) Retry(ctx context.Context, who *Caller, s *RetryRequest) error {
	toRead := func(n *acl.Needs) {
		if len(c.archivesOf(s.Group, s.Topic)) == 0 { // otherwise the offset may mean another message
			c.toRead(s.Offset)(n)
		}
	}
	if err := c.admit(ctx, who, memberOf(s.Group).and(toRead)); err != nil {
		return err
	}
	err := c.retry(context.WithoutCancel(ctx), who, s)
	if errors.Is(err, errUnidentified) {
		return refusal.Unidentified.Errorf("look message by offset failed, %d: %v", s.Offset, err)
	}
	return err
}

func (c *Retries) retry(ctx context.Context, who *Caller, s *RetryRequest) error {
	g, known := c.groups.Get(s.Group)
	switch {
	case !known:
		return refusal.NoGroup.Errorf("subscription group not exist, %s", s.Group)
	case c.settings().Permission&config.PermWrite == 0:
		return refusal.Forbidden.Errorf("the broker[%s] sending message is forbidden", c.settings().AdvertisedIP)
	case g.RetryQueues <= 0:
		return nil // the group has no retries: drop the message
	}
	defer c.uses.enter(names.RetryPrefix + s.Group).RUnlock()
	t, err := c.ensureTopic(share.Owner{}, names.RetryPrefix+s.Group, g.RetryQueues)
	if err != nil {
		return err
	}
	if t.Perm&config.PermWrite == 0 {
		return refusal.Forbidden.Errorf("the topic[%s] sending message is forbidden", names.RetryPrefix+s.Group)
	}
	m, err := c.failed(ctx, s)
	if m == nil || err != nil {
		return err
	}
	if c.checkRead(who.account, m.Topic, m.Properties) != nil {
		return refusal.Forbidden.Errorf("no right to read this message")
	}
	restoreTopic(m, s.Group)
	from, last := m.Topic, m.ReconsumeTimes >= meta.RetryLimit(g.RetryMax, s.MaxRetries) || s.Level < 0
	if !last {
		// Consumers read only the topic's read queues.
		err = c.storeRetry(ctx, s, *m, rand.Int32N(max(min(g.RetryQueues, t.ReadQueues), 1)))
		if last = errors.Is(err, rocketstore.ErrMessageIllegal); last {
			c.log.Warn("cannot store the retry, storing a dead letter instead", "group", s.Group, "offset", s.Offset, "err", err)
		}
	}
	if last {
		err = c.storeDead(ctx, s, *m)
	}
	if err != nil {
		return err
	}
	c.traffic.CountRetry(from, s.Group)
	return nil
}

// failed returns a copy of the message that a request means, or nil if that needs no retry.
func (c *Retries) failed(ctx context.Context, s *RetryRequest) (*message.Message, error) {
	deleted := c.parts().Removals().DeletedAt(s.Topic) > 0
	if topics := c.archivesOf(s.Group, s.Topic); len(topics) > 0 {
		m, err := c.identify(ctx, s, topics)
		if err == nil {
			err = setOrigin(m, cmp.Or(s.ID, message.OffsetID(m.StoreHost, s.Offset)))
		} else if deleted && c.topics.Lacks(s.Topic) {
			return nil, nil
		}
		return m, err
	}
	m, err := c.consumed(s.Offset)
	if err == nil && deleted && !s.fits(m) { // the topic was compacted
		err = errUnidentified
	}
	if err != nil && c.wasRemoved(s) {
		return nil, nil // after an error, the client would store its own copy
	}
	return m, err
}

// restoreTopic gives a copy in a retry topic of POP its original topic, and removes what would be untrue in the next copy.
func restoreTopic(m *message.Message, group string) {
	if !origin.OfGroup(m.Topic) {
		m.Properties = m.Properties.Delete(reserved.Original)
	}
	if owner, named := m.Properties.Get(reserved.Owner); named {
		group, _, _ = strings.Cut(owner, " ")
	}
	if topic, ok := names.CutPopRetry(m.Topic, group); ok && origin.IsFor(group, m.Topic, m.Properties) {
		m.Topic = topic
	}
	m.Properties = reserved.ForRetry(m.Properties)
	if !origin.OfGroup(m.Topic) {
		m.Properties = m.Properties.Delete(message.PropertyRetryTopic) // it was forwarded with the message
	}
}

// wasRemoved reports whether a message is known to be trimmed, or deleted with its topic.
func (c *Retries) wasRemoved(s *RetryRequest) bool {
	k := c.parts().Removals()
	if k.HidesAt(s.Offset) {
		return true
	}
	return s.Offset >= 0 && s.Offset < k.DeletedAt(s.Topic)
}

// storeRetry stores a message for the next try. The error matches [rocketstore.ErrMessageIllegal] if there is no room for the
// properties that a retry needs.
func (c *Retries) storeRetry(ctx context.Context, s *RetryRequest, m message.Message, queue int32) error {
	if err := c.convertToRetry(&m, names.RetryPrefix+s.Group, queue, s.delay(&m)); err != nil {
		return err
	}
	_, err := c.parts().Put(ctx, &m, assembly.Again)
	return err
}

// storeDead stores a message as a dead letter.
func (c *Retries) storeDead(ctx context.Context, s *RetryRequest, m message.Message) error {
	if _, err := c.ensureTopic(share.Owner{}, names.DeadLetterPrefix+s.Group, 1); err != nil {
		return err
	}
	c.log.Info("message moved to the dead letters", "group", s.Group, "offset", s.Offset, "retries", m.ReconsumeTimes)
	if err := c.convertToRetry(&m, names.DeadLetterPrefix+s.Group, 0, 0); err != nil {
		return err
	}
	m.Properties = terminated(c.dialect, trimToFit(m.Properties))
	_, err := c.parts().Put(ctx, &m, assembly.Again)
	if errors.Is(err, rocketstore.ErrMessageIllegal) { // the put has left room only for the name of the topic
		m.Properties = terminated(c.dialect, m.Properties.Delete(message.PropertyWait).Delete(propertyOriginID).Delete(reserved.Original))
		_, err = c.parts().Put(ctx, &m, assembly.Again)
	}
	return err
}

// trimToFit removes retry properties until the rest fits into a record. A dead letter does not need them, and the
// original properties are known to fit.
func trimToFit(p message.Properties) message.Properties {
	for _, name := range []string{message.PropertyWait, reserved.Original, propertyOriginID, message.PropertyRetryTopic} {
		if len(p) > math.MaxInt16 {
			p = p.Delete(name)
		}
	}
	return p
}

// delay returns the delay level of the next retry. The store caps it at the highest level.
func (s *RetryRequest) delay(m *message.Message) int64 {
	if s.Level > 0 {
		return int64(s.Level)
	}
	return max(firstRetryLevel+int64(m.ReconsumeTimes), 1)
}

// consumed returns a copy of the message at a physical offset, unless consumers cannot see that message.
func (c *Retries) consumed(offset int64) (*message.Message, error) {
	m, err := c.parts().MessageAt(offset)
	if errors.Is(err, rocketstore.ErrNotFound) || errors.Is(err, rocketstore.ErrCorrupt) {
		return nil, refusal.Invalid.Errorf("look message by offset failed, %d", offset)
	}
	if err != nil {
		return nil, err
	}
	if !consumable(m) {
		return nil, refusal.Invalid.Errorf("look message by offset failed, %d: the message is not visible to consumers", offset)
	}
	return m, setOrigin(m, message.OffsetID(m.StoreHost, offset))
}

func consumable(m *message.Message) bool {
	kind := m.SysFlag.Transaction()
	return kind != message.FlagPrepared && kind != message.FlagRollback && !names.ReadByStore(m.Topic) && !names.OfTimers(m.Topic)
}

// setOrigin records the id of the first attempt.
func setOrigin(m *message.Message, id string) (err error) {
	if m.Property(propertyOriginID) == "" {
		m.Properties, err = m.Properties.Set(propertyOriginID, id)
	}
	return err
}

// Properties of a retried message.
const (
	propertyOriginID = "ORIGIN_MESSAGE_ID"
	waitNot          = "false"
)

// convertToRetry turns a consumed message into a retry or a dead letter. It clears the transaction flags, but not the
// transaction properties. The born time and host stay; so does the store host, except in 5.3.
func (c *Retries) convertToRetry(m *message.Message, topic string, queue int32, delay int64) error {
	var err error
	if _, ok := m.Properties.Get(message.PropertyRetryTopic); !ok {
		if m.Properties, err = m.Properties.Set(message.PropertyRetryTopic, m.Topic); err != nil {
			return err
		}
	}
	if m.Properties, err = withOwner(topic, m.Properties); err != nil {
		return err
	}
	if m.Properties, err = m.Properties.Set(message.PropertyWait, waitNot); err != nil {
		return err
	}
	if delay > 0 {
		m.Properties, err = m.Properties.Set(message.PropertyDelay, strconv.FormatInt(delay, 10))
	} else {
		m.Properties = m.Properties.Delete(message.PropertyDelay)
	}
	m.Topic, m.QueueID, m.ReconsumeTimes = topic, queue, m.ReconsumeTimes+1
	m.SysFlag, m.PreparedTransactionOffset = m.SysFlag.WithTransaction(0), 0
	if c.dialect.RenewsStoreHost {
		m.StoreHost = *c.address.Load()
	}
	return err
}
