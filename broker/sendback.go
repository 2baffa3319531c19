package broker

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"strconv"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/keeper"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
)

// firstRetryLevel is the delay level of the first retry; each further one has the next level.
const firstRetryLevel = 3

// sentBack is the typed header of 36.
type sentBack struct {
	offset int64 // physical offset of the failed message
	group  string
	topic  string // as the consumer saw it; may be empty
	id     string // its unique key, or else its offset id; may be empty
	reader *account
	level  int32 // delay level; 0: by the number of retries, negative: to the dead letters at once
	most   int32 // retries; -1: not given
}

// sendBack serves 36. It schedules a retry of a failed message, or stores a dead letter after too many retries. After
// an error, the client sends the message to its retry topic itself.
func (b *Broker) sendBack(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	s := sentBack{offset: f.Int64("offset"), group: f.Text("group"), level: f.Int32("delayLevel"), most: f.OptInt32("maxReconsumeTimes", -1)}
	if err := f.Err(); err != nil {
		return nil, err
	}
	s.topic, s.id, s.reader = req.Fields.Get("originTopic"), req.Fields.Get("originMsgId"), b.reader(c, req)
	if req.Version < remoting.Version349 {
		s.most = -1
	}
	err := b.sendBackChecked(context.WithoutCancel(ctx), &s)
	if errors.Is(err, errUnidentified) {
		if ignoresRefusal(req) {
			return nil, nil
		}
		return req.Refuse(remoting.SystemError, "look message by offset failed, %d: %v", s.offset, err), nil
	}
	if no := (*refusal)(nil); errors.As(err, &no) {
		return req.Refuse(no.code, "%s", no.text), nil
	}
	if err != nil {
		return nil, err
	}
	return req.Reply(remoting.Success), nil
}

func (b *Broker) sendBackChecked(ctx context.Context, s *sentBack) error {
	g, known, err := b.groups.find(s.group, false)
	switch {
	case err != nil:
		return err
	case !known:
		return refused(remoting.SubscriptionGroupNotExist, "subscription group not exist, %s", s.group)
	case b.live().Permission&permWrite == 0:
		return refused(remoting.NoPermission, "the broker[%s] sending message is forbidden", b.opts.AdvertisedIP)
	case g.retryQueues <= 0:
		return nil // the group has no retries: drop the message
	}
	defer b.uses.enter(systopic.RetryPrefix + s.group).RUnlock()
	t, err := b.ensureTopic(systopic.RetryPrefix+s.group, g.retryQueues)
	if err != nil {
		return err
	}
	if t.perm&permWrite == 0 {
		return refused(remoting.NoPermission, "the topic[%s] sending message is forbidden", systopic.RetryPrefix+s.group)
	}
	m, err := b.failed(ctx, s)
	if m == nil || err != nil {
		return err
	}
	if !s.reader.mayRead(m.Topic, m.Properties) {
		return refused(remoting.NoPermission, "no right to read this message")
	}
	from, last := m.Topic, m.ReconsumeTimes >= s.limit(&g) || s.level < 0
	if !last {
		// Consumers read only the topic's read queues.
		err = b.storeRetry(ctx, s, *m, rand.Int32N(max(min(g.retryQueues, t.readQueues), 1)))
		if last = errors.Is(err, rocketstore.ErrMessageIllegal); last {
			b.opts.Logger.Warn("cannot store the retry, storing a dead letter instead", "group", s.group, "offset", s.offset, "err", err)
		}
	}
	if last {
		err = b.storeDead(ctx, s, *m)
	}
	if err != nil {
		return err
	}
	b.flows.of(flowKey{topic: from, group: s.group, back: true}).add(1, 0)
	return nil
}

// failed returns a copy of the message that a request means, or nil if that needs no retry.
func (b *Broker) failed(ctx context.Context, s *sentBack) (*message.Message, error) {
	deleted := keeper.Of(b.store).DeletedAt(s.topic) > 0
	if topics := b.archivesOf(s.group, s.topic); len(topics) > 0 {
		m, err := b.identify(ctx, s, topics)
		if err == nil {
			err = setOrigin(m, cmp.Or(s.id, message.OffsetID(m.StoreHost, s.offset)))
		} else if deleted && b.topics.lacks(s.topic) {
			return nil, nil
		}
		return m, err
	}
	m, err := b.consumed(s.offset)
	if err == nil && deleted && !s.fits(m) { // the topic was compacted
		err = errUnidentified
	}
	if err != nil && b.wasRemoved(s) {
		return nil, nil // after an error, the client would store its own copy
	}
	return m, err
}

// wasRemoved reports whether a message is known to be trimmed, or deleted with its topic.
func (b *Broker) wasRemoved(s *sentBack) bool {
	k := keeper.Of(b.store)
	return k.HidesAt(s.offset) || s.offset >= 0 && s.offset < k.DeletedAt(s.topic)
}

// storeRetry stores a message for the next try. The error matches [rocketstore.ErrMessageIllegal] if there is no room for the
// properties that a retry needs.
func (b *Broker) storeRetry(ctx context.Context, s *sentBack, m message.Message, queue int32) error {
	if err := b.convertToRetry(&m, systopic.RetryPrefix+s.group, queue, s.delay(&m)); err != nil {
		return err
	}
	_, err := b.store.PutAgain(ctx, &m)
	return err
}

// storeDead stores a message as a dead letter.
func (b *Broker) storeDead(ctx context.Context, s *sentBack, m message.Message) error {
	if _, err := b.ensureTopic(systopic.DeadLetterPrefix+s.group, 1); err != nil {
		return err
	}
	b.opts.Logger.Info("message moved to the dead letters", "group", s.group, "offset", s.offset, "retries", m.ReconsumeTimes)
	if err := b.convertToRetry(&m, systopic.DeadLetterPrefix+s.group, 0, 0); err != nil {
		return err
	}
	m.Properties = b.terminated(trimToFit(m.Properties))
	_, err := b.store.PutAgain(ctx, &m)
	return err
}

// trimToFit removes retry properties until the rest fits into a record. A dead letter does not need them, and the
// original properties are known to fit.
func trimToFit(p message.Properties) message.Properties {
	for _, name := range []string{message.PropertyWait, propertyOriginID, message.PropertyRetryTopic} {
		if len(p) > math.MaxInt16 {
			p = p.Delete(name)
		}
	}
	return p
}

// limit returns the maximum number of retries.
func (s *sentBack) limit(g *group) int32 {
	if s.most >= 0 {
		return s.most
	}
	return g.retryMax
}

// delay returns the delay level of the next retry. The store caps it at the highest level.
func (s *sentBack) delay(m *message.Message) int64 {
	if s.level > 0 {
		return int64(s.level)
	}
	return max(firstRetryLevel+int64(m.ReconsumeTimes), 1)
}

// consumed returns a copy of the message at a physical offset, unless consumers cannot see that message.
func (b *Broker) consumed(offset int64) (*message.Message, error) {
	m, err := b.store.MessageAt(offset)
	if errors.Is(err, rocketstore.ErrNotFound) || errors.Is(err, rocketstore.ErrCorrupt) {
		return nil, refused(remoting.SystemError, "look message by offset failed, %d", offset)
	}
	if err != nil {
		return nil, err
	}
	if !consumable(m) {
		return nil, refused(remoting.SystemError, "look message by offset failed, %d: the message is not visible to consumers", offset)
	}
	return m, setOrigin(m, message.OffsetID(m.StoreHost, offset))
}

func consumable(m *message.Message) bool {
	kind := m.SysFlag.Transaction()
	return kind != message.FlagPrepared && kind != message.FlagRollback && !systopic.ReadByStore(m.Topic) && !systopic.OfTimers(m.Topic)
}

// setOrigin notes the id of the first attempt.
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
func (b *Broker) convertToRetry(m *message.Message, topic string, queue int32, delay int64) error {
	var err error
	if _, ok := m.Properties.Get(message.PropertyRetryTopic); !ok {
		if m.Properties, err = m.Properties.Set(message.PropertyRetryTopic, m.Topic); err != nil {
			return err
		}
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
	if b.rules.RenewsStoreHost {
		m.StoreHost = *b.host.Load()
	}
	return err
}
