package producer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
)

// replyType is the MSG_TYPE of a reply.
const replyType = "reply"

// send holds the state of one send. Only one goroutine uses it at a time.
type send struct {
	p        *Producer
	prepared *prepared
	msg      *message.Message // the caller's message, or the first of a batch
	mode     Mode
	target   target

	began    time.Time
	born     int64
	limit    int // maximum number of tries
	tries    int
	brokers  []string
	room     [3]string     // backing array for brokers; avoids an allocation
	quick    bool          // fail instead of blocking
	familiar bool          // the last try was quick, and its broker is known to take batches
	cached   *client.Route // the route at the start of a quick try
	short    bool          // the last try's fields had short names
	last     string        // broker of the last try
	hooks    *SendContext
	stored   *Result // the last result that was not OK; returned if the retries fail
	queueFor Queue   // of the last try
	kept     bool    // the next try reuses queueFor
	deposed  string  // address of the follower that refused the last try
	unknown  bool    // a failed try may have stored the message

	budget budget           // all tries together
	share  budget           // the last try's part of it
	rpc    remoting.Pending // the last try that had its own request
	answer chan answer      // receives the outcome of a synchronous try

	topic atomic.Pointer[brokerTopic] // of the last try; nil without gathering
	seat  seat                        // guarded by the lock of topic
	lane  *lane                       // counts the request of the current try; may be nil
	epoch uint32                      // of the proof, when that request left
}

// receiver gets the outcome of a try: as a Waiter from its own request, or through receive from a load.
type receiver interface {
	remoting.Waiter
	receive(a *answer)
}

// target is the caller's choice of queue. The zero value means any queue.
type target struct {
	queue    *Queue
	selector Selector
	arg      any
	inOrder  bool // see [Producer.AsyncInOrder]
}

// chosenBy returns a target that uses sel. A nil selector fails the send.
func chosenBy(sel Selector, arg any) target {
	if sel == nil {
		sel = func([]Queue, *message.Message, any) (Queue, error) { return Queue{}, errors.New("no selector") }
	}
	return target{selector: sel, arg: arg}
}

func (t *target) fixed() bool { return t.queue != nil || t.selector != nil }

// Send sends a message and waits for the response, trying other brokers after a failure. The error is a [*SendError]
// unless the message is invalid or the producer is not running. With [ErrUnconfirmed], the result is valid too.
func (p *Producer) Send(ctx context.Context, m *message.Message) (Result, error) {
	return p.sync(ctx, m, target{})
}

// SendTo is like Send, but makes one try at the given queue.
func (p *Producer) SendTo(ctx context.Context, m *message.Message, q Queue) (Result, error) {
	return p.sync(ctx, m, target{queue: &q})
}

// SendSelect is like Send, but makes one try at the queue that sel chooses.
func (p *Producer) SendSelect(ctx context.Context, m *message.Message, sel Selector, arg any) (Result, error) {
	return p.sync(ctx, m, chosenBy(sel, arg))
}

func (p *Producer) sync(ctx context.Context, m *message.Message, t target) (Result, error) {
	r, err := p.prepare(m, 0)
	if err != nil {
		return Result{}, err
	}
	return p.sendAndWait(ctx, m, r, t)
}

// sendAndWait sends a prepared message synchronously.
func (p *Producer) sendAndWait(ctx context.Context, m *message.Message, r *prepared, t target) (Result, error) {
	if err := p.enter(); err != nil {
		return Result{}, err
	}
	defer p.leave()
	var s send
	s.init(ctx, p, m, r, t, Sync, time.Now())
	defer s.end()
	return s.try()
}

// init initializes a zero send in place, so that it can be embedded.
func (s *send) init(ctx context.Context, p *Producer, m *message.Message, r *prepared, t target, mode Mode, now time.Time) {
	s.p, s.prepared, s.msg, s.target, s.mode, s.began, s.limit = p, r, m, t, mode, now, 1+p.opts.Retries
	s.budget.reset(ctx, p.ctx, s.began, p.opts.SendTimeout)
	s.rpc.Owner = p
	s.born = s.began.UnixMilli()
	if p.opts.KeepBorn && m.BornTimestamp > 0 {
		s.born = m.BornTimestamp
	}
	switch {
	case mode == Oneway, t.fixed() && !p.opts.RetrySameQueue:
		s.limit = 1
	case mode == Async:
		s.limit = 1 + p.opts.AsyncRetries
	}
	p.stats.countStart(mode)
}

// end releases the send's timers.
func (s *send) end() {
	s.share.end()
	s.budget.end()
}

// try makes synchronous tries until one is final.
func (s *send) try() (Result, error) {
	for {
		addr, err := s.next()
		a, began := answer{err: err}, time.Now()
		if err == nil {
			a = s.call(addr)
		}
		result, err, again := s.evaluateTry(addr, &a, time.Since(began))
		if !again {
			return s.finish(result, err, time.Now())
		}
	}
}

// call makes one synchronous or oneway try.
func (s *send) call(addr string) (a answer) {
	p := s.p
	var free bool
	if s.answer, free = p.answers.Get().(chan answer); !free {
		s.answer = make(chan answer, 1)
	}
	defer p.answers.Put(s.answer) // it is empty: a try has one outcome
	if err := s.transmit(&s.share, addr, s); err != nil {
		return answer{err: err}
	}
	select {
	case a = <-s.answer:
	case <-s.budget.parent.Done():
		s.abort(s.budget.parent.Err())
		a = <-s.answer
	}
	return a
}

// Answered implements remoting.Waiter for synchronous tries.
func (s *send) Answered(resp *remoting.Command, err error) {
	s.leaveLane(resp)
	s.answer <- answer{resp: resp, err: err}
}

func (s *send) receive(a *answer) { s.answer <- *a }

// transmit passes a try to its lane or to the network. It then checks the contexts again, because an earlier cancellation
// could not abort this try.
func (s *send) transmit(ctx context.Context, addr string, to receiver) error {
	if !s.gather(to) {
		if err := s.begin(ctx, addr, to); err != nil {
			s.leaveLane(nil)
			return err
		}
	}
	if err := s.budget.cause(); err != nil {
		s.abort(err)
	}
	return nil
}

// begin starts a request for this send alone.
func (s *send) begin(ctx context.Context, addr string, to receiver) error {
	p := s.p
	req := p.newRequest(s.prepared, s.queueFor, s.born, s.short)
	defer p.releaseRequest(req)
	switch s.mode {
	case Async:
		return p.client.Async(ctx, addr, &req.Command, &s.rpc, to)
	case Sync:
		return p.client.Begin(ctx, addr, &req.Command, &s.rpc, to)
	}
	s.answer <- answer{err: p.client.Oneway(ctx, addr, &req.Command)}
	return nil
}

// next chooses the queue of the next try and returns the address of its broker.
func (s *send) next() (addr string, err error) {
	var ended error
	if s.quick {
		ended = s.budget.cause()
	} else {
		ended = s.budget.Err()
	}
	if ended != nil {
		return "", s.contextError(&s.budget)
	}
	q, err := s.choose(&s.budget)
	if err == nil && s.prepared.batch && s.prepared.priority >= 0 {
		q, err = s.byPriority(&s.budget, q)
	}
	if err != nil {
		s.limit = s.tries // no broker to try: that is final
		return "", err
	}
	s.last, s.queueFor = q.BrokerName, q
	if s.brokers == nil {
		s.brokers = s.room[:0]
	}
	s.brokers = append(s.brokers, q.BrokerName)
	s.tries++
	now := s.now()
	s.share.reset(s.budget.parent, s.p.ctx, now, s.timeFor(now))
	addr, err = s.address(q.BrokerName)
	if err != nil {
		return "", err
	}
	if len(s.p.hooks) > 0 {
		s.hook(q, addr)
	}
	if !s.p.opts.NoGathering {
		t := s.p.topicAt(&s.queueFor, addr)
		s.moveTo(t)
		s.familiar = s.quick && t.familiar.Load()
	}
	if s.familiar {
		s.short = true
		return addr, nil
	}
	if !s.quick && s.p.opts.Dialect.ClientShortNames && !s.handshake(addr) {
		return addr, fmt.Errorf("%w: heartbeat to %s", ErrTimeout, addr)
	}
	s.short = s.p.short(addr)
	if s.prepared.batch && !s.short && s.p.opts.Dialect.ClientShortNames {
		return addr, &network.BrokerError{
			Code: remoting.RequestCodeNotSupported, Remark: "this broker version does not support batches", Addr: addr, Request: remoting.SendBatchMessage,
		}
	}
	return addr, nil
}

// now returns the time. A quick try follows the start of its send without a wait, so it saves reading the clock.
func (s *send) now() time.Time {
	if s.quick {
		return s.began
	}
	return time.Now()
}

// undo discounts the last try. The next try reuses its queue, so the queue keeps its turn and a selector runs only once.
func (s *send) undo() {
	s.tries--
	s.brokers = s.brokers[:len(s.brokers)-1]
	s.kept = true
}

// hook calls BeforeSend on the first try and updates the hooks' context on later tries.
func (s *send) hook(q Queue, addr string) {
	if c := s.hooks; c != nil {
		c.Queue, c.Broker = q, addr
		return
	}
	s.hooks = &SendContext{
		Group: s.p.group, Message: s.msg, Topic: s.prepared.topic, MessageID: s.prepared.id, Body: s.prepared.body,
		kind: s.prepared.kind, Mode: s.mode, Queue: q, Broker: addr, Began: s.began,
	}
	s.p.runHooks("before", SendHook.BeforeSend, s.hooks)
}

// choose returns the queue for the next try.
func (s *send) choose(ctx context.Context) (Queue, error) {
	p, topic := s.p, s.prepared.topic
	if s.kept {
		s.kept = false
		return s.queueFor, nil
	}
	if q := s.target.queue; q != nil {
		if wrapped := p.client.Namespace().Wrap(q.Topic); wrapped != topic {
			return Queue{}, fmt.Errorf("%w: queue %v does not belong to topic %s", ErrSelector, q, topic)
		}
		if _, err := p.client.Master(q.BrokerName); err != nil {
			if _, err := s.route(ctx); err != nil {
				return Queue{}, err
			}
		}
		return Queue{Topic: topic, BrokerName: q.BrokerName, QueueID: q.QueueID}, nil
	}
	if s.target.selector != nil && s.tries > 0 {
		return s.queueFor, nil
	}
	r, err := s.route(ctx)
	if err != nil {
		return Queue{}, err
	}
	if s.target.selector != nil {
		q, err := p.choicesOf(r).run(s.target.selector, s.msg, s.target.arg)
		q.Topic = topic
		return q, err
	}
	return p.rounds.next(topic, r.Write, s.brokers, p.latencies, &p.hung), nil
}

// withoutNamespace returns the queues under the topic name that the user knows.
func (p *Producer) withoutNamespace(queues []Queue) []Queue {
	ns := p.client.Namespace()
	queues = slices.Clone(queues)
	for i := range queues {
		queues[i].Topic = ns.Unwrap(queues[i].Topic)
	}
	return queues
}

// route returns the route of the send's topic. If no queue is writable during an election, it waits for the new master.
func (s *send) route(ctx context.Context) (*client.Route, error) {
	p, topic := s.p, s.prepared.topic
	if s.quick {
		return s.cached, nil
	}
	r, err := p.route(ctx, topic)
	if err != nil && s.awaitElection(func() bool { return len(p.client.Cached(topic).Write) > 0 }) {
		return p.route(ctx, topic)
	}
	return r, err
}

// route returns a topic's route, which has at least one writable queue.
func (p *Producer) route(ctx context.Context, topic string) (*client.Route, error) {
	r := p.client.Cached(topic)
	if r == nil {
		var err error
		r, err = p.client.Route(ctx, topic, &client.Fallback{Topic: p.opts.DefaultTopic, Queues: p.opts.DefaultTopicQueues})
		if err != nil {
			return nil, err
		}
	}
	if len(r.Write) == 0 {
		return nil, fmt.Errorf("%w: no queue of %s can be written", ErrNoRoute, topic)
	}
	return r, nil
}

// evaluateTry converts the outcome of a try into a result or an error, and reports whether to retry.
func (s *send) evaluateTry(addr string, a *answer, took time.Duration) (Result, error, bool) {
	p, resp, err := s.p, a.resp, s.p.client.Closed(a.err)
	if err == nil && s.prepared.batch && isDropped(resp) {
		return Result{}, tooLarge("broker %s has dropped a batch of %d bytes that exceeds a segment of its log; send smaller batches, see Split",
			addr, len(s.prepared.body)), false
	}
	s.unknown = s.unknown || p.mayBeStored(addr, resp, err)
	if err != nil {
		if isNetwork(err) {
			p.trackFailure(s.last, err, took)
			p.client.Suspect(addr)
		}
		return Result{}, err, s.brokerMoved(addr, err) || s.mayRepeat(err)
	}
	p.trackAnswer(s.last, took)
	status, stored := statusOf(resp.Code)
	if !stored {
		if resp.Code == remoting.RequestCodeNotSupported && s.fallBack(addr) {
			s.undo()
			return Result{}, nil, true
		}
		err := &network.BrokerError{Code: resp.Code, Remark: resp.Remark, Addr: addr, Request: remoting.SendMessageV2}
		if p.client.TrackRole(addr, resp) {
			return Result{}, err, s.leaveFollower(addr)
		}
		return Result{}, err, s.mode == Sync && slices.Contains(p.opts.RetryCodes, resp.Code) && s.hasTry()
	}
	r, err := a.result(status, s.queueFor, addr, s.prepared.id)
	if err != nil {
		p.opts.Logger.Warn("bad send response", "topic", s.prepared.topic, "broker", addr, "err", err)
		return Result{}, err, false
	}
	r.Queue.Topic = p.client.Namespace().Unwrap(s.prepared.topic)
	if status != OK && p.opts.RetryNotStored && s.mode == Sync && s.hasTry() {
		stored := r // the copy keeps r off the heap
		s.stored = &stored
		return r, nil, true
	}
	return r, nil, false
}

// contextError explains why a send's context ended.
func (s *send) contextError(ctx context.Context) error {
	switch {
	case s.p.ctx.Err() != nil:
		return ErrClosed
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("%w: the budget of %v is spent: %w", ErrTimeout, s.p.opts.SendTimeout, ctx.Err())
	}
	return ctx.Err()
}

// finish updates the statistics, calls the hooks and builds the caller's error.
func (s *send) finish(r Result, err error, now time.Time) (Result, error) {
	p, took := s.p, now.Sub(s.began)
	if err != nil && s.stored != nil {
		r, err = *s.stored, nil
	}
	if err != nil && p.ctx.Err() != nil && !errors.Is(err, ErrClosed) {
		err = fmt.Errorf("%w: %w", ErrClosed, err)
	}
	p.stats.countEnd(s, took, err)
	stored := err == nil
	if stored && r.Status != OK {
		p.stats.notStored.Add(1)
		err = fmt.Errorf("%w: %v", ErrUnconfirmed, r.Status)
	}
	if err != nil {
		err = &SendError{
			Topic: s.prepared.topic, MessageID: s.prepared.id, Tries: s.tries, Brokers: slices.Clone(s.brokers), Elapsed: took, Err: err,
			MayBeStored: s.unknown,
		}
	}
	if len(p.hooks) > 0 && s.hooks == nil {
		s.hook(Queue{}, "") // no broker was chosen
	}
	if c := s.hooks; c != nil {
		c.Cost, c.Tries, c.Err = took, s.tries, err
		if stored && s.mode != Oneway {
			result := r // the copy keeps r off the heap
			c.Result = &result
		}
		p.runHooks("after", SendHook.AfterSend, c)
	}
	if p.opts.Logger.Enabled(p.ctx, slog.LevelDebug) {
		p.opts.Logger.Debug("send result", "topic", s.prepared.topic, "id", s.prepared.id, "status", r.Status, "tries", s.tries, "err", err)
	}
	return r, err
}
