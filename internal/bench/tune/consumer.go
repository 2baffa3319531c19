package tune

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench/system"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

// consumer reads all queues of one topic in turns, again and again.
//
// Each has a store of its own, with all topics of the workload. In a shared log, one consumer would fill the cache for the
// next. And a log can only be evicted while nobody maps it, so the store is closed after each pass.
type consumer struct {
	dir   string
	topic workload.Topic
	share float64 // of the topic in all messages

	// The present run.
	ready           func() // called after each get
	start           time.Time
	pace            float64 // messages a second
	messages, bytes int64
}

// A consumer moves through the log catchUp times as fast as the puts, and at least by leastPace bytes a second. Without a
// pace it would fill a processor on a fast disk, and the latencies would be those of Go's scheduler.
const (
	catchUp        = 2
	leastPace      = 50e6
	recordOverhead = 128 // about the bytes of a record besides its body
)

// leastLag is the number of messages from which a group counts as lagging. Every live group is a few behind.
const leastLag = 1000

// lagging returns the topic of each group that lags, the longest lag first.
func lagging(p *workload.Profile) (topics []workload.Topic) {
	for _, g := range slices.SortedStableFunc(slices.Values(p.Groups), func(a, b workload.Group) int { return cmp.Compare(b.Lag, a.Lag) }) {
		if i := slices.IndexFunc(p.Topics, func(t workload.Topic) bool { return t.Name == g.Topic }); i >= 0 && g.Lag >= leastLag {
			topics = append(topics, p.Topics[i])
		}
	}
	return topics
}

func (r *rig) makeConsumers(ctx context.Context) error {
	topics := lagging(r.Profile)
	if len(topics) == 0 {
		topics = append(topics, slices.MaxFunc(r.Profile.Topics, func(a, b workload.Topic) int { return cmp.Compare(a.Share, b.Share) }))
	}
	shares := 0.0
	for _, t := range r.Profile.Topics {
		shares += t.Share
	}
	for i := range r.Consumers {
		c := &consumer{dir: filepath.Join(r.home, "old"+strconv.Itoa(i)), topic: topics[i%len(topics)]}
		c.share = c.topic.Share / shares
		if err := r.fill(ctx, c, r.backlogOf(i)); err != nil {
			return err
		}
		r.consumers = append(r.consumers, c)
	}
	return nil
}

// backlogOf returns how many bytes of log a consumer gets. They differ, so that the consumers do not all evict their logs at
// once. That would take all processors, and no real consumer does it.
func (r *rig) backlogOf(consumer int) int64 {
	n := int64(r.Consumers)
	share := min(maxBacklog, r.maxLog/4, r.maxUnsynced) / n
	return share - share*int64(consumer)/(4*n)
}

// fill writes a consumer's old messages, until they have a size or its share of the time is used.
func (r *rig) fill(ctx context.Context, c *consumer, size int64) error {
	s, err := r.openStore(c.dir, rocketstore.Options{Sync: rocketstore.SyncInterval, Sparse: true, NoIndex: true})
	if err != nil {
		return err
	}
	source, end := r.Profile.Sources(1)[0], time.Now().Add(6*r.Unit/time.Duration(r.Consumers))
	m := source.Next()
	m.Topic, m.QueueID = c.topic.Name, 0 // even the rarest topic has a message
	for n := 1; ; n++ {
		res, err := s.Put(ctx, m)
		if err == nil && n%256 == 0 {
			err = dispatched(ctx, s) // creating queues counts against the time
		}
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return errors.Join(err, s.Abandon())
		}
		if res.PhysicalOffset >= size || time.Now().After(end) {
			return errors.Join(s.Close(context.WithoutCancel(ctx)), c.evict())
		}
		m = source.Next()
	}
}

// startConsumers waits until all are reading. The function that it returns stops them and records what they got.
func (r *rig) startConsumers(ctx context.Context, rate float64) (stop func(*Point) error) {
	ctx, cancel := context.WithCancel(ctx)
	var all, opening sync.WaitGroup
	began := time.Now()
	errs := make([]error, len(r.consumers))
	for i, c := range r.consumers {
		opening.Add(1)
		c.ready, c.messages, c.bytes = sync.OnceFunc(func() { c.start = time.Now(); opening.Done() }), 0, 0
		c.pace = c.share * max(catchUp*rate, leastPace/(r.Profile.MeanBody()+recordOverhead))
		all.Go(func() {
			defer c.ready()
			for ctx.Err() == nil && errs[i] == nil {
				err := c.pass(ctx)
				if ctx.Err() == nil {
					errs[i] = err
				}
			}
		})
	}
	opening.Wait()
	return func(p *Point) error {
		end := time.Now()
		cancel()
		all.Wait()
		for _, c := range r.consumers {
			p.Consumed += float64(c.bytes) / time.Since(began).Seconds()
			p.LagGrew = p.LagGrew || float64(c.messages) < c.share*rate*end.Sub(c.start).Seconds()
		}
		return cmp.Or(errs...)
	}
}

// pass reads each message once, and leaves the log out of the cache.
func (c *consumer) pass(ctx context.Context) (err error) {
	s, err := rocketstore.Open(c.dir, &rocketstore.Options{ReadOnly: true, NoIndex: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Abandon(), c.evict()) }()
	offsets := make([]int64, c.topic.Queues)
	for more := true; more; {
		more = false
		for q := 0; q < len(offsets) && ctx.Err() == nil; q++ {
			res, err := s.Get(ctx, rocketstore.GetRequest{Topic: c.topic.Name, QueueID: int32(q), Offset: offsets[q]})
			if err != nil {
				return err
			}
			for i := range res.Records {
				c.bytes += int64(res.Records[i].Size)
				c.messages++
				offsets[q], more = res.Next, true
			}
			res.Release()
			c.ready()
			c.rest(ctx)
		}
	}
	return nil
}

// rest waits while the consumer is ahead of its pace. It always lets others run, as a broker does between two pulls.
func (c *consumer) rest(ctx context.Context) {
	runtime.Gosched()
	for ctx.Err() == nil && float64(c.messages) > c.pace*time.Since(c.start).Seconds() {
		time.Sleep(time.Millisecond)
	}
}

func (c *consumer) evict() error {
	log := filepath.Join(c.dir, "commitlog")
	files, err := os.ReadDir(log)
	for _, f := range files {
		err = errors.Join(err, system.Evict(filepath.Join(log, f.Name())))
	}
	return err
}
