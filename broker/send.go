package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/replicated"
)

// send serves 10, 310 and 320.
func (b *Broker) send(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	began := time.Now()
	if busy := b.beginSend(began.UnixNano()); busy != "" {
		b.counters.busy.Add(1)
		return req.Refuse(remoting.SystemBusy, "%s", busy), nil
	}
	defer b.endSend()
	if b.workers != nil {
		select {
		case b.workers <- struct{}{}:
			defer func() { <-b.workers }()
		case <-b.ctx.Done():
			return req.Refuse(remoting.ServiceNotAvailable, "service not available now: the broker is shutting down"), nil
		}
	}
	s, err := readSend(req)
	if err != nil {
		return nil, err
	}
	// Store the message even if the connection closes: a oneway sender may disconnect right away.
	resp, err := b.sendChecked(context.WithoutCancel(ctx), c, req, s)
	if err == nil {
		took := time.Since(began)
		b.counters.puts.Add(took)
		b.counters.putClasses.add(took)
		b.counters.longestPut.add(took)
		return resp, nil
	}
	b.counters.sendsRefused.Add(1)
	return responseTo(req, err)
}

// responseTo turns the refusal of a put into a response. It returns other errors unchanged.
func responseTo(req *remoting.Command, err error) (*remoting.Command, error) {
	if no := (*refusal)(nil); errors.As(err, &no) {
		resp := req.Refuse(no.code, "%s", no.text)
		if no.text == deposedRemark {
			markFollower(resp)
		}
		return resp, nil
	}
	return nil, err
}

// beginSend counts a send. It returns a reason to refuse it if there are too many sends or they have stalled.
func (b *Broker) beginSend(now int64) (busy string) {
	o := b.live()
	if b.sends.Load() == 0 {
		b.ended.Store(now) // before counting, so that no concurrent send sees a stale time
	}
	switch n := b.sends.Add(1); {
	case n == 1:
	case n > o.MaxSends:
		b.sends.Add(-1)
		return fmt.Sprintf("[OVERLOAD]more than %d sends at once", o.MaxSends)
	case time.Duration(now-b.ended.Load()) > o.Stalled:
		b.sends.Add(-1)
		return fmt.Sprintf("[PCBUSY_CLEAN_QUEUE]no send has finished for %v", o.Stalled)
	}
	return ""
}

func (b *Broker) endSend() {
	b.ended.Store(time.Now().UnixNano())
	b.sends.Add(-1)
}

const movedRemark = "service not available now: the store's folder was removed, moved or unmounted"

func (b *Broker) sendChecked(ctx context.Context, c *remoting.Conn, req *remoting.Command, s *sendRequest) (*remoting.Command, error) {
	if b.moved.Load() {
		return nil, refused(remoting.ServiceNotAvailable, movedRemark)
	}
	defer b.uses.enter(s.topic).RUnlock()
	t, err := b.topicForSend(s)
	if err != nil {
		return nil, err
	}
	if s.queueID >= max(t.writeQueues, t.readQueues) {
		return nil, refused(b.invalidParameter(), "request queueId[%d] is illegal, topic %s has %d write and %d read queues", s.queueID, s.topic, t.writeQueues, t.readQueues)
	}
	if s.queueID < 0 {
		if t.writeQueues <= 0 {
			return nil, refused(remoting.SystemError, "topic %s has no queue to write to", s.topic)
		}
		s.queueID = rand.Int32N(t.writeQueues)
	}
	if t.sysFlag&int32(message.FlagMultiTags) != 0 {
		s.sysFlag |= message.FlagMultiTags
	}
	userQueue := s.queueID
	if strings.HasPrefix(s.topic, systopic.RetryPrefix) {
		if err := b.resend(req, s); err != nil {
			return nil, err
		}
	}
	if err := b.checkProperties(s); err != nil {
		return nil, err
	}
	m := message.Message{
		Topic: s.topic, QueueID: s.queueID, Flag: s.flag, SysFlag: s.sysFlag, BornTimestamp: s.born, BornHost: bornHost(c),
		StoreHost: *b.host.Load(), ReconsumeTimes: s.reconsumeTimes, Body: req.Body, Properties: s.properties,
	}
	if s.batch {
		return b.sendBatch(ctx, req, s, m)
	}
	return b.sendOne(ctx, req, s, userQueue, &m)
}

func bornHost(c *remoting.Conn) message.Host {
	if a := c.RemoteAddrPort(); a.IsValid() {
		return message.HostFrom(a)
	}
	return message.Host{}
}

// closedToClients reports whether only the broker and its store may write to a topic.
func closedToClients(topic string) bool {
	return systopic.BrokerOnly(topic) || systopic.OfTimers(topic)
}

// topicForSend finds or creates the topic, and refuses topics that clients must not send to.
func (b *Broker) topicForSend(s *sendRequest) (topic, error) {
	t, known := b.topics.get(s.topic)
	switch {
	case b.live().Permission&permWrite == 0 && known && t.order:
		return t, refused(remoting.NoPermission, "the broker[%s] sending message is forbidden", b.opts.AdvertisedIP)
	case strings.TrimSpace(s.topic) == "":
		return t, refused(b.invalidParameter(), "The specified topic is blank.")
	case !message.ValidTopic(s.topic):
		return t, refused(b.invalidParameter(), "The specified topic contains illegal characters, allowing only ^[%%|a-zA-Z0-9_-]+$")
	case len(s.topic) > maxTopicLength:
		return t, refused(b.invalidParameter(), "The specified topic is longer than topic max length.")
	case closedToClients(s.topic):
		return t, refused(remoting.NoPermission, "Sending message to topic[%s] is forbidden.", s.topic)
	case t.unsaved:
		_, err := putCode(b.topics.confirm(s.topic), false)
		return t, err
	case known:
		return t, nil
	}
	var made bool
	var err error
	if strings.HasPrefix(s.topic, systopic.RetryPrefix) {
		t, made, err = b.topics.ensure(s.topic, 1, permRead|permWrite)
	} else if s.defaultQueues <= 0 {
		return t, refused(remoting.SystemError, "topic[%s] not exist, and would have %d queues", s.topic, s.defaultQueues)
	} else if !b.live().NoAutoTopics || s.defaultTopic != systopic.AutoCreate {
		t, made, err = b.topics.inherit(s.topic, s.defaultTopic, s.defaultQueues)
	}
	if made { // also if it is not saved yet
		b.opts.Logger.Info("topic created", "topic", s.topic, "queues", t.writeQueues)
		b.registrar.changed()
	}
	switch {
	case err != nil:
		_, err = putCode(err, false)
		return t, err
	case t == topic{}:
		return t, refused(remoting.TopicNotExist, "topic[%s] not exist, apply first please!", s.topic)
	}
	return t, nil
}

// resend handles a message that a consumer sends to its own retry topic. After too many retries, the message becomes
// a dead letter.
func (b *Broker) resend(req *remoting.Command, s *sendRequest) error {
	name := strings.TrimPrefix(s.topic, systopic.RetryPrefix)
	g, known, err := b.groups.find(name, false)
	if err != nil {
		return err
	}
	if !known {
		return refused(remoting.SubscriptionGroupNotExist, "subscription group not exist, %s", name)
	}
	s.again = true
	// A committed message still carries its transaction flags.
	s.sysFlag = s.sysFlag.WithTransaction(0)
	limit := g.retryMax
	if req.Version >= remoting.Version349 && s.maxReconsumeTimes >= 0 {
		limit = s.maxReconsumeTimes
	}
	// The count already includes this attempt. An ordered group retries locally, and sends a message back only after the
	// last attempt.
	if s.reconsumeTimes <= limit && !b.locks.inUse(name, time.Now()) {
		return nil
	}
	s.topic, s.queueID = systopic.DeadLetterPrefix+name, 0
	s.properties = trimToFit(s.properties.Delete(message.PropertyDelay))
	_, err = b.ensureTopic(s.topic, 1)
	return err
}

func (b *Broker) sendOne(ctx context.Context, req *remoting.Command, s *sendRequest, userQueue int32, m *message.Message) (*remoting.Command, error) {
	if err := b.checkKey(m); err != nil {
		return nil, err
	}
	put, drop := b.store.Put, ""
	lacking := b.lacksSlave(m)
	if wait, ok := m.Properties.Get(message.PropertyWait); ok && b.rules.DropsWait && !s.timed && plain(m) {
		if drop = message.PropertyWait; wait != "true" {
			put = b.store.PutLoose
		}
	}
	if s.again {
		put = b.store.PutAgain
	}
	var err error
	if m.Properties, err = b.storedWithout(m.Properties, drop); err != nil {
		return nil, refused(remoting.MessageIllegal, "%v", err)
	}
	res, err := put(ctx, m)
	code, err := putCode(err, lacking)
	if err != nil {
		return nil, err
	}
	b.countSent(m.Topic, 1, len(m.Body), int64(res.Size))
	resp := b.sendReply(req, code, res.MessageID(), m.Properties, userQueue, res.QueueOffset)
	if s.timed {
		b.addRecallHandle(resp, s.topic, &res)
	}
	return resp, nil
}

// countSent counts stored messages, the bytes of their bodies and the bytes of their records.
func (b *Broker) countSent(topic string, n int64, bodies int, records int64) {
	b.counters.sent.Add(n)
	b.counters.sentBytes.Add(int64(bodies))
	b.flows.of(flowKey{topic: topic}).add(n, records)
	b.flows.whole.add(n, records)
}

// plain reports whether a message is neither delayed nor prepared. The store rewrites the properties of those
// messages, including WAIT.
func plain(m *message.Message) bool {
	marked, _ := m.Properties.Get(message.PropertyTransactionPrepared)
	_, delayed := m.Properties.Get(message.PropertyDelay)
	return !delayed && marked != "true" && m.SysFlag.Transaction() == 0
}

// lacksSlave reports whether a message asks for replication, which this broker cannot provide.
func (b *Broker) lacksSlave(m *message.Message) bool {
	if !b.opts.SyncMaster {
		return false
	}
	wait, ok := m.Properties.Get(message.PropertyWait)
	return !ok || wait == "true"
}

// putCode returns the response code for a stored message, or the reason why it was not stored. As in RocketMQ, a
// missing slave takes precedence over a flush timeout.
func putCode(err error, lacksSlave bool) (int32, error) {
	switch {
	case lacksSlave && (err == nil || errors.Is(err, rocketstore.ErrSyncTimeout)):
		return remoting.SlaveNotAvailable, nil
	case err == nil:
		return remoting.Success, nil
	case errors.Is(err, rocketstore.ErrSyncTimeout):
		return remoting.FlushDiskTimeout, nil
	case errors.Is(err, replicated.ErrUnknownOutcome): // first, because it may wrap any cause
		return 0, refused(remoting.ServiceNotAvailable, "the broker lost the lead of its group during the send; %s", remoting.UnknownOutcome)
	case errors.Is(err, rocketstore.ErrMessageIllegal):
		return 0, refused(remoting.MessageIllegal, "the message is illegal: %v", err)
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, rocketstore.ErrDiskFull):
		return 0, refused(remoting.ServiceNotAvailable, "service not available now: the disk is full")
	case errors.Is(err, replicated.ErrNotLeader):
		return 0, refused(remoting.ServiceNotAvailable, "%s", deposedRemark)
	case errors.Is(err, rocketstore.ErrClosed):
		return 0, refused(remoting.ServiceNotAvailable, "service not available now: the broker is shutting down")
	}
	return 0, err
}

func (b *Broker) sendReply(req *remoting.Command, code int32, id string, p message.Properties, queueID int32, queueOffset int64) *remoting.Command {
	fields := make(remoting.Fields, 0, 6)
	fields = append(fields, remoting.String("msgId", id), remoting.Int("queueId", int64(queueID)), remoting.Int("queueOffset", queueOffset))
	resp := req.Reply(code, fields...)
	if b.rules.NamesCluster {
		resp.Fields = append(resp.Fields, remoting.String(propertyRegion, b.opts.Region), remoting.Bool(propertyTrace, !b.live().NoTrace))
	}
	unique, _ := p.Get(message.PropertyUniqueKey)
	first, _, _ := strings.Cut(id, ",")
	resp.Fields = append(resp.Fields, remoting.String("transactionId", cmp.Or(unique, first)))
	return resp
}
