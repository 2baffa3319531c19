package producer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/trace"
)

// A producer passes through these states in order.
const (
	created int32 = iota
	running
	stopped
)

// Producer sends the messages of one group. Its methods may be called from many goroutines.
type Producer struct {
	opts       Options // set by New, then read-only
	group      string  // with the namespace
	client     *client.Client
	ownsClient bool
	hooks      []SendHook
	// hooksMayWait is true if a send calls user code, which may block. The built-in dispatcher never blocks.
	hooksMayWait bool
	signs        bool             // the client instance has credentials
	tracer       trace.Dispatcher // nil: no trace
	compressors  compressors

	ctx    context.Context // ends when Shutdown abandons pending work
	cancel context.CancelFunc

	life    sync.Mutex // held while starting, and while the state becomes stopped
	state   atomic.Int32
	sends   atomic.Int64  // in flight
	locals  atomic.Int64  // running local transactions and requests that wait for a reply
	drained chan struct{} // signalled when sends or locals reaches 0 during shutdown

	topics        brokerTopics
	loads         sync.Pool // *load
	sparePending  sync.Pool // *pending
	spareRequests sync.Pool // *request

	choices   sync.Map // *choices by topic
	rounds    rounds
	latencies *latencies // nil: not used
	hung      hung
	old       sync.Map // the addresses of 3.1 brokers, which accept only long field names
	permits   permits
	watches   watches
	callbacks pool
	answers   sync.Pool      // empty channels with a capacity of one answer
	work      sync.WaitGroup // goroutines that run blocking tries or hooks
	checks    pool
	requests  sync.Map // the chan *message.Received of each pending Request, by correlation id
	stats     stats

	stopping sync.Once
	stopErr  error
}

// New returns a producer that is not started. An error matches [ErrOptions].
func New(o *Options) (*Producer, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	p := &Producer{opts: opts, client: (*client.Client)(opts.Client), hooks: opts.Hooks, drained: make(chan struct{}, 1)}
	if p.client == nil {
		if p.client, err = client.New(&opts.ClientOptions); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrOptions, err)
		}
		p.ownsClient = true
	}
	if opts.Compression == ZSTD {
		if p.compressors.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(opts.CallbackWorkers)); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrOptions, err)
		}
	}
	p.group = p.client.Namespace().Wrap(opts.Group)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.permits = permits{maxCount: opts.MaxPending, maxBytes: opts.MaxPendingBytes}
	p.callbacks = pool{limit: opts.CallbackWorkers, queue: opts.MaxPending}
	p.checks = pool{limit: opts.CheckWorkers, queue: opts.CheckQueue}
	if opts.AvoidSlow {
		p.latencies = &latencies{brokers: map[string]fault{}}
	}
	p.hooksMayWait = len(p.hooks) > 0 || opts.Dispatcher != nil
	p.signs = p.client.Options().Credentials != nil
	p.topics.table = map[[2]string]*brokerTopic{}
	p.watches.table = map[<-chan struct{}]*watch{}
	p.buildTrace()
	return p, nil
}

// Start registers the producer with its client instance. A producer with a [TransactionListener] announces itself to all
// brokers, so that it receives checks before its first send. A second call returns [ErrState]. After [ErrDuplicateGroup]
// the producer is unusable.
func (p *Producer) Start(ctx context.Context) error {
	p.life.Lock()
	defer p.life.Unlock()
	if !p.state.CompareAndSwap(created, running) {
		return fmt.Errorf("start: %w", p.stateError())
	}
	if err := p.client.RegisterProducer(p.group, member{p}); err != nil {
		p.state.Store(stopped)
		if p.ownsClient {
			p.client.Close()
		}
		return err
	}
	if p.opts.Listener != nil {
		p.client.FindAllBrokers() // any broker may hold an open transaction of the group
	}
	if p.tracer != nil {
		if err := p.tracer.Start(ctx); err != nil {
			p.opts.Logger.Error("trace not started", "group", p.group, "err", err) // sends continue without tracing
		}
	}
	return nil
}

// Group returns the producer group, including the namespace.
func (p *Producer) Group() string { return p.group }

func (p *Producer) stateError() error {
	switch p.state.Load() {
	case created:
		return fmt.Errorf("%w: not started", ErrState)
	case running:
		return fmt.Errorf("%w: already started", ErrState)
	}
	return fmt.Errorf("%w: %w", ErrState, ErrClosed)
}

// enter registers a send. It fails unless the producer is running.
func (p *Producer) enter() error {
	p.sends.Add(1)
	if p.state.Load() != running {
		p.leave()
		return p.stateError()
	}
	return nil
}

func (p *Producer) leave() { p.subtract(&p.sends, 1) }

// subtract lowers a counter and wakes Shutdown when the counter reaches 0.
func (p *Producer) subtract(count *atomic.Int64, n int64) {
	if count.Add(-n) == 0 && p.state.Load() == stopped {
		wait.Signal(p.drained)
	}
}

// Shutdown rejects new sends and waits for pending sends, callbacks, replies, local transactions and running checks. If
// ctx ends first, pending sends fail with [ErrClosed], and their callbacks still run. Shutdown then flushes the trace,
// unregisters the group and closes the client instance unless it is shared.
//
// The last steps outlast ctx, so that earlier oneway sends, outcomes of transactions and the built-in trace reach the brokers. Each
// gives up after five seconds at most. Shutdown returns the error of ctx only if it could not wait for something.
//
// Only goroutines blocked in callbacks, listeners, hooks or selectors can outlive Shutdown. Calling Shutdown from such
// code blocks until ctx ends. Further calls wait for the first and return its result.
func (p *Producer) Shutdown(ctx context.Context) error {
	p.stopping.Do(func() { p.stopErr = p.stop(ctx) })
	return p.stopErr
}

func (p *Producer) stop(ctx context.Context) error {
	defer badnews.Flush(p.opts.Logger)
	p.life.Lock()
	before := p.state.Swap(stopped)
	p.life.Unlock()
	var errs []error
	if before == running {
		errs = append(errs, p.drain(ctx))
	}
	p.checks.close()
	if err := p.checks.waitFor(ctx); err != nil { // queued checks see the stopped state and return
		errs = append(errs, fmt.Errorf("shutdown: transaction listener: %w", err))
	}
	p.cancel()
	if p.sends.Load() == 0 { // otherwise user code is blocking a send
		p.work.Wait()
	}
	if p.tracer != nil {
		errs = append(errs, p.tracer.Shutdown(ctx))
	}
	if before == running {
		p.client.UnregisterProducer(ctx, p.group)
	}
	if p.ownsClient {
		p.client.Close()
	}
	if p.compressors.zstd != nil {
		errs = append(errs, p.compressors.zstd.Close())
	}
	return errors.Join(errs...)
}

// lastSends is the time that aborted sends get to run their hooks.
const lastSends = time.Second

// drain waits for all sends and callbacks. It aborts the sends when ctx ends.
func (p *Producer) drain(ctx context.Context) error {
	err := p.await(ctx, &p.sends, &p.locals)
	if err != nil {
		p.cancel()
		p.client.Abort(p, context.Canceled)
		last, stop := context.WithTimeout(context.Background(), lastSends)
		defer stop()
		_ = p.await(last, &p.sends) // aborted sends finish at once unless user code blocks
		p.callbacks.runAllNow()
		p.callbacks.close()
		return fmt.Errorf("shutdown: %w", err)
	}
	p.callbacks.close()
	if err := p.callbacks.waitFor(ctx); err != nil {
		p.callbacks.runAllNow()
		return fmt.Errorf("shutdown: callbacks have not returned: %w", err)
	}
	return nil
}

// await waits until all counters are 0.
func (p *Producer) await(ctx context.Context, counts ...*atomic.Int64) error {
	for _, n := range counts {
		for n.Load() > 0 {
			select {
			case <-p.drained:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}
