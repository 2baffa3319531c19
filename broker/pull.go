package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/filter"
	"github.com/rocketstore/rocketstore/internal/progress"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// Bits of a pull's system flag.
const (
	pullCommits   = 1
	pullMayWait   = 2
	pullSubscribe = 4
)

// pullRequest is the typed header of 11 and 361, checked.
type pullRequest struct {
	group, topic string
	queueID      int32
	offset       int64
	count        int
	filter       filter.Codes
	wait         time.Duration // 0: do not wait
	rechecking   bool          // the read repeats one whose miss is already counted
}

// maxPullWait bounds the wait that a client may ask for.
const maxPullWait = 5 * time.Minute

// pull serves 11 and 361.
func (b *Broker) pull(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	p, err := b.readPull(req)
	if no := (*refusal)(nil); errors.As(err, &no) {
		return req.Refuse(no.code, "%s", no.text), nil
	}
	if err != nil {
		return nil, err
	}
	resp, err := b.answerPull(ctx, c, req, p)
	if err != nil || resp == nil || resp.Code != remoting.PullNotFound || p.wait == 0 {
		return resp, err
	}
	return b.hold(ctx, c, req, p)
}

// readPull validates a pull in the same order as RocketMQ, and commits the offset that the pull carries.
func (b *Broker) readPull(req *remoting.Command) (*pullRequest, error) {
	f := req.Fields.Reader()
	p := &pullRequest{
		group: f.Text("consumerGroup"), topic: f.Text("topic"), queueID: f.Int32("queueId"), offset: f.Int64("queueOffset"),
		count: int(f.Int32("maxMsgNums")),
	}
	flags, commit, wait := f.Int32("sysFlag"), f.OptInt64("commitOffset", -1), f.OptInt64("suspendTimeoutMillis", 0)
	version := f.OptInt64("subVersion", 0)
	if err := f.Err(); err != nil {
		return nil, err
	}
	if b.follows() {
		if flags&pullCommits != 0 && commit >= 0 { // clients clear the flag for a broker that they know as a slave
			return nil, refused(remoting.ServiceNotAvailable, "the pull commits an offset, but %s", slaveRemark)
		}
		wait = min(wait, standbyPullWait.Milliseconds())
	}
	if b.live().Permission&permRead == 0 {
		return nil, refused(remoting.NoPermission, "the broker[%s] pulling message is forbidden", b.opts.AdvertisedIP)
	}
	g, known, err := b.findGroup(p.group)
	if err != nil {
		return nil, err
	}
	if flags&pullCommits != 0 {
		defer b.uses.enter(p.topic).RUnlock()
	}
	t, exists := b.topics.get(p.topic)
	switch {
	case !known:
		return nil, refused(remoting.SubscriptionGroupNotExist, "subscription group [%s] does not exist", p.group)
	case !g.enabled:
		return nil, refused(remoting.NoPermission, "subscription group no permission, %s", p.group)
	case !b.groups.mayPull(p.group, p.topic):
		return nil, refused(remoting.NoPermission, "group %s is forbidden to read topic %s", p.group, p.topic)
	case !exists:
		return nil, refused(remoting.TopicNotExist, "topic[%s] not exist, apply first please!", p.topic)
	case t.perm&permRead == 0:
		return nil, refused(remoting.NoPermission, "the topic[%s] pulling message is forbidden", p.topic)
	case p.queueID < 0 || p.queueID >= t.readQueues:
		return nil, refused(b.invalidParameter(), "queueId[%d] is illegal, topic:[%s] topicConfig.readQueueNums:[%d]", p.queueID, p.topic, t.readQueues)
	}
	if p.filter, err = b.pullFilter(p, &g, req, flags, version); err != nil {
		return nil, err
	}
	if flags&pullMayWait != 0 {
		p.wait = min(max(time.Duration(min(wait, maxPullWait.Milliseconds()))*time.Millisecond, 0), maxPullWait)
		if b.live().NoLongPolling {
			p.wait = min(p.wait, b.live().ShortPolling)
		}
	}
	if flags&pullCommits != 0 && commit >= 0 {
		progress.SetUnchecked(b.store, p.topic, p.group, p.queueID, commit)
	}
	return p, nil
}

// pullFilter returns the pull's own filter, or else its group's subscription.
func (b *Broker) pullFilter(p *pullRequest, g *group, req *remoting.Command, flags int32, version int64) (filter.Codes, error) {
	if flags&pullSubscribe != 0 {
		if kind := req.Fields.Get("expressionType"); kind != "" && kind != "TAG" {
			return nil, refused(remoting.SystemError, "%s", noSQL)
		}
		expression := req.Fields.Get("subscription")
		if expression != "" && strings.ReplaceAll(expression, "||", "") == "" {
			return nil, refused(remoting.SubscriptionParseFailed, "parse the consumer's subscription failed: %s", expression)
		}
		return filter.Parse(expression), nil
	}
	s, broadcast, connected := b.clients.subscription(p.group, p.topic)
	switch {
	case !connected:
		return nil, refused(remoting.SubscriptionNotExist, "the consumer's group info not exist, %s", p.group)
	case broadcast && !g.broadcast:
		return nil, refused(remoting.NoPermission, "the consumer group[%s] can not consume by broadcast way", p.group)
	case s == nil:
		return nil, refused(remoting.SubscriptionNotExist, "the consumer's subscription not exist, group %s topic %s", p.group, p.topic)
	case s.version < version:
		return nil, refused(remoting.SubscriptionNotLatest, "the consumer's subscription not latest, group %s topic %s", p.group, p.topic)
	case s.sql:
		return nil, refused(remoting.SystemError, "%s", noSQL)
	}
	return s.filter, nil
}

// maxSkips limits the damaged records that one pull skips.
const maxSkips = 800

// answerPull reads the queue and builds the response. It sends a response with messages itself and returns nil, so
// that the memory held for slow readers stays limited.
func (b *Broker) answerPull(ctx context.Context, c *remoting.Conn, req *remoting.Command, p *pullRequest) (*remoting.Command, error) {
	o := b.live()
	reserved := int64(o.BytesInMemory)
	if !b.reserve(c, reserved, 0) {
		return req.Refuse(remoting.SystemBusy, "%s", backlogRemark), nil
	}
	defer func() { b.unreserve(c, reserved) }()
	get := rocketstore.GetRequest{
		Topic: p.topic, QueueID: p.queueID, Offset: p.offset, Max: min(max(p.count, 1), o.CountInMemory), MaxBytes: o.BytesInMemory,
	}
	if p.filter != nil {
		get.Filter = p.filter.Matches
	}
	began := time.Now()
	res, err := b.store.Get(ctx, get)
	if found := len(res.Records) > 0; found || !p.rechecking {
		b.counters.countRead(found, time.Since(began))
	}
	if errors.Is(err, rocketstore.ErrDiskFull) && p.offset >= res.Max { // more may come when there is room
		res.Status, err = rocketstore.OffsetOverflowOne, nil
	}
	if b.follows() {
		if resp := keepOffset(req, p.offset, &res, err); resp != nil {
			res.Release()
			return resp, nil
		}
	}
	if errors.Is(err, rocketstore.ErrCorrupt) {
		return b.skipDamage(ctx, req, get, res, err)
	}
	if err != nil {
		return nil, err
	}
	body := b.bodies.Get().(*[]byte)
	defer b.keepBody(body) // by then the connection's buffer has a copy
	var resp *remoting.Command
	err = b.guardRead(ctx, func() error {
		resp = b.readableReply(c, req, p, res, (*body)[:0])
		return nil
	})
	res.Release()
	if err != nil || resp.Code != remoting.Success {
		return resp, err
	}
	*body = resp.Body
	if more := int64(len(resp.Body)) - reserved; more > 0 { // the first message is always sent, whatever its size
		if !b.reserve(c, more, reserved) {
			return req.Refuse(remoting.SystemBusy, "%s", backlogRemark), nil
		}
		reserved += more
	}
	made := reserved
	reserved = 0 // respond releases the reservation
	if err := b.respond(ctx, c, req, resp, made); err != nil && ctx.Err() == nil && !errors.Is(err, remoting.ErrClosed) {
		b.opts.Logger.Warn("messages not sent", "topic", p.topic, "queue", p.queueID, "peer", c.RemoteAddr(), "err", err)
	}
	return nil, nil
}

// readableReply is pullReply for the records that the client's account may read.
func (b *Broker) readableReply(c *remoting.Conn, req *remoting.Command, p *pullRequest, res rocketstore.GetResult, body []byte) *remoting.Command {
	readable := res
	if holdsForwarded(p.topic) {
		if a := b.reader(c, req); a != nil {
			readable = a.readable(p.topic, res)
		}
	}
	if len(readable.Records) == 0 && len(res.Records) > 0 {
		return pullFields(req.Refuse(remoting.PullRetryImmediately, "no right to read these messages"), readable.Next, readable.Min, readable.Max)
	}
	return b.pullReply(req, p, &readable, body)
}

// maxKeptBody is the largest response buffer that is reused, in bytes.
const maxKeptBody = 512 << 10

func (b *Broker) keepBody(body *[]byte) {
	if cap(*body) <= maxKeptBody {
		b.bodies.Put(body)
	}
}

// skipDamage builds a response that moves the consumer past unreadable records.
func (b *Broker) skipDamage(ctx context.Context, req *remoting.Command, get rocketstore.GetRequest, res rocketstore.GetResult, err error) (*remoting.Command, error) {
	b.opts.Logger.Error("messages cannot be read", "topic", get.Topic, "queue", get.QueueID, "from", get.Offset, "err", err)
	for range maxSkips {
		get.Offset = res.Next
		res.Release()
		if res, err = b.store.Get(ctx, get); !errors.Is(err, rocketstore.ErrCorrupt) {
			break
		}
	}
	if err != nil && !errors.Is(err, rocketstore.ErrCorrupt) {
		return nil, err
	}
	res.Release()
	return pullFields(req.Refuse(remoting.PullRetryImmediately, "messages cannot be read"), get.Offset, res.Min, res.Max), nil
}

// pullFields never suggests a slave. A Java client would keep asking it, however far it lags.
func pullFields(resp *remoting.Command, next, first, end int64) *remoting.Command {
	resp.Fields = remoting.Fields{
		remoting.Int("suggestWhichBrokerId", 0), remoting.Int("nextBeginOffset", next), remoting.Int("minOffset", first), remoting.Int("maxOffset", end),
	}
	return resp
}

// pullReply builds the response for res. It appends the records to body, which must be empty.
func (b *Broker) pullReply(req *remoting.Command, p *pullRequest, res *rocketstore.GetResult, body []byte) *remoting.Command {
	code, next := pullCode(res.Status, p.offset), res.Next
	resp := req.Reply(code)
	resp.Remark = res.Status.String()
	if code == remoting.Success {
		n := b.countFitting(p.topic, res)
		if n < len(res.Records) {
			next = res.Offsets[n-1] + 1
		}
		size := 0
		for i := range n {
			size += len(res.Raw(i))
		}
		resp.Body = slices.Grow(body, size)
		for i := range n {
			resp.Body = append(resp.Body, res.Raw(i)...)
		}
		b.counters.pulled.Add(int64(n))
		b.counters.pulledBytes.Add(int64(size))
		flow := b.flows.of(flowKey{topic: p.topic, group: p.group})
		flow.add(int64(n), int64(size))
		flow.setPullOffset(p.queueID, next)
		b.flows.pulled.add(int64(n), int64(size))
		if b.opts.Hooks.Pulled != nil {
			b.opts.Hooks.Pulled(p.group, p.topic, p.queueID, n)
		}
	}
	return pullFields(resp, next, res.Min, res.Max)
}

// answerHeader is an upper bound for the header of a pull response, in bytes.
const answerHeader = 1 << 10

// countFitting returns how many records fit into one response, given the frame size and the limits for reads from disk.
func (b *Broker) countFitting(topic string, res *rocketstore.GetResult) (n int) {
	o := b.live()
	_, end := b.store.Bounds()
	near := o.Memory / 100 * int64(o.MemoryRatio)
	if b.isCompacted(topic) { // the records are already read, and their positions tell nothing about their age
		near = end
	}
	size := 0
	for n < len(res.Records) {
		if size += len(res.Raw(n)); n > 0 && size > o.MaxFrame-answerHeader {
			break
		}
		onDisk := end-res.Records[n].PhysicalOffset > near
		if n++; onDisk && (n >= o.CountOnDisk || size >= o.BytesOnDisk) {
			break
		}
	}
	return n
}

// pullCode maps the store's outcomes to response codes.
func pullCode(s rocketstore.GetStatus, offset int64) int32 {
	switch s {
	case rocketstore.Found:
		return remoting.Success
	case rocketstore.NoMatchedMessage, rocketstore.MessageWasRemoving:
		return remoting.PullRetryImmediately
	case rocketstore.NoMatchedLogicQueue, rocketstore.NoMessageInQueue:
		if offset == 0 {
			return remoting.PullNotFound
		}
		return remoting.PullOffsetMoved
	case rocketstore.OffsetOverflowOne:
		return remoting.PullNotFound
	case rocketstore.OffsetTooSmall, rocketstore.OffsetOverflowBadly:
		return remoting.PullOffsetMoved
	}
	panic(fmt.Sprintf("broker: no code for store status %d", s))
}
