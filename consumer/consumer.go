package consumer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// Consumer is a push consumer, which unlike a [Puller] shares the queues with the other members of its group. Its methods may be
// called from many goroutines.
type Consumer struct {
	opts   Options // set by Start, then read-only
	net    *client.Client
	group  string // with the namespace
	retry  string // the group's retry topic
	store  offsetStore
	limits limits
	// started is the start time. byLoop is true without a listener, active is true inside a [Puller], and fresh ignores
	// stored offsets.
	started               time.Time
	byLoop, active, fresh bool

	ctx    context.Context // ends when Close begins: no more pulls, rebalances, batches
	cancel context.CancelFunc
	listen context.Context // passed to listeners; ends when Close runs out of time
	quit   context.CancelFunc
	work   sync.WaitGroup // loops, workers, late retries
	kick   chan struct{}  // holds one token: rebalance now

	turns   turns         // to the workers
	orderly chan struct{} // one token per orderly listener that runs
	offers  chan *offer   // batches for Messages
	errs    chan error    // background errors for Messages and Poll

	counters counters

	balancing sync.Mutex // held by one rebalance
	mu        sync.Mutex
	subs      map[string]*client.Subscription // by topic, with the namespace; the retry topic included
	announced map[string]int64                // subscription version that brokers know, by topic
	queues    map[Queue]*queueState
	leaving   map[Queue]struct{}   // released queues whose listener is still running
	ends      map[string]topicEnds // by topic, for FromLast
	unstored  []error              // of the last offsets that could not be stored during Close

	closing     sync.Once
	closed      error
	isOpen      atomic.Bool
	paused      atomic.Bool
	interrupted atomic.Bool // Close has cancelled the context of a running listener
	drained     atomic.Bool // Close has waited for the listeners and the loops over Messages
}

// Start creates a consumer and joins its group. It does not wait for queues to be assigned. If servers are unreachable,
// the consumer keeps trying; it logs the errors and yields them from [Consumer.Messages]. Start fails with [ErrOptions],
// [ErrExpression], or an error about a broadcast consumer's offset file.
func Start(ctx context.Context, o *Options) (*Consumer, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	opts.ClientOptions.KeepInstanceName = opts.ClientOptions.KeepInstanceName || opts.Broadcast
	c, err := newConsumer(ctx, &opts)
	if err != nil {
		return nil, err
	}
	if err := c.start(ctx); err != nil {
		c.disconnect()
		return nil, err
	}
	return c, nil
}

// newConsumer creates a consumer without starting it.
func newConsumer(ctx context.Context, opts *Options) (*Consumer, error) {
	conn := (*client.Client)(opts.Client)
	if conn == nil {
		var err error
		if conn, err = client.New(&opts.ClientOptions); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrOptions, err)
		}
	}
	c := &Consumer{
		opts: *opts, net: conn, kick: make(chan struct{}, 1), started: time.Now(), byLoop: opts.Listener == nil,
		limits: limits{opts.MaxCached, opts.MaxCachedBytes, opts.MaxSpan},
		subs:   map[string]*client.Subscription{}, announced: map[string]int64{}, queues: map[Queue]*queueState{}, leaving: map[Queue]struct{}{},
		ends:  map[string]topicEnds{},
		turns: turns{ready: make(chan struct{}, 1)}, orderly: make(chan struct{}, opts.Workers),
		offers: make(chan *offer), errs: make(chan error, 16),
	}
	c.group = conn.Namespace().Wrap(opts.Group)
	c.retry = names.RetryPrefix + c.group
	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.listen, c.quit = context.WithCancel(context.WithoutCancel(ctx))
	return c, nil
}

// disconnect releases the offset file and closes the client unless it is shared.
func (c *Consumer) disconnect() {
	if s, ok := c.store.(*broadcastStore); ok {
		if err := s.close(); err != nil {
			c.opts.Logger.Warn("cannot unlock the broadcast offsets", "err", err)
		}
	}
	if c.opts.Client == nil {
		c.net.Close()
	}
	c.cancel()
	c.quit()
}

// start runs the setup steps that can fail and then launches the goroutines.
func (c *Consumer) start(ctx context.Context) error {
	now := time.Now().UnixMilli()
	for topic, expression := range c.opts.Topics {
		s, err := parseSubscription(c.net.Namespace().Wrap(topic), expression, c.opts.Logger)
		if err != nil {
			return err
		}
		s.Version = now
		c.subs[s.Topic] = s
	}
	if c.opts.Listener == nil {
		c.opts.Listener = c.offer
	}
	if c.opts.Broadcast {
		local, err := newLocalOffsets(c.opts.OffsetDir, c.net.ID(), c.group)
		if err != nil {
			return err
		}
		store, err := openBroadcastStore(local, c.opts.Logger)
		if err != nil {
			return err
		}
		c.store = store
	} else {
		c.store = &groupStore{net: c.net, group: c.group}
		c.subs[c.retry] = &client.Subscription{Topic: c.retry, Expression: everything, Version: now}
	}
	if c.opts.Trace != nil {
		if err := c.opts.Trace.Start(c.listen); err != nil {
			return fmt.Errorf("trace: %w", err)
		}
	}
	if err := c.net.RegisterConsumer(c.group, member{c}); err != nil {
		return err
	}
	c.recordEnds(ctx, c.subscriptions())
	c.isOpen.Store(true)
	c.work.Go(c.rebalanceLoop)
	if c.locksQueues() { // each queue has its own save loop
		c.work.Go(func() { remoting.Every(c.ctx, time.Second, lockEvery, nil, c.renewLocks) })
	} else {
		c.work.Go(func() { remoting.Every(c.ctx, 2*c.opts.SaveEvery, c.opts.SaveEvery, nil, func() { c.save(c.ctx) }) })
	}
	if !c.opts.Orderly {
		for range c.opts.Workers {
			c.work.Go(c.worker)
		}
		c.work.Go(func() { remoting.Every(c.ctx, timeoutEvery, timeoutEvery, nil, c.sendBackOverdue) })
	}
	return nil
}

// ClientID returns the id that identifies this member to brokers and other members.
func (c *Consumer) ClientID() string { return c.net.ID() }

// Subscribe adds a topic or changes its expression, while the consumer runs. An error matches [ErrExpression] or [ErrClosed].
func (c *Consumer) Subscribe(ctx context.Context, topic, expression string) error {
	s, err := parseSubscription(c.net.Namespace().Wrap(topic), expression, c.opts.Logger)
	if err != nil {
		return err
	}
	if !c.isOpen.Load() {
		return ErrClosed
	}
	c.recordEnds(ctx, []*client.Subscription{s})
	c.mu.Lock()
	s.Version = time.Now().UnixMilli()
	if before := c.subs[s.Topic]; before != nil {
		s.Version = max(s.Version, before.Version+1)
	}
	c.setSubscription(s)
	c.mu.Unlock()
	c.sendHeartbeat(ctx)
	c.rebalanceSoon()
	return nil
}

// Unsubscribe removes a topic and triggers a rebalance, which releases the topic's queues.
func (c *Consumer) Unsubscribe(topic string) {
	c.mu.Lock()
	delete(c.subs, c.net.Namespace().Wrap(topic))
	c.mu.Unlock()
	c.rebalanceSoon()
}

// Pause stops pulling from all queues until Resume is called. Cached messages are still consumed.
func (c *Consumer) Pause() { c.pause(true) }

// Resume restarts pulling after Pause.
func (c *Consumer) Resume() { c.pause(false) }

func (c *Consumer) pause(paused bool) {
	c.paused.Store(paused)
	for _, p := range c.held() {
		p.pause(paused)
	}
}

// held returns this member's queues, unsorted.
func (c *Consumer) held() []*queueState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.queues))
}

func (c *Consumer) heldByQueue() map[Queue]*queueState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.queues)
}

func (c *Consumer) countQueues() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queues)
}

// Queues returns this member's current queues, sorted.
func (c *Consumer) Queues() []Queue {
	return route.SortQueues(slices.Collect(maps.Keys(c.heldByQueue())))
}

// reportError logs a background error and queues it for Messages, unless that queue is full.
func (c *Consumer) reportError(text string, err error, args ...any) {
	if c.ctx.Err() != nil {
		return
	}
	c.opts.Logger.Warn(text, append(args, "err", err)...)
	select {
	case c.errs <- fmt.Errorf("%s: %w", text, err):
	default:
	}
}

// Close stops pulling, waits for running listeners, stores the offsets, releases the locks and leaves the group. If ctx
// ends before a listener returns, Close cancels the listeners' context, still waits for them, and returns ctx's error. A listener's
// failure then uses up no retry. Unconsumed messages are delivered again later. So are the consumed ones that follow them in their
// queue, up to [Options].MaxSpan, because a queue has only one offset.
//
// Close stores the offsets even if ctx has ended, and each request has a limit of five seconds. If it cannot store one, it returns an
// error, and consumed messages may come again.
//
// Further calls wait for the first. Close must not be called from a listener or inside a loop over [Consumer.Messages].
func (c *Consumer) Close(ctx context.Context) error {
	c.closing.Do(func() { c.closed = c.close(ctx) })
	return c.closed
}

func (c *Consumer) close(ctx context.Context) error {
	defer badnews.Flush(c.opts.Logger)
	c.isOpen.Store(false)
	c.cancel()
	stop := context.AfterFunc(ctx, c.quit)
	defer stop()
	c.work.Wait()
	caller := ctx
	if ctx.Err() != nil { // allow a few seconds for the remaining cleanup
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), c.net.Options().CallTimeout)
		defer cancel()
	}
	c.balancing.Lock() // waits for a running rebalance
	defer c.balancing.Unlock()
	var all sync.WaitGroup
	for _, p := range c.held() {
		all.Go(func() { c.releaseQueue(ctx, p) })
	}
	all.Wait()
	c.work.Wait() // ordered queues may still be releasing
	c.drained.Store(true)
	var err error
	if c.interrupted.Load() {
		err = caller.Err()
	}
	if unstored := c.unstoredOffsets(); unstored != nil {
		err = errors.Join(err, unstored)
	}
	if c.opts.Trace != nil {
		err = errors.Join(err, c.opts.Trace.Shutdown(ctx))
	}
	c.net.UnregisterConsumer(ctx, c.group)
	c.disconnect()
	return err
}
