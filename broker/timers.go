package broker

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/properties"
	"github.com/rocketstore/rocketstore/internal/recall"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/internal/timer"
	"github.com/rocketstore/rocketstore/internal/timerindex"
	"github.com/rocketstore/rocketstore/message"
)

const (
	timerPrefix = "TIMER_DE" // begins the three timer properties and timerindex.PropertyRecall
	tenYears    = time.Duration(timer.MaxDelay) * time.Millisecond
)

func timerSettings() []setting {
	unless := func(name string, field func(*Options) *bool) setting {
		return properties.Live(properties.Bool(name, true, field))
	}
	return []setting{
		unless("timerWheelEnable", func(o *Options) *bool { return &o.NoTimers }),
		unless("recallMessageEnable", func(o *Options) *bool { return &o.NoRecall }),
		unless("allowRecallWhenBrokerNotWriteable", func(o *Options) *bool { return &o.recallNeedsWrite }),
		properties.Live(properties.Time("timerMaxDelaySec", time.Second, func(o *Options) *time.Duration { return &o.MaxTimerDelay })),
	}
}

// now returns the time of the store's clock in Unix ms.
func (b *Broker) now() int64 {
	if b.opts.Store.Now != nil {
		return b.opts.Store.Now()
	}
	return time.Now().UnixMilli()
}

// checkTimer applies the broker's settings to a send without a delay level, and sets s.timed.
func (b *Broker) checkTimer(s *sendRequest) error {
	if _, delivered := s.properties.Get(timerindex.PropertyOut); s.again && (delivered || strings.HasPrefix(s.topic, systopic.DeadLetterPrefix)) {
		return nil // a retry or a dead letter does not wait again
	}
	o, now := b.live(), b.now()
	wish, err := timer.WishOf(s.properties, now)
	target, recalls := s.properties.Get(timerindex.PropertyRecall)
	switch {
	case err != nil:
		return refused(remoting.MessageIllegal, "%v", err)
	case recalls && wish.Due <= now:
		return refused(remoting.MessageIllegal, "property %s needs the delivery time of a message that still waits", timerindex.PropertyRecall)
	case wish.Due == 0:
		return nil
	case o.NoTimers:
		return refused(remoting.SystemError, "accurate timer message is not enabled, timerWheelEnable is false")
	case s.batch:
		return refused(remoting.MessageIllegal, "a batch cannot have the property %s; send each message alone", wish.Property)
	case wish.Due > now+o.MaxTimerDelay.Milliseconds():
		return refused(remoting.MessageIllegal, "property %s: the time is more than %d s ahead (timerMaxDelaySec)", wish.Property, o.MaxTimerDelay/time.Second)
	}
	s.timed, s.again = true, false
	if recalls {
		return b.confineRecall(s, target)
	}
	return nil
}

// confineRecall handles a send that is a recall record, which is how clients recalled before request 370. It may only hit
// a message of its own topic, because the access rules have checked no other.
func (b *Broker) confineRecall(s *sendRequest, target string) (err error) {
	if err := b.checkRecallsAllowed(); err != nil {
		return err
	}
	switch topic, _, named := strings.Cut(target, "+"); {
	case !named:
		target = s.topic + "+" + target
	case topic != s.topic:
		return refused(remoting.IllegalOperation, "recall failed, topic not match: %s names %.127q, want %s", timerindex.PropertyRecall, topic, s.topic)
	}
	s.properties, err = s.properties.Delete(timerindex.PropertyRecall).Set(timerindex.PropertyRecall, target)
	return err
}

func (b *Broker) checkRecallsAllowed() error {
	switch o := b.live(); {
	case o.NoRecall:
		return refused(remoting.NoPermission, "recall failed, operation is forbidden: recallMessageEnable is false")
	case o.recallNeedsWrite && o.Permission&permWrite == 0:
		return refused(remoting.ServiceNotAvailable, "recall failed, broker service not available: allowRecallWhenBrokerNotWriteable is false")
	}
	return nil
}

// addRecallHandle adds the handle to the response if the stored message waits. The store chose its time and perhaps its key.
func (b *Broker) addRecallHandle(resp *remoting.Command, topic string, res *rocketstore.PutResult) {
	_ = b.store.ReadRaw(res.PhysicalOffset, res.Size, func(raw []byte) error { // the send has succeeded either way
		r, err := commitlog.Decode(raw)
		if err != nil || string(r.Topic) != systopic.Timer {
			return err
		}
		if t, ok := timerindex.Parse(&r); ok {
			h := recall.Handle{Topic: topic, Broker: b.opts.Name, Time: t.Out + 1, Key: string(t.Key)}
			resp.Fields = append(resp.Fields, remoting.String("recallHandle", h.String()))
		}
		return nil
	})
}

// recallMessage serves 370. As in RocketMQ, it also succeeds if no such message waits, so a client may repeat it.
func (b *Broker) recallMessage(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	f := req.Fields.Reader()
	topic, text := f.Text("topic"), f.Text("recallHandle")
	if err := f.Err(); err != nil {
		return nil, err
	}
	h, err := b.checkRecall(topic, text)
	if err == nil {
		err = b.storeRecall(context.WithoutCancel(ctx), c, h)
	}
	if err != nil {
		return responseTo(req, err)
	}
	return req.Reply(remoting.Success, remoting.String("msgId", h.Key), remoting.String(propertyRegion, b.opts.Region)), nil
}

// checkRecall returns the handle of a valid request. The order of the checks is RocketMQ's.
func (b *Broker) checkRecall(topic, text string) (recall.Handle, error) {
	if err := b.checkRecallsAllowed(); err != nil {
		return recall.Handle{}, err
	}
	h, err := recall.Parse(text)
	switch now := b.now(); {
	case b.moved.Load():
		err = refused(remoting.ServiceNotAvailable, movedRemark)
	case b.topics.lacks(topic):
		err = refused(remoting.TopicNotExist, "recall failed, the topic[%.127s] not exist", topic)
	case closedToClients(topic):
		err = refused(remoting.NoPermission, "recall failed, the topic[%s] belongs to the broker", topic)
	case err != nil:
		err = refused(remoting.IllegalOperation, "%v", err)
	case h.Topic != topic:
		err = refused(remoting.IllegalOperation, "recall failed, topic not match: the handle names %.127q, want %s", h.Topic, topic)
	case h.Broker != b.opts.Name:
		err = refused(remoting.IllegalOperation, "recall failed, the handle names the broker %.127q, want %s", h.Broker, b.opts.Name)
	case h.Time <= now:
		err = refused(remoting.IllegalOperation, "recall failed, timestamp invalid: the second of the delivery has begun")
	case h.Time > now+b.live().MaxTimerDelay.Milliseconds():
		err = refused(remoting.IllegalOperation, "recall failed, timestamp invalid: it is beyond timerMaxDelaySec")
	}
	return h, err
}

// storeRecall stores RocketMQ's recall record.
func (b *Broker) storeRecall(ctx context.Context, c *remoting.Conn, h recall.Handle) error {
	p, err := message.NewProperties(message.PropertyTags, timerindex.TagRecall, timerindex.PropertyRecall, h.Topic+"+"+h.Key,
		message.PropertyUniqueKey, h.Key, message.PropertyTimerDeliverMillis, strconv.FormatInt(h.Time, 10))
	if err != nil {
		return refused(remoting.IllegalOperation, "recall handle is invalid: %v", err)
	}
	_, err = b.store.Put(ctx, &message.Message{
		Topic: h.Topic, BornTimestamp: b.now(), BornHost: bornHost(c), StoreHost: *b.host.Load(), Body: []byte("0"), Properties: p,
	})
	_, err = putCode(err, false)
	return err
}
