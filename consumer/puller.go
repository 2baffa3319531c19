package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/client"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/wire/route"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/producer"
)

// ErrNotAssigned means that a queue is not assigned to the [Puller].
var ErrNotAssigned = errors.New("queue not assigned")

// PullOptions configure a [Puller]. Group and one of NameServers, ClientOptions or Client are required.
type PullOptions struct {
	// NameServers lists the host:port of each name server. It overrides ClientOptions.NameServers.
	NameServers []string
	// ClientOptions configure the puller's own client instance. Set Client to share an instance instead.
	ClientOptions ClientOptions
	Client        *producer.Client
	// Group is the consumer group that owns the stored offsets.
	Group string
	// From selects the start of a queue without a stored offset, by default the oldest message. FromLast means the end at the
	// topic's first [Puller.Assign]. Since is the time for FromTime, by default half an hour ago.
	From  From
	Since time.Time
	// Fresh ignores stored offsets and always starts at From. Set it for temporary readers, because brokers may report
	// offset 0 even for a new group (see [FromLast]).
	Fresh bool
	// NoSave stores offsets only in [Puller.Commit]. Otherwise they are also stored in Close and at the interval SaveEvery,
	// by default 5 s. Java: autoCommit, autoCommitIntervalMillis.
	NoSave    bool
	SaveEvery time.Duration
	// PullBatch, MaxCached and MaxCachedBytes are as in [Options]. Java: pullBatchSize, pullThresholdForQueue, pullThresholdSizeForQueue.
	PullBatch      int
	MaxCached      int
	MaxCachedBytes int64
	// Logger receives queue changes and errors, never a line per message. Default: only errors, to [slog.Default].
	Logger *slog.Logger
}

// Puller is a pull consumer, which unlike a [Consumer] reads only the queues that you assign. It never rebalances, and prefetches
// within limits. It serves one loop over [Puller.Poll]. Its other methods may be called from many goroutines.
type Puller struct {
	c      *Consumer
	noSave bool

	mu   sync.Mutex
	last *polled // result of the last poll; the next poll acknowledges it
}

// polled is the result of a poll.
type polled struct {
	queue *queueState
	run
}

// StartPull returns a puller without queues. An error matches [ErrOptions].
func StartPull(ctx context.Context, o *PullOptions) (*Puller, error) {
	d := *cmp.Or(o, &PullOptions{})
	// The placeholder topic only satisfies validation. Assign sets the real subscriptions.
	opts, err := (&Options{
		NameServers: d.NameServers, ClientOptions: d.ClientOptions, Client: d.Client, Group: d.Group, From: d.From, Since: d.Since,
		SaveEvery: d.SaveEvery, PullBatch: d.PullBatch, MaxCached: d.MaxCached, MaxCachedBytes: d.MaxCachedBytes, MaxSpan: 1 << 50,
		Topics: map[string]string{"": everything}, Logger: d.Logger,
	}).withDefaults()
	if err != nil {
		return nil, err
	}
	c, err := newConsumer(ctx, &opts)
	if err != nil {
		return nil, err
	}
	c.active, c.fresh = true, d.Fresh
	c.store = &groupStore{net: c.net, group: c.group}
	if err := c.net.RegisterConsumer(c.group, member{c}); err != nil {
		c.disconnect()
		return nil, err
	}
	c.isOpen.Store(true)
	p := &Puller{c: c, noSave: d.NoSave}
	if !d.NoSave {
		c.work.Go(func() { remoting.Every(c.ctx, c.opts.SaveEvery, c.opts.SaveEvery, nil, func() { c.save(c.ctx) }) })
	}
	return p, nil
}

// Queues returns all readable queues of a topic, sorted, whether they are assigned or not.
func (p *Puller) Queues(ctx context.Context, topic string) ([]Queue, error) {
	r, err := p.c.net.Route(ctx, p.c.net.Namespace().Wrap(topic), nil)
	if err != nil {
		return nil, err
	}
	return route.SortQueues(slices.Clone(r.Read)), nil
}

// Assign sets the queues to read and their expression. Queues that were already assigned keep their position. New
// queues start at the stored offset or at PullOptions.From. If a queue's offset cannot be fetched, Assign returns that
// error and still assigns the rest. Other errors match [ErrExpression] or [ErrClosed]. If ctx has ended before the call, Assign
// returns its error and changes nothing.
func (p *Puller) Assign(ctx context.Context, expression string, queues ...Queue) error {
	c := p.c
	if !c.isOpen.Load() {
		return ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	c.balancing.Lock()
	defer c.balancing.Unlock()
	for _, q := range c.held() {
		if !slices.Contains(queues, q.queue) {
			p.unassign(ctx, q)
		}
	}
	subs := map[string]*client.Subscription{}
	for _, q := range queues {
		if subs[q.Topic] != nil {
			continue
		}
		s, err := parseSubscription(q.Topic, expression, c.opts.Logger)
		if err != nil {
			return err
		}
		s.Version = time.Now().UnixMilli()
		subs[q.Topic] = s
	}
	c.recordEnds(ctx, slices.Collect(maps.Values(subs)))
	c.mu.Lock()
	c.subs = subs
	for q, held := range c.queues {
		held.sub.Store(subs[q.Topic])
	}
	c.mu.Unlock()
	var errs []error
	for _, q := range queues {
		if err := p.add(ctx, q, subs[q.Topic]); err != nil {
			errs = append(errs, fmt.Errorf("queue %v: %w", q, err))
		}
	}
	return errors.Join(errs...)
}

// unassign stops reading a queue.
func (p *Puller) unassign(ctx context.Context, q *queueState) {
	if !p.noSave {
		p.c.releaseQueue(ctx, q)
		return
	}
	q.cancel()
	p.c.mu.Lock()
	delete(p.c.queues, q.queue)
	p.c.mu.Unlock()
	q.work.Wait()
}

// add starts reading a queue unless it is already assigned.
func (p *Puller) add(ctx context.Context, q Queue, s *client.Subscription) error {
	c := p.c
	if _, err := p.assigned(q); err == nil {
		return nil
	}
	if _, err := c.net.Route(ctx, q.Topic, nil); err != nil { // also caches the broker's address
		return err
	}
	offset, stored, err := c.initialOffset(ctx, q)
	if err != nil {
		return err
	}
	n := newQueueState(c.ctx, q, s, offset, stored)
	c.mu.Lock()
	c.queues[q] = n
	c.mu.Unlock()
	n.work.Go(func() { c.pullLoop(n) })
	return nil
}

// Poll acknowledges the previous poll's messages, then waits for more and returns them in order, all from one queue. It
// fails with the context's error, [ErrClosed] or a background pull error. Polling may continue after a pull error.
//
// Once ctx has ended, Poll still acknowledges the previous messages, but returns no more, not even prefetched ones.
// If a message fails, leave the loop or [Puller.Seek] back to it.
func (p *Puller) Poll(ctx context.Context) ([]*message.Received, error) {
	p.ackLastPoll()
	c := p.c
	for {
		if !c.isOpen.Load() {
			return nil, ErrClosed
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		select {
		case <-c.turns.ready:
			q, r := c.turns.begin(c.opts.BatchSize, c.now())
			if q == nil {
				continue
			}
			p.mu.Lock()
			p.last = &polled{q, r}
			p.mu.Unlock()
			return r.messages, nil
		case err := <-c.errs:
			return nil, err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-c.ctx.Done():
			return nil, ErrClosed
		}
	}
}

// ackLastPoll marks the last poll's messages as consumed.
func (p *Puller) ackLastPoll() {
	p.mu.Lock()
	b := p.last
	p.last = nil
	p.mu.Unlock()
	if b != nil {
		n := b.queue.markConsumed(b.number, len(b.messages))
		p.c.counters.consumed.Add(int64(n))
	}
}

// Commit acknowledges all polled messages and waits until the brokers have stored the offsets. It works even if ctx has ended, and
// then gives up after five seconds.
func (p *Puller) Commit(ctx context.Context) error {
	p.ackLastPoll()
	offsets := map[Queue]int64{}
	for _, q := range p.c.held() {
		offsets[q.queue] = q.at.Load()
	}
	return grace.Do(ctx, grace.Unknown, func(ctx context.Context) error { return p.c.store.write(ctx, offsets, true) })
}

// Committed returns the group's stored offset for a queue, or false if there is none.
func (p *Puller) Committed(ctx context.Context, q Queue) (int64, bool, error) {
	if len(q.Topic) > names.MaxQueueTopic {
		return 0, false, names.CheckTopic(q.Topic)
	}
	offset, err := p.c.store.read(ctx, q)
	if noOffset(err) {
		return 0, false, nil
	}
	return offset, err == nil, err
}

// Position returns the offset of a queue's next unpolled message. An error matches [ErrNotAssigned].
func (p *Puller) Position(q Queue) (int64, error) {
	n, err := p.assigned(q)
	if err != nil {
		return 0, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.last; b != nil && b.queue == n {
		return b.messages[len(b.messages)-1].QueueOffset + 1, nil
	}
	return n.at.Load(), nil
}

func (p *Puller) assigned(q Queue) (*queueState, error) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	if n := p.c.queues[q]; n != nil {
		return n, nil
	}
	return nil, fmt.Errorf("%w: %v", ErrNotAssigned, q)
}

// Seek sets the next offset to poll from a queue. The broker corrects an offset that is out of range. Seek fails for a
// negative offset, or with [ErrNotAssigned].
func (p *Puller) Seek(q Queue, offset int64) error {
	n, err := p.assigned(q)
	if err != nil {
		return err
	}
	if offset < 0 {
		return fmt.Errorf("queue %v: offset %d is negative", q, offset)
	}
	n.reset(offset)
	return nil
}

// SeekToBegin seeks to a queue's oldest message.
func (p *Puller) SeekToBegin(ctx context.Context, q Queue) error {
	return p.seek(q, func() (int64, error) { return p.c.net.MinOffset(ctx, q) })
}

// SeekToEnd seeks past a queue's last message.
func (p *Puller) SeekToEnd(ctx context.Context, q Queue) error {
	return p.seek(q, func() (int64, error) { return p.c.net.MaxOffset(ctx, q) })
}

// SeekToTime seeks to the first message stored at or after the given time, or to the end if there is none.
func (p *Puller) SeekToTime(ctx context.Context, q Queue, at time.Time) error {
	return p.seek(q, func() (int64, error) { return p.c.net.OffsetSince(ctx, q, p.c.group, at.UnixMilli()) })
}

func (p *Puller) seek(q Queue, where func() (int64, error)) error {
	if _, err := p.assigned(q); err != nil {
		return err
	}
	offset, err := where()
	if err != nil {
		return err
	}
	return p.Seek(q, offset)
}

// Pause stops pulling from the queues until Resume is called. Poll still returns prefetched messages. An error matches
// [ErrNotAssigned].
func (p *Puller) Pause(queues ...Queue) error { return p.pause(true, queues) }

// Resume restarts pulling from paused queues.
func (p *Puller) Resume(queues ...Queue) error { return p.pause(false, queues) }

func (p *Puller) pause(paused bool, queues []Queue) error {
	for _, q := range queues {
		n, err := p.assigned(q)
		if err != nil {
			return err
		}
		n.pause(paused)
	}
	return nil
}

// Progress returns the progress of the assigned queues, sorted.
func (p *Puller) Progress() []Progress { return p.c.Progress() }

// TopicProgress is like [Consumer.TopicProgress].
func (p *Puller) TopicProgress(ctx context.Context, topic string) ([]Progress, error) {
	return p.c.TopicProgress(ctx, topic)
}

// Stats returns the current counters.
func (p *Puller) Stats() Stats { return p.c.Stats() }

// Close stores the offsets unless [PullOptions.NoSave] is set, and closes the connections. It does that even if ctx has ended,
// and returns an error if it cannot store an offset. Further calls return the same result.
//
// Close acknowledges nothing, because it also runs after a failure. The messages of the last poll come again, unless
// [Puller.Commit] has acknowledged them.
func (p *Puller) Close(ctx context.Context) error {
	if p.noSave {
		for _, q := range p.c.held() {
			p.unassign(ctx, q)
		}
	}
	return p.c.Close(ctx)
}
