package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// TraceOptions configure an [AsyncDispatcher]. Zero fields select the Java client's defaults.
type TraceOptions struct {
	// Topic receives the trace records. Default RMQ_SYS_TRACE_TOPIC.
	Topic string
	// ClientOptions configure the dispatcher's connections. They are required unless the dispatcher belongs to a producer.
	ClientOptions *ClientOptions
	// QueueSize limits the waiting trace contexts; further contexts are discarded. Default 1024.
	QueueSize int
	// PoolQueue limits the trace messages that wait for a worker. The pool has Workers workers and grows to MaxWorkers when
	// its queue is full. Default 2048, 10 and 20.
	PoolQueue, Workers, MaxWorkers int
	// BatchSize and MaxBytes limit the contexts and bytes in one trace message. Default 100 and 118,000. No message
	// exceeds [trace.MaxMessage]. The contexts of each topic are gathered separately.
	BatchSize, MaxBytes int
	// Linger is the longest wait for a batch to fill. Default 500 ms.
	Linger time.Duration
	// SendTimeout is the time budget of a trace message. Default 5 s.
	SendTimeout time.Duration
	// FlushTimeout is how long a flush waits. Default 500 ms.
	FlushTimeout time.Duration
	// Consumes marks a consumer's dispatcher. It only affects the name of the trace producer group.
	Consumes bool
	// Logger receives errors. Discarded records are logged at most once per second. Default: discard.
	Logger *slog.Logger
}

func (o TraceOptions) withDefaults() TraceOptions {
	o.Topic = cmp.Or(o.Topic, trace.Topic)
	o.QueueSize = cmp.Or(o.QueueSize, 1024)
	o.PoolQueue = cmp.Or(o.PoolQueue, 2048)
	o.Workers = cmp.Or(o.Workers, 10)
	o.MaxWorkers = max(cmp.Or(o.MaxWorkers, 20), o.Workers)
	o.BatchSize = cmp.Or(o.BatchSize, 100)
	o.MaxBytes = cmp.Or(o.MaxBytes, trace.MaxRecords)
	o.Linger = cmp.Or(o.Linger, 500*time.Millisecond)
	o.SendTimeout = cmp.Or(o.SendTimeout, 5*time.Second)
	o.FlushTimeout = cmp.Or(o.FlushTimeout, 500*time.Millisecond)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return o
}

// check rejects values that would stall the dispatcher.
func (o *TraceOptions) check() error {
	for _, v := range []struct {
		name string
		n    int64
	}{
		{"QueueSize", int64(o.QueueSize)},
		{"PoolQueue", int64(o.PoolQueue)},
		{"Workers", int64(o.Workers)},
		{"MaxWorkers", int64(o.MaxWorkers)},
		{"BatchSize", int64(o.BatchSize)},
		{"MaxBytes", int64(o.MaxBytes)},
		{"Linger", int64(o.Linger)},
		{"SendTimeout", int64(o.SendTimeout)},
		{"FlushTimeout", int64(o.FlushTimeout)},
	} {
		if v.n < 0 {
			return fmt.Errorf("%w: trace: %s is negative", ErrOptions, v.name)
		}
	}
	if o.ClientOptions == nil {
		return fmt.Errorf("%w: trace: ClientOptions is required", ErrOptions)
	}
	return nil
}

// AsyncDispatcher is the default [trace.Dispatcher]. It batches contexts and sends them with its own producer. Append
// never blocks. Contexts that cannot be sent are discarded and counted.
type AsyncDispatcher struct {
	opts     TraceOptions
	producer *Producer
	queue    chan *trace.Context
	pool     pool
	batches  map[string]*traceBatch // the open ones, by topic; only run uses them

	unsent    atomic.Int64 // contexts that are queued, batched or in flight
	discarded atomic.Int64
	logged    atomic.Int64 // when a discard was last logged, Unix ms

	mu      sync.Mutex
	started bool
	closed  bool
	flush   chan struct{} // holds one token: send the open batches now
	stop    chan struct{}
	worker  sync.WaitGroup
}

// NewAsyncDispatcher returns an unstarted dispatcher for a group's producer or consumer. An error matches [ErrOptions].
func NewAsyncDispatcher(group string, o TraceOptions) (*AsyncDispatcher, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	connect := *o.ClientOptions
	connect.InstanceName = "PID_CLIENT_INNER_TRACE_PRODUCER_" + strings.Join(connect.NameServers, ";")
	connect.Namespace = "" // the trace topic has no namespace
	what := "PRODUCE"
	if o.Consumes {
		what = "CONSUME"
	}
	name := "_INNER_TRACE_PRODUCER-" + group + "-" + what + "-" + strconv.FormatUint(uint64(rand.Uint32()), 10)
	p, err := New(&Options{
		Group: name, ClientOptions: connect, SendTimeout: o.SendTimeout, MaxMessageSize: trace.MaxMessage, Logger: o.Logger,
		NoGathering: true, // each message already holds many records
	})
	if err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	d := &AsyncDispatcher{
		opts: o, producer: p, queue: make(chan *trace.Context, o.QueueSize), flush: make(chan struct{}, 1), stop: make(chan struct{}),
		pool: pool{core: o.Workers, limit: o.MaxWorkers, queue: o.PoolQueue}, batches: map[string]*traceBatch{},
	}
	d.pool.around = func(work func()) {
		pprof.Do(context.Background(), pprof.Labels("worker", "MQTraceSendThread_"+group), func(context.Context) { work() })
	}
	return d, nil
}

// Start implements [trace.Dispatcher].
func (d *AsyncDispatcher) Start(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return ErrClosed
	}
	if d.started {
		return nil
	}
	if err := d.producer.Start(ctx); err != nil {
		return err
	}
	d.started = true
	d.worker.Go(d.run)
	return nil
}

// Append implements [trace.Dispatcher].
func (d *AsyncDispatcher) Append(c *trace.Context) bool {
	d.unsent.Add(1)
	select {
	case <-d.stop:
	default:
		select {
		case d.queue <- c:
			select {
			case <-d.stop: // the worker may already have exited
				d.sweep()
			default:
			}
			return true
		default:
		}
	}
	d.discard(1, "the queue is full or the dispatcher is shut down")
	return false
}

// sweep discards the queued contexts after shutdown.
func (d *AsyncDispatcher) sweep() {
	for {
		select {
		case <-d.queue:
			d.discard(1, "the dispatcher is shut down")
		default:
			return
		}
	}
}

// Discarded returns the total number of dropped contexts.
func (d *AsyncDispatcher) Discarded() int64 { return d.discarded.Load() }

// discard counts and logs dropped contexts.
func (d *AsyncDispatcher) discard(n int, why string) {
	d.unsent.Add(-int64(n))
	all := d.discarded.Add(int64(n))
	now, last := time.Now().UnixMilli(), d.logged.Load()
	if now-last >= 1000 && d.logged.CompareAndSwap(last, now) {
		d.opts.Logger.Warn("trace records discarded", "all", all, "why", why)
	}
}

// run collects queued contexts into batches until shutdown.
func (d *AsyncDispatcher) run() {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	defer timer.Stop()
	for {
		select {
		case c := <-d.queue:
			if len(d.batches) == 0 {
				timer.Reset(d.opts.Linger)
			}
			d.gather(c)
		case <-timer.C:
			d.submitAll()
		case <-d.flush:
			d.drainQueue()
		case <-d.stop:
			d.drainQueue()
			return
		}
	}
}

// drainQueue submits all queued and gathered contexts without waiting.
func (d *AsyncDispatcher) drainQueue() {
	for {
		select {
		case c := <-d.queue:
			d.gather(c)
		default:
			d.submitAll()
			return
		}
	}
}

// traceBatch collects the records of one trace message.
type traceBatch struct {
	topic string // the original topic of its records
	body  []byte
	keys  []string
	count int

	keyBytes int // size of all keys, including separators
}

// maxKeyBytes closes a batch well before its keys reach the 32,767-byte limit on properties.
const maxKeyBytes = 16_000

// maxBatches limits the topics that are gathered at once, and so the memory.
const maxBatches = 1024

// gather adds a context to the batch of its topic, and submits full batches.
func (d *AsyncDispatcher) gather(c *trace.Context) {
	record, room := c.AppendTo(nil), min(d.opts.MaxBytes, trace.MaxMessage)
	if len(record) > room {
		d.discard(1, "a record is larger than a trace message")
		return
	}
	topic := ""
	if len(c.Beans) > 0 {
		topic = c.Beans[0].Topic
	}
	if b := d.batches[topic]; b != nil && (len(b.body)+len(record) > room || b.keyBytes > maxKeyBytes) {
		d.submit(b)
	}
	batch := d.batches[topic]
	if batch == nil {
		if len(d.batches) == maxBatches {
			d.submitAll()
		}
		batch = &traceBatch{topic: topic}
		d.batches[topic] = batch
	}
	batch.body = append(batch.body, record...)
	for key := range c.Keys {
		if !slices.Contains(batch.keys, key) {
			batch.keys = append(batch.keys, key)
			batch.keyBytes += len(key) + 1
		}
	}
	batch.count++
	if batch.count >= d.opts.BatchSize {
		d.submit(batch)
	}
}

// submit closes a batch and passes it to the pool.
func (d *AsyncDispatcher) submit(batch *traceBatch) {
	delete(d.batches, batch.topic)
	if !d.pool.submit(taskFunc(func() { d.send(batch) })) {
		d.discard(batch.count, "the pool is full")
	}
}

func (d *AsyncDispatcher) submitAll() {
	for _, batch := range d.batches {
		d.submit(batch)
	}
}

// send sends one trace message.
func (d *AsyncDispatcher) send(batch *traceBatch) {
	m := &message.Message{Topic: d.opts.Topic, Body: batch.body}
	if err := m.SetKeys(batch.keys...); err != nil {
		d.opts.Logger.Debug("cannot set the keys of a trace message", "err", err) // the message is still readable from its queue
	}
	err := d.producer.Async(context.Background(), m, func(_ Result, err error) { d.sent(batch, err) })
	if err != nil {
		d.sent(batch, err)
	}
}

func (d *AsyncDispatcher) sent(batch *traceBatch, err error) {
	if err != nil && !errors.Is(err, ErrUnconfirmed) {
		d.opts.Logger.Warn("trace message not sent", "records", batch.count, "bytes", len(batch.body), "err", err)
		d.discard(batch.count, "sending to the trace topic failed")
		return
	}
	d.unsent.Add(-int64(batch.count))
}

// flushStep is the polling interval of Flush.
const flushStep = 2 * time.Millisecond

// Flush implements [trace.Dispatcher].
func (d *AsyncDispatcher) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, d.opts.FlushTimeout)
	defer cancel()
	select {
	case d.flush <- struct{}{}:
	default:
	}
	tick := time.NewTicker(flushStep)
	defer tick.Stop()
	for d.unsent.Load() > 0 {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Shutdown implements [trace.Dispatcher]. It flushes even if ctx has ended, and then gives up after five seconds at most.
func (d *AsyncDispatcher) Shutdown(ctx context.Context) error {
	return grace.Do(ctx, grace.Unknown, d.shutdown)
}

func (d *AsyncDispatcher) shutdown(ctx context.Context) error {
	d.mu.Lock()
	started, closed := d.started, d.closed
	d.closed = true
	d.mu.Unlock()
	if closed {
		return nil
	}
	if started {
		d.Flush(ctx)
	}
	close(d.stop)
	d.worker.Wait()
	d.sweep()
	d.pool.close()
	short, cancel := context.WithTimeout(ctx, d.opts.FlushTimeout)
	defer cancel()
	err := d.producer.Shutdown(short)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = nil // unsent contexts are counted as discarded
	}
	return errors.Join(err, d.pool.waitFor(context.WithoutCancel(ctx)))
}
