package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/producer"
	"github.com/rocketstore/rocketstore/trace"
)

// ErrOptions is matched by all errors about invalid options.
var ErrOptions = errors.New("consumer options")

// ErrClosed is returned by calls made after Close.
var ErrClosed = client.ErrClosed

// ClientOptions say how a client connects.
type ClientOptions = network.ClientOptions

// Credentials are the account in [ClientOptions].
type Credentials = network.Credentials

// From selects where a group starts in a queue for which it has no stored offset. The zero value means [FromFirst].
type From int

// The places where a new group can start.
const (
	// FromFirst starts at the oldest stored message.
	FromFirst From = iota + 1
	// FromTime lets a new group skip the messages that were stored before Options.Since. See FromLast for its limit.
	FromTime
	// FromLast lets a new group skip the messages that were stored before [Start] or [Consumer.Subscribe]. Every later
	// message is delivered. The earlier ones come too if their queue is untrimmed and still in memory, because brokers then
	// report offset 0 for a new group. That does not affect Options.Broadcast or PullOptions.Fresh.
	FromLast
)

func (f From) wire() string {
	return [...]string{FromFirst: "CONSUME_FROM_FIRST_OFFSET", FromTime: "CONSUME_FROM_TIMESTAMP", FromLast: "CONSUME_FROM_LAST_OFFSET"}[f]
}

// Listener consumes up to [Options.BatchSize] messages of one queue. Returning nil acknowledges them. An error or a panic
// causes a redelivery. The context ends when [Consumer.Close] runs out of time.
type Listener func(ctx context.Context, b *Batch) error

// Batch holds the messages for one listener call.
type Batch struct {
	Queue    Queue
	Messages []*message.Received
	// DelayLevel sets the retry delay of failed messages, from 1 to 18. With 0 the broker starts at level 3 and adds one per
	// retry. -1 sends them to the dead letter queue. Orderly and broadcast consumers ignore it.
	DelayLevel int32
	// Suspend is the pause after an orderly listener's error, from 10 ms to 30 s. It defaults to Options.Suspend.
	Suspend time.Duration

	acked int // set by Ack; -1 lets the listener's result decide
	p     *queueState
}

// Ack marks the first n messages as consumed and the rest as failed, whatever the listener returns.
func (b *Batch) Ack(n int) { b.acked = min(max(n, 0), len(b.Messages)) }

// consumed returns the number of leading messages that were consumed.
func (b *Batch) consumed(err error) int {
	switch {
	case b.acked >= 0:
		return b.acked
	case err != nil:
		return 0
	}
	return len(b.Messages)
}

// Options configure a [Consumer]. Group, Topics and one of NameServers, ClientOptions or Client are required. Other zero
// fields select their defaults.
type Options struct {
	// NameServers lists the host:port of each name server. It overrides ClientOptions.NameServers.
	NameServers []string
	// ClientOptions configure the consumer's own client instance.
	ClientOptions ClientOptions
	// Client is a shared instance. If it is set, ClientOptions and NameServers are ignored.
	Client *producer.Client
	// Group is the consumer group. All members must have the same subscriptions. Java: consumerGroup.
	Group string
	// Topics maps each topic to its subscription expression: "*", "tag1 || tag2" or a result of [SQL92].
	Topics map[string]string
	// Broadcast delivers every message to every member. There is no retry topic and no dead letter queue, so a member
	// retries a failed message itself until it is consumed. The pauses grow from 5 s to 5 min, or are Suspend with Orderly.
	//
	// Each member keeps its offsets in its own file in OffsetDir, by default ~/.rocketmq_offsets. Members that restart
	// together on one machine all resume at their lowest offsets and may see duplicates. Distinct instance names avoid that.
	// Java: messageModel.
	Broadcast bool
	OffsetDir string
	// From is where a new group begins, by default at the oldest message. Since is the time for FromTime, by default half an
	// hour ago. Java: consumeFromWhere, whose default is FromLast, and consumeTimestamp.
	From  From
	Since time.Time

	// Listener receives the messages. If it is nil, read them from [Consumer.Messages].
	Listener Listener
	// Orderly delivers each queue in order, one batch at a time. A lock on the broker keeps other members out. A failed
	// message blocks its queue until it succeeds or reaches MaxReconsume. Java: MessageListenerOrderly.
	Orderly bool
	// Suspend is the pause after an orderly listener's error. Default 1 s. Java: suspendCurrentQueueTimeMillis.
	Suspend time.Duration
	// Workers limits concurrent listener calls. Default 20, or 1 without a listener. Java: consumeThreadMin.
	Workers int
	// BatchSize limits the messages per listener call. Default 1. Java: consumeMessageBatchMaxSize.
	BatchSize int
	// MaxReconsume is the number of retries before a message goes to the dead letter queue. Default 16, or unlimited with
	// Orderly. Java: maxReconsumeTimes.
	MaxReconsume int32
	// ConsumeTimeout is how long a listener may take before its message is sent back as if it had failed. A broadcast
	// consumer logs an error instead, and waits for the listener. Default 15 min. Java: consumeTimeout.
	ConsumeTimeout time.Duration

	// PullBatch limits the messages per pull, and PullInterval is the pause between pulls. By default there is no pause,
	// and pulls grow from 32 to 1024 messages while the consumer is behind and the cache has room. With PullInterval or a
	// PullBatch they do not grow. Java: pullBatchSize, pullInterval.
	PullBatch    int
	PullInterval time.Duration
	// MaxCached, MaxCachedBytes and MaxSpan limit each queue's unconsumed messages by count, body size and offset range.
	// Orderly consumers ignore MaxSpan. Default 1000, 100 MiB and 2000. Java: pullThresholdForQueue,
	// pullThresholdSizeForQueue, consumeConcurrentlyMaxSpan.
	//
	// While all workers are busy, the queues share MaxCachedBytes. Each still gets 1 MiB, and may pass its limit by one pull.
	MaxCached      int
	MaxCachedBytes int64
	MaxSpan        int64

	// Strategy divides the queues among the members. Default [Average]. Java: allocateMessageQueueStrategy.
	Strategy Strategy
	// RebalanceEvery and SaveEvery are the intervals for rebalancing and for storing offsets. Default 20 s and 5 s. Java:
	// rocketmq.client.rebalance.waitInterval, persistConsumerOffsetInterval.
	RebalanceEvery, SaveEvery time.Duration

	// Hooks are called in order before and after each listener call.
	Hooks []Hook
	// Trace receives a record before and after each listener call. The consumer starts and stops it. Use
	// [producer.NewDispatcher] to send the records to the trace topic.
	Trace trace.Dispatcher
	// Logger receives queue changes and errors, never a line per message. Default: only errors, to [slog.Default].
	Logger *slog.Logger
}

// Hook observes listener calls. Its methods may be called from many goroutines and must not modify the batch.
type Hook interface {
	// Before is called before the listener.
	Before(ctx context.Context, b *Batch)
	// After is called with the listener's error and duration.
	After(ctx context.Context, b *Batch, err error, took time.Duration)
}

// The bounds of Batch.Suspend.
const (
	minSuspend = 10 * time.Millisecond
	maxSuspend = 30 * time.Second
)

// The Java client's defaults, and upper limits.
const (
	defaultWorkers     = 20
	defaultPullBatch   = 32
	defaultCached      = 1000
	defaultCachedBytes = 100 << 20
	defaultSpan        = 2000
	defaultReconsume   = 16
	orderlyReconsume   = 1<<31 - 1
	defaultSince       = 30 * time.Minute
	defaultTimeout     = 15 * time.Minute
	maxBatch           = 1 << 16
)

// withDefaults returns a validated copy with defaults applied.
func (o *Options) withDefaults() (Options, error) {
	d := *cmp.Or(o, &Options{})
	errs := d.check()
	d.From = cmp.Or(d.From, FromFirst)
	if d.Since.IsZero() {
		d.Since = time.Now().Add(-defaultSince)
	}
	d.Suspend = min(max(cmp.Or(d.Suspend, time.Second), minSuspend), maxSuspend)
	if d.Listener == nil {
		d.Workers, d.BatchSize = cmp.Or(d.Workers, 1), cmp.Or(d.BatchSize, d.PullBatch, defaultPullBatch)
	}
	d.Workers = cmp.Or(d.Workers, defaultWorkers)
	d.BatchSize = cmp.Or(d.BatchSize, 1)
	d.ConsumeTimeout = cmp.Or(d.ConsumeTimeout, defaultTimeout)
	d.MaxCached = cmp.Or(d.MaxCached, defaultCached)
	d.MaxCachedBytes = cmp.Or(d.MaxCachedBytes, defaultCachedBytes)
	d.MaxSpan = cmp.Or(d.MaxSpan, defaultSpan)
	if d.Orderly {
		d.MaxSpan = 0
		d.MaxReconsume = cmp.Or(d.MaxReconsume, orderlyReconsume)
	}
	d.MaxReconsume = cmp.Or(d.MaxReconsume, defaultReconsume)
	if d.Strategy == nil {
		d.Strategy = Average{}
	}
	d.RebalanceEvery = cmp.Or(d.RebalanceEvery, 20*time.Second)
	d.SaveEvery = cmp.Or(d.SaveEvery, 5*time.Second)
	d.Logger = badnews.Or(d.Logger)
	d.ClientOptions.Logger = cmp.Or(d.ClientOptions.Logger, d.Logger)
	if d.NameServers != nil {
		d.ClientOptions.NameServers = d.NameServers
	}
	if err := errors.Join(errs...); err != nil {
		return d, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return d, nil
}

// check returns an error for each invalid option.
func (o *Options) check() (errs []error) {
	errs = append(errs, client.CheckGroup(o.Group, "DEFAULT_CONSUMER"))
	if len(o.Topics) == 0 {
		errs = append(errs, errors.New("no topic: Topics is required"))
	}
	if o.From < 0 || o.From > FromLast {
		errs = append(errs, fmt.Errorf("From is %d", o.From))
	}
	for _, v := range []struct {
		name    string
		n, most int64
	}{
		{"Workers", int64(o.Workers), maxBatch},
		{"BatchSize", int64(o.BatchSize), maxBatch},
		{"PullBatch", int64(o.PullBatch), maxBatch},
		{"MaxCached", int64(o.MaxCached), 1 << 30},
		{"MaxCachedBytes", o.MaxCachedBytes, 1 << 50},
		{"MaxSpan", o.MaxSpan, 1 << 50},
		{"MaxReconsume", int64(o.MaxReconsume), orderlyReconsume},
		{"Suspend", int64(o.Suspend), int64(maxSuspend)},
		{"ConsumeTimeout", int64(o.ConsumeTimeout), 1 << 62},
		{"PullInterval", int64(o.PullInterval), 1 << 62},
		{"RebalanceEvery", int64(o.RebalanceEvery), 1 << 62},
		{"SaveEvery", int64(o.SaveEvery), 1 << 62},
	} {
		if v.n < 0 || v.n > v.most {
			errs = append(errs, fmt.Errorf("%s is %d, must be between 0 and %d", v.name, v.n, v.most))
		}
	}
	return errs
}
