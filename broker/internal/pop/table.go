// Package pop keeps a work queue open for each topic and group that POP consumers use.
package pop

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/refusal"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Limits that keep clients from filling the memory.
const (
	maxQueues = 10_000
	// MaxJobs is the number of unacknowledged messages at which a group is Crowded.
	MaxJobs = 1_000_000
)

const (
	idleSweeps = 60              // after that many sweeps without use or invisible jobs, a queue is closed
	closeTime  = 5 * time.Second // for the last write of each queue
)

// Key names a consumer group in one topic.
type Key struct{ Topic, Group string }

// Queue is an open work queue. [Table.Drop] may close it at any time.
type Queue struct {
	*jobs.Queue
	Key
	Ordered bool
	// Limited is set while the group's limit of attempts holds. Other consumers count for themselves.
	Limited atomic.Bool

	opener          share.Owner
	users, idle     atomic.Int32
	crowded, closed atomic.Bool
	jobs            int // at the last sweep; guarded by Table.changing
}

// Release ends a use that the table has begun.
func (q *Queue) Release() {
	q.idle.Store(0)
	q.users.Add(-1)
}

// Crowded reports whether the group had MaxJobs at the last sweep.
func (q *Queue) Crowded() bool { return q.crowded.Load() }

// Closed reports whether the table or the deletion of its group has closed the queue.
func (q *Queue) Closed() bool { return q.closed.Load() || q.Deleted() }

// Table holds the open queues.
type Table struct {
	// MaxOpen is the limit that the owners share. Change it only before the first use.
	MaxOpen int64

	service *jobs.Service
	config  jobs.Config
	limit   func(group string) int // of attempts
	log     *slog.Logger

	changing sync.Mutex // held while a queue opens or closes, which may wait for the disk; guards closed
	closed   bool
	open     share.Ledger // counts the queues for those who opened them
	mu       sync.RWMutex // taken after changing
	queues   map[Key]*Queue
}

// NewTable returns an empty table for the broker of these names. Its queues begin without a limit of attempts.
func NewTable(s *jobs.Service, cluster, broker string, limit func(group string) int, log *slog.Logger) *Table {
	config := jobs.Config{Cluster: cluster, Broker: broker, LongNames: true}
	return &Table{MaxOpen: maxQueues, service: s, config: config, limit: limit, log: log, queues: map[Key]*Queue{}}
}

// Use begins a use of an open queue, or returns nil.
func (t *Table) Use(k Key) *Queue {
	t.mu.RLock()
	defer t.mu.RUnlock()
	q := t.queues[k]
	if q == nil || q.Deleted() {
		return nil
	}
	q.users.Add(1)
	return q
}

// Has reports whether a queue is open.
func (t *Table) Has(k Key) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.queues[k] != nil
}

// Open begins a use of a queue. If that is closed or has the other order, it calls prepare and opens it. Receipts stay valid.
func (t *Table) Open(by share.Owner, k Key, ordered bool, prepare func(Key) error) (_ *Queue, err error) {
	t.changing.Lock()
	defer t.changing.Unlock()
	if old := t.queues[k]; old != nil && old.Ordered != ordered {
		t.drop(func(q *Queue) bool { return q == old })
	}
	switch q := t.Use(k); {
	case q != nil:
		return q, nil
	case t.closed:
		return nil, mappedfile.ErrClosed
	case !t.open.Take(by, 1, t.MaxOpen, share.WorkQueues):
		return nil, refusal.Busy.Errorf("%d pairs of topic and group pop already, which is the limit; try again later", t.MaxOpen)
	}
	defer func() {
		if err != nil {
			t.open.Give(by, 1)
		}
	}()
	k, config := Key{strings.Clone(k.Topic), strings.Clone(k.Group)}, t.config // do not retain the request
	q := &Queue{Key: k, Ordered: ordered, opener: by}
	if ordered {
		config.Order = board.InRuns
	}
	config.MaxAttempts = func() int {
		if q.Limited.Load() {
			return t.limit(k.Group)
		}
		return math.MaxInt
	}
	if err := t.service.Check(k.Topic, k.Group, config); err != nil {
		return nil, refusal.Invalid.Errorf("group %s cannot pop topic %s: %v", k.Group, k.Topic, err)
	}
	if err := prepare(k); err != nil {
		return nil, err
	}
	opened, err := t.service.Open(k.Topic, k.Group, config)
	if err != nil {
		return nil, fmt.Errorf("group %s cannot pop topic %s: %w", k.Group, k.Topic, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.queues[k]; old != nil { // its group was deleted
		t.open.Give(old.opener, 1)
	}
	q.Queue, t.queues[k] = opened, q
	q.users.Add(1)
	return q, nil
}

// Sweep closes the idle queues, and returns the keys of those that have changed. Call it each second.
func (t *Table) Sweep() (changed []Key) {
	t.changing.Lock()
	defer t.changing.Unlock()
	anyOver := false
	unused := func(q *Queue) bool { return q.users.Load() == 0 && q.idle.Load() > idleSweeps }
	over := func(q *Queue) bool { return q.Deleted() || unused(q) }
	for _, q := range t.queues {
		if q.TakeChanged() && !q.Deleted() {
			q.jobs, _ = q.Load(&jobs.Request{})
			q.crowded.Store(q.jobs >= MaxJobs)
			changed = append(changed, q.Key)
		}
		if q.jobs > 0 {
			q.idle.Store(0)
		}
		q.idle.Add(1) // the end of a use takes it back
		anyOver = anyOver || over(q)
	}
	if anyOver {
		t.drop(over)
	}
	return changed
}

// Drop closes some queues.
func (t *Table) Drop(match func(Key) bool) {
	t.changing.Lock()
	defer t.changing.Unlock()
	t.drop(func(q *Queue) bool { return match(q.Key) })
}

// DropIdle closes a queue, unless a request uses it.
func (t *Table) DropIdle(k Key) {
	t.changing.Lock()
	defer t.changing.Unlock()
	t.drop(func(q *Queue) bool { return q.Key == k && q.users.Load() == 0 })
}

// Close closes all queues for good.
func (t *Table) Close() {
	t.changing.Lock()
	defer t.changing.Unlock()
	t.closed = true
	t.drop(func(*Queue) bool { return true })
}

// drop needs the lock changing.
func (t *Table) drop(match func(*Queue) bool) {
	var dropped []*jobs.Queue
	t.mu.Lock()
	for k, q := range t.queues {
		if match(q) {
			delete(t.queues, k)
			t.open.Give(q.opener, 1)
			q.closed.Store(true)
			dropped = append(dropped, q.Queue)
		}
	}
	t.mu.Unlock()
	if len(dropped) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(len(dropped))*closeTime)
	defer cancel()
	if err := t.service.CloseQueues(ctx, dropped...); err != nil {
		t.log.Warn("the last acknowledged messages of a POP group may come again", "err", err)
	}
}
