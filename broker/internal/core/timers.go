package core

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/service/timer"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/internal/wire/convention"
	"github.com/rocketstore/rocketstore/message"
)

// timerPrefix begins the three timer properties and timerindex.PropertyRecall.
const timerPrefix = "TIMER_DE"

// now returns the time of the store's clock in Unix ms.
func (c *Sends) now() int64 {
	if c.clock != nil {
		return c.clock()
	}
	return time.Now().UnixMilli()
}

// checkTimer applies the broker's settings to a send without a delay level, and sets s.timed.
func (c *Sends) checkTimer(s *SendRequest) error {
	if _, delivered := s.Properties.Get(timerindex.PropertyOut); s.again && (delivered || strings.HasPrefix(s.Topic, names.DeadLetterPrefix)) {
		return nil // a retry or a dead letter does not wait again
	}
	o, now := c.settings(), c.now()
	wish, err := timer.WishOf(s.Properties, now)
	target, recalls := s.Properties.Get(timerindex.PropertyRecall)
	switch {
	case err != nil:
		return refusal.IllegalMessage.Errorf("%v", err)
	case recalls && wish.Due <= now:
		return refusal.IllegalMessage.Errorf("property %s needs the delivery time of a message that still waits", timerindex.PropertyRecall)
	case wish.Due == 0:
		return nil
	case o.NoTimers && !recalls: // the limits may have been looser for the message that is recalled
		return refusal.Invalid.Errorf("accurate timer message is not enabled, timerWheelEnable is false")
	case s.Batch:
		return refusal.IllegalMessage.Errorf("a batch cannot have the property %s; send each message alone", wish.Property)
	case wish.Due > now+o.MaxTimerDelay.Milliseconds() && !recalls:
		return refusal.IllegalMessage.Errorf("property %s: the time is more than %d s ahead (timerMaxDelaySec)", wish.Property, o.MaxTimerDelay/time.Second)
	}
	s.timed, s.again = true, false
	if recalls {
		return c.confineRecall(s, target)
	}
	return nil
}

// confineRecall handles a send that is a recall record, which is how clients recalled before there was a request for it. It may only hit
// a message of its own topic, because the access rules have checked no other.
func (c *Sends) confineRecall(s *SendRequest, target string) (err error) {
	if err := c.checkRecallsAllowed(); err != nil {
		return err
	}
	switch topic, _, named := strings.Cut(target, "+"); {
	case !named:
		target = s.Topic + "+" + target
	case topic != s.Topic:
		return refusal.IllegalOperation.Errorf("recall failed, topic not match: %s names %.127q, want %s", timerindex.PropertyRecall, topic, s.Topic)
	}
	s.Properties, err = s.Properties.Delete(timerindex.PropertyRecall).Set(timerindex.PropertyRecall, target)
	return err
}

func (c *Sends) checkRecallsAllowed() error {
	switch o := c.settings(); {
	case o.NoRecall:
		return refusal.Forbidden.Errorf("recall failed, operation is forbidden: recallMessageEnable is false")
	case o.RecallNeedsWrite && o.Permission&config.PermWrite == 0:
		return refusal.Unavailable.Errorf("recall failed, broker service not available: allowRecallWhenBrokerNotWriteable is false")
	}
	return nil
}

// recallHandle returns the handle of a stored message, or "" unless it waits. The store chose its time and perhaps its key.
func (c *Sends) recallHandle(topic string, res *rocketstore.PutResult) (handle string) {
	_ = c.store.ReadRaw(res.PhysicalOffset, res.Size, func(raw []byte) error { // the send has succeeded either way
		r, err := commitlog.Decode(raw)
		if err != nil || string(r.Topic) != names.TimerTopic {
			return err
		}
		if t, ok := timerindex.Parse(&r); ok {
			h := convention.RecallHandle{Topic: topic, Broker: c.settings().Name, Time: t.Out + 1, Key: string(t.Key)}
			handle = h.String()
		}
		return nil
	})
	return handle
}

// Recall cancels a message that waits for its time, and returns its unique key. As in RocketMQ, it also succeeds if no such
// message waits, so a client may repeat it.
func (c *Sends) Recall(ctx context.Context, who *Caller, topic, handle string) (key string, err error) {
	if err := c.admit(ctx, who, c.writerOf(topic)); err != nil {
		return "", err
	}
	h, err := c.checkRecall(topic, handle)
	if err != nil {
		return "", err
	}
	return h.Key, c.storeRecall(context.WithoutCancel(ctx), who, h)
}

// checkRecall returns the handle of a valid request. The order of the checks is RocketMQ's.
func (c *Sends) checkRecall(topic, text string) (convention.RecallHandle, error) {
	if err := c.checkRecallsAllowed(); err != nil {
		return convention.RecallHandle{}, err
	}
	h, err := convention.ParseRecallHandle(text)
	switch now := c.now(); {
	case c.moved.Load():
		err = errMoved
	case c.topics.Lacks(topic):
		err = refusal.NoTopic.Errorf("recall failed, the topic[%.127s] not exist", topic)
	case !reserved.Client.May(reserved.Topic, topic):
		err = refusal.Forbidden.Errorf("recall failed, the topic[%s] belongs to the broker", topic)
	case err != nil:
		err = refusal.IllegalOperation.Errorf("%v", err)
	case h.Topic != topic:
		err = refusal.IllegalOperation.Errorf("recall failed, topic not match: the handle names %.127q, want %s", h.Topic, topic)
	case h.Broker != c.settings().Name:
		err = refusal.IllegalOperation.Errorf("recall failed, the handle names the broker %.127q, want %s", h.Broker, c.settings().Name)
	case h.Time <= now:
		err = refusal.IllegalOperation.Errorf("recall failed, timestamp invalid: the second of the delivery has begun")
	case h.Time > now+timer.MaxDelay:
		err = refusal.IllegalOperation.Errorf("recall failed, timestamp invalid: it is beyond any timerMaxDelaySec")
	}
	return h, err
}

// storeRecall stores RocketMQ's recall record.
func (c *Sends) storeRecall(ctx context.Context, who *Caller, h convention.RecallHandle) error {
	p, err := message.NewProperties(message.PropertyTags, timerindex.TagRecall, timerindex.PropertyRecall, h.Topic+"+"+h.Key,
		message.PropertyUniqueKey, h.Key, message.PropertyTimerDeliverMillis, strconv.FormatInt(h.Time, 10))
	if err != nil {
		return refusal.IllegalOperation.Errorf("recall handle is invalid: %v", err)
	}
	_, err = c.store.Put(ctx, &message.Message{
		Topic: h.Topic, BornTimestamp: c.now(), BornHost: who.host(), StoreHost: *c.address.Load(), Body: []byte("0"), Properties: p,
	})
	_, err = outcome(err, false)
	return err
}
