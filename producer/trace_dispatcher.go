package producer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/format/traces"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/trace"
)

// The limits of a dispatcher are the Java client's defaults. An event is the records of one Append.
const (
	traceQueue      = 1024                     // events that may wait; further ones are discarded
	traceEvents     = 100                      // in one trace message
	maxTraceMessage = 128_000                  // bytes
	maxTraceRecords = maxTraceMessage - 10_000 // bytes that the records of one trace message may take
	traceLinger     = 500 * time.Millisecond   // the longest wait for a batch to fill
	traceTimeout    = 5 * time.Second          // the time budget of a trace message
)

// dispatcher is the default [trace.Dispatcher]. It batches events and sends them with its own producer. Append
// never blocks. Events that cannot be sent are discarded and counted.
type dispatcher struct {
	topic    string
	log      *slog.Logger
	producer *Producer
	queue    chan []trace.Record
	batches  map[string]*traceBatch // the open ones, by topic; only run uses them

	discarded atomic.Int64
	logged    atomic.Int64 // when a discard was last logged, Unix ms

	mu      sync.Mutex
	started bool
	running context.Context // ends with Shutdown, under mu
	stop    context.CancelFunc
	worker  sync.WaitGroup
}

// NewDispatcher returns a dispatcher for the option Trace of a consumer. It sends the records to o.TraceTopic, and connects
// as a producer with o would. o.Group is the consumer's group. An error matches [ErrOptions].
//
// Append never blocks. Records that cannot be sent are discarded, and o.Logger is warned at most once per second.
func NewDispatcher(o *Options) (trace.Dispatcher, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	if opts.Client != nil {
		opts.ClientOptions = (*client.Client)(opts.Client).Options()
	}
	d, err := newDispatcher(&opts, opts.ClientOptions, opts.Group+"-CONSUME")
	if err != nil {
		return nil, err
	}
	return d, nil
}

// newDispatcher returns an unstarted dispatcher. owner becomes a part of the name of its producer group.
func newDispatcher(o *Options, connect ClientOptions, owner string) (*dispatcher, error) {
	connect.InstanceName = "PID_CLIENT_INNER_TRACE_PRODUCER_" + strings.Join(connect.NameServers, ";")
	connect.Namespace = "" // the trace topic has no namespace
	name := "_INNER_TRACE_PRODUCER-" + owner + "-" + strconv.FormatUint(uint64(rand.Uint32()), 10)
	p, err := New(&Options{
		Group: name, ClientOptions: connect, SendTimeout: traceTimeout, MaxMessageSize: maxTraceMessage, Logger: o.Logger,
		NoGathering: true, // each message already holds many records
	})
	if err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	d := &dispatcher{topic: o.TraceTopic, log: o.Logger, producer: p, queue: make(chan []trace.Record, traceQueue), batches: map[string]*traceBatch{}}
	d.running, d.stop = context.WithCancel(context.Background())
	return d, nil
}

// Start implements [trace.Dispatcher].
func (d *dispatcher) Start(ctx context.Context) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.running.Err() != nil {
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
func (d *dispatcher) Append(event ...trace.Record) bool {
	if d.running.Err() == nil {
		select {
		case d.queue <- event:
			if d.running.Err() != nil { // the worker may already have exited
				d.sweep()
			}
			return true
		default:
		}
	}
	d.discard(1, "the queue is full or the dispatcher is shut down")
	return false
}

// queued yields the events that are in the queue, without waiting for more.
func (d *dispatcher) queued(yield func([]trace.Record) bool) {
	for more := true; more; {
		select {
		case event := <-d.queue:
			more = yield(event)
		default:
			return
		}
	}
}

// sweep discards the queued events after shutdown.
func (d *dispatcher) sweep() {
	for range d.queued {
		d.discard(1, "the dispatcher is shut down")
	}
}

// discard counts and logs dropped events.
func (d *dispatcher) discard(n int, why string) {
	all := d.discarded.Add(int64(n))
	now, last := time.Now().UnixMilli(), d.logged.Load()
	if now-last >= 1000 && d.logged.CompareAndSwap(last, now) {
		d.log.Warn("trace records discarded", "all", all, "why", why)
	}
}

// run collects queued events into batches until shutdown.
func (d *dispatcher) run() {
	timer := time.NewTimer(time.Hour)
	timer.Stop()
	defer timer.Stop()
	for {
		select {
		case event := <-d.queue:
			if len(d.batches) == 0 {
				timer.Reset(traceLinger)
			}
			d.gather(event)
		case <-timer.C:
			d.submitAll()
		case <-d.running.Done():
			for event := range d.queued {
				d.gather(event)
			}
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

// gather adds an event to the batch of its topic, and submits full batches.
func (d *dispatcher) gather(event []trace.Record) {
	var text []byte
	var keys []string
	topic := ""
	for i := range event {
		text, keys = event[i].AppendTo(text), append(keys, traces.Keys(&event[i])...)
		topic = cmp.Or(topic, event[i].Topic)
	}
	if len(text) > maxTraceRecords {
		d.discard(1, "a record is larger than a trace message")
		return
	}
	if b := d.batches[topic]; b != nil && (len(b.body)+len(text) > maxTraceRecords || b.keyBytes > maxKeyBytes) {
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
	batch.body = append(batch.body, text...)
	for _, key := range keys {
		if !slices.Contains(batch.keys, key) {
			batch.keys = append(batch.keys, key)
			batch.keyBytes += len(key) + 1
		}
	}
	batch.count++
	if batch.count >= traceEvents {
		d.submit(batch)
	}
}

func (d *dispatcher) submitAll() {
	for _, batch := range d.batches {
		d.submit(batch)
	}
}

// submit closes a batch and sends it as one trace message. It does not wait for the broker.
func (d *dispatcher) submit(batch *traceBatch) {
	delete(d.batches, batch.topic)
	m := &message.Message{Topic: d.topic, Body: batch.body}
	if err := m.SetKeys(batch.keys...); err != nil {
		d.log.Debug("cannot set the keys of a trace message", "err", err) // the message is still readable from its queue
	}
	err := d.producer.Async(context.Background(), m, func(_ Result, err error) { d.sent(batch, err) })
	if err != nil {
		d.sent(batch, err)
	}
}

func (d *dispatcher) sent(batch *traceBatch, err error) {
	if err != nil && !errors.Is(err, ErrUnconfirmed) {
		d.log.Warn("trace message not sent", "records", batch.count, "bytes", len(batch.body), "err", err)
		d.discard(batch.count, "sending to the trace topic failed")
	}
}

// Shutdown implements [trace.Dispatcher]. It waits for the last trace messages even if ctx has ended, five seconds at most.
func (d *dispatcher) Shutdown(ctx context.Context) error {
	return grace.Do(ctx, grace.Unknown, d.shutdown)
}

func (d *dispatcher) shutdown(ctx context.Context) error {
	d.mu.Lock()
	closed := d.running.Err() != nil
	d.stop()
	d.mu.Unlock()
	if closed {
		return nil
	}
	d.worker.Wait()
	d.sweep()
	err := d.producer.Shutdown(ctx)
	if ctx.Err() != nil {
		return nil // unsent events are counted as discarded
	}
	return err
}
