package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

// These timings follow the Java client.
const (
	pullSuspend     = 15 * time.Second // the broker holds a pull that finds nothing
	pullTimeout     = 30 * time.Second
	pullFull        = 50 * time.Millisecond // interval for rechecking a full cache
	pullFailed      = 3 * time.Second
	pullThrottled   = 20 * time.Millisecond // FLOW_CONTROL
	pullUnannounced = time.Second           // the broker does not know the subscription yet
	pullMoved       = 10 * time.Second      // time to drain the cache before an offset correction
)

// maxBadPulls is how often a body with a wrong CRC is pulled again before the stored message counts as damaged.
const maxBadPulls = 2

// pulled is a decoded pull response.
type pulled struct {
	code     int32
	remark   string
	next     int64
	messages []*message.Received
	bytes    int64 // of their bodies
	bad      []badMessage
	err      error // the error that stopped decoding
}

// badMessage is a message with an unreadable body.
type badMessage struct {
	m   *message.Received
	err error
}

// pullLoop pulls a queue until it is released.
func (c *Consumer) pullLoop(p *queueState) {
	for !p.dropped() {
		if room, full := p.full(c.limits, c.countQueues()); full {
			c.counters.flowWaits.Add(1)
			wait.Until(p.ctx, room, pullFull)
			continue
		}
		if c.locksQueues() && !p.isLocked() {
			if !c.relock(p) {
				wait.For(p.ctx, c.net.RetryPause(lockRetry))
			}
			continue
		}
		wait.For(p.ctx, max(c.pullOnce(p), c.opts.PullInterval))
		if c.growsPulls() {
			p.awaitHalf(c.limits)
		}
	}
}

// pullOnce sends one pull, handles the response and returns the pause before the next pull.
func (c *Consumer) pullOnce(p *queueState) time.Duration {
	ctx, end, offset, epoch := p.beginPull(pullTimeout)
	defer end()
	c.counters.pulls.Add(1)
	addr, slave, err := c.net.Broker(p.queue.BrokerName, p.from.Load())
	var resp *remoting.Command
	sub := p.sub.Load()
	if err == nil {
		err = c.checkFilter(ctx, p, sub, addr)
	}
	if err == nil {
		resp, err = c.net.Call(ctx, addr, c.pullRequest(p, sub, offset, slave))
	}
	p.size.count = 0 // after a failure, a small pull has the best chance
	if err != nil {
		if p.dropped() || errors.Is(err, context.Canceled) { // by a reset or a pause
			return 0
		}
		c.counters.pullErrors.Add(1)
		c.net.Suspect(addr)
		c.reportPull(p, err)
		if errors.Is(err, remoting.ErrConnect) && c.net.Moved(p.ctx, p.queue.Topic, p.queue.BrokerName, addr) {
			return 0
		}
		return c.net.RetryPause(pullFailed)
	}
	if now := p.sub.Load(); sub.Expression != now.Expression || sub.SQL != now.SQL {
		return 0 // the broker has used the old filter
	}
	answer, err := c.readPull(p, resp)
	c.net.Recycle(resp)
	if err != nil {
		c.counters.pullErrors.Add(1)
		c.reportError("invalid pull response", err, "queue", p.queue.String(), "broker", addr)
		return pullFailed
	}
	switch answer.code {
	case remoting.Success:
		p.isNew = false
		return c.deliver(p, epoch, offset, answer)
	case remoting.PullNotFound, remoting.PullRetryImmediately:
		p.isNew = false
		p.addPulled(epoch, answer.next, nil)
		return 0
	case remoting.PullOffsetMoved:
		c.correctOffset(p, epoch, offset, answer.next)
		return 0
	}
	return c.handleRefusal(p, addr, answer)
}

// checkFilter asks a broker once whether it supports an SQL92 filter. RocketMQ 3 would read the filter as a tag, and skip every message.
func (c *Consumer) checkFilter(ctx context.Context, p *queueState, sub *client.Subscription, addr string) error {
	askedBefore := p.checked == sub.Expression && p.checkedBy == addr
	if !sub.SQL || askedBefore {
		return nil
	}
	body := fastjson.OpenObject(nil)
	body.Text("clientId", c.net.ID())
	body.Text("group", c.group)
	body.B = client.AppendSubscription(body.Key("subscriptionData"), sub)
	req := remoting.NewRequest(remoting.CheckClientConfig).With(body.Close())
	if _, err := c.net.Do(ctx, addr, req); err != nil {
		return fmt.Errorf("check the SQL92 filter: %w", err)
	}
	p.checked, p.checkedBy = sub.Expression, addr
	return nil
}

// growsPulls reports whether the size of pulls may change. With an interval it sets the rate, so it stays fixed.
func (c *Consumer) growsPulls() bool { return c.opts.PullBatch == 0 && c.opts.PullInterval == 0 }

// pullCount returns how many messages the next pull asks for.
func (c *Consumer) pullCount(p *queueState) int {
	if !c.growsPulls() {
		return cmp.Or(c.opts.PullBatch, defaultPullBatch)
	}
	return p.size.next(p.free(c.limits))
}

func (c *Consumer) pullRequest(p *queueState, sub *client.Subscription, offset int64, slave bool) *remoting.Command {
	flags, commit, version := int64(remoting.PullMayWait), int64(0), int64(0)
	if c.active {
		flags |= remoting.PullSubscribe
	} else {
		version = c.version(sub.Topic)
		if at := p.at.Load(); !c.opts.Broadcast && !c.opts.Orderly && at > 0 { // saveLoop says why not if orderly
			commit = at
			if !slave { // slaves store no offsets
				flags |= remoting.PullCommits
			}
		}
	}
	req := remoting.NewRequest(remoting.PullMessage,
		remoting.String("consumerGroup", c.group), remoting.String("topic", p.queue.Topic), remoting.Int("queueId", int64(p.queue.QueueID)),
		remoting.Int("queueOffset", offset), remoting.Int("maxMsgNums", int64(c.pullCount(p))), remoting.Int("sysFlag", flags),
		remoting.Int("commitOffset", commit), remoting.Int("suspendTimeoutMillis", pullSuspend.Milliseconds()),
		remoting.Int("subVersion", version), remoting.String("expressionType", sub.Type()), remoting.String("bname", p.queue.BrokerName),
		remoting.Bool(remoting.FieldLargePull, true))
	if c.active {
		req.Fields = append(req.Fields, remoting.String("subscription", sub.Expression))
	}
	return req
}

// readPull decodes a response and filters its messages by the subscription.
func (c *Consumer) readPull(p *queueState, resp *remoting.Command) (*pulled, error) {
	a := &pulled{code: resp.Code, remark: resp.Remark}
	switch resp.Code {
	case remoting.Success, remoting.PullNotFound, remoting.PullRetryImmediately, remoting.PullOffsetMoved:
	default:
		return a, nil
	}
	f := resp.Fields.Reader()
	a.next = f.Int64("nextBeginOffset")
	p.minOffset.Store(f.OptInt64("minOffset", 0))
	p.maxOffset.Store(f.OptInt64("maxOffset", 0))
	p.from.Store(f.OptInt64("suggestWhichBrokerId", 0))
	if err := f.Err(); err != nil {
		return nil, err
	}
	if a.next < 0 {
		return nil, fmt.Errorf("nextBeginOffset is %d", a.next)
	}
	if resp.Code == remoting.Success {
		c.decode(p, resp.Body, a)
	}
	p.size.observe(len(a.messages), a.bytes, a.next < p.maxOffset.Load())
	return a, nil
}

// decode extracts the messages from a response body. It stops at a damaged record, which the next pull fetches again. A
// body whose CRC stays wrong is treated as unreadable, so that it cannot block the queue.
func (c *Consumer) decode(p *queueState, body []byte, a *pulled) {
	sub := p.sub.Load()
	last := int64(-1)
	_, room := p.free(c.limits)
	light := names.IsLight(p.queue.Topic)
	a.messages = make([]*message.Received, 0, client.CountRecords(body))
	for m, err := range client.DecodeRecords(body, c.net.Options().MaxBody) {
		worthAnotherPull := errors.Is(err, client.ErrRecord) && p.badPulls < maxBadPulls
		if m == nil || worthAnotherPull {
			p.badPulls++
			a.err = err
			if last >= 0 {
				a.next = last + 1
			}
			return
		}
		if c.growsPulls() && len(a.messages) >= defaultPullBatch && a.bytes > room { // the bodies are larger than those before
			a.next = last + 1
			break
		}
		if light {
			setLightOffset(m, p.queue.Topic)
		}
		last = m.QueueOffset
		m.BrokerName = p.queue.BrokerName
		if len(sub.Tags) > 0 && !sub.Takes(m.Tag()) {
			c.counters.filtered.Add(1)
			continue
		}
		c.restoreTopic(m)
		if err != nil {
			a.bad = append(a.bad, badMessage{m, err})
			continue
		}
		a.messages, a.bytes = append(a.messages, m), a.bytes+int64(len(m.Body))
	}
	p.badPulls = 0
}

// restoreTopic replaces the retry topic with the original topic and removes the namespace.
func (c *Consumer) restoreTopic(m *message.Received) {
	if m.Topic == c.retry {
		if topic, ok := m.Properties.Get(message.PropertyRetryTopic); ok {
			m.Topic = topic
		}
	}
	m.Topic = c.net.Namespace().Unwrap(m.Topic)
}

// deliver caches a response's messages and passes them to the workers. It returns the pause before the next pull.
func (c *Consumer) deliver(p *queueState, epoch, offset int64, a *pulled) time.Duration {
	if a.err != nil {
		c.counters.pullErrors.Add(1)
		c.reportError("invalid pull response", a.err, "queue", p.queue.String(), "offset", offset)
		if len(a.messages) == 0 && len(a.bad) == 0 {
			return pullFailed
		}
	}
	for _, b := range a.bad { // before the offset can pass them
		c.reportError("unreadable message", b.err, "queue", p.queue.String(), "offset", b.m.QueueOffset)
		if !c.deadLetterUnreadable(p, epoch, b) {
			return 0
		}
	}
	number, added, ok := p.addPulled(epoch, a.next, a.messages)
	if !ok {
		return 0
	}
	c.counters.received.Add(int64(len(added)))
	if !c.opts.Orderly {
		c.turns.add(p, run{number, added})
	}
	return 0
}

// correctOffset moves an out-of-range offset to the broker's suggestion. It first waits up to pullMoved for the cache to
// drain.
func (c *Consumer) correctOffset(p *queueState, epoch, offset, next int64) {
	if seeksOldest := p.isNew && offset == 0; !seeksOldest {
		c.opts.Logger.Error("offset out of range", "queue", p.queue.String(), "offset", offset, "next", next)
		c.counters.moved.Add(1)
	}
	until := time.Now().Add(pullMoved)
	for {
		left := time.Until(until)
		room, empty := p.empty(epoch)
		if empty || left <= 0 || p.dropped() {
			break
		}
		wait.Until(p.ctx, room, left)
	}
	if p.dropped() || !p.resetIn(epoch, next) {
		return
	}
	if c.active { // a Puller stores offsets by its own rules
		return
	}
	if err := c.store.write(p.ctx, map[Queue]int64{p.queue: next}, true); err != nil {
		c.reportError("offset not stored", err, "queue", p.queue.String())
	}
}

// handleRefusal handles an error response and returns the pause before the next pull.
func (c *Consumer) handleRefusal(p *queueState, addr string, a *pulled) time.Duration {
	c.counters.pullErrors.Add(1)
	err := &network.BrokerError{Code: a.code, Remark: a.remark, Addr: addr, Request: remoting.PullMessage}
	switch a.code {
	case remoting.FlowControl:
		return pullThrottled
	case remoting.SubscriptionNotExist, remoting.SubscriptionNotLatest, remoting.FilterDataNotExist, remoting.FilterDataNotLatest:
		// The broker restarted, or another member announced an older subscription.
		c.opts.Logger.Info("broker does not know the subscription", "queue", p.queue.String(), "err", err)
		if err := c.net.Announce(p.ctx, addr); err != nil { // only there, because another broker may hang
			c.reportError("heartbeat refused", err)
			return pullUnannounced
		}
		return c.net.RetryPause(pullUnannounced)
	}
	c.reportPull(p, err)
	return c.net.RetryPause(pullFailed)
}

// reportPull reports a failed pull. The quick retries during an election share one report.
func (c *Consumer) reportPull(p *queueState, err error) {
	if time.Since(p.reported) >= pullFailed {
		p.reported = time.Now()
		c.reportError("pull", err, "queue", p.queue.String())
	}
}

// setLightOffset gives a message its offset in the light queue from which it was pulled. Its record has that of its own queue.
func setLightOffset(m *message.Received, queue string) {
	offsets := m.Property(message.PropertyMultiQueueOffset)
	for name := range strings.SplitSeq(m.Property(message.PropertyMultiDispatch), ",") {
		var offset string
		offset, offsets, _ = strings.Cut(offsets, ",")
		if n, err := strconv.ParseInt(offset, 10, 64); name == queue && err == nil {
			m.QueueID, m.QueueOffset = 0, n
			return
		}
	}
}
