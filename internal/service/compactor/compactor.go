package compactor

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Options configure a [Service].
type Options struct {
	FS      mappedfile.FS
	Reserve *reserve.Reserve // may be nil
	Sizes   compactlog.Sizes // apply unless the files have others; see [ChooseSizes]
	Every   time.Duration
	// Garbage, if above 0, starts rounds when they may free more bytes than this, over all queues. A queue counts once its garbage
	// may be a quarter of its live bytes.
	Garbage int64
	// KeepDeletions is how long a round's deletions stay. 0 means a day, but not in [Service.Compact]; below 0 means not at all.
	KeepDeletions time.Duration
	ReadOnly      bool
	Removals      *removals.Service
	Others        Others
	// Bounds returns the bounds of a queue, which may be nil, without a batch that is only partly dispatched.
	Bounds func(*consumequeue.Queue) (first, end int64)
	// Sync makes the commit log durable.
	Sync func() error
	// RunTask calls a function while dispatch pauses.
	RunTask func(context.Context, func() error) error
	// EditTopics lets edit change the table of topics. If it reports a change, the table is saved and passed to Follow.
	EditTopics func(edit func(*config.Topics) bool) error
	// SharedTables reports that others write that table too.
	SharedTables bool
	// Member is nil unless the store belongs to a [BrokerGroup].
	Member *Membership
	Logger *slog.Logger
}

// Service implements [service.Service]. Lock order: admitting, rewriting, copying, a queue's keys, mu.
type Service struct {
	service.Passive
	store service.Store
	opts  Options

	maxGarbage atomic.Int64 // see Options.Garbage

	admitting  service.Turn // held while topics become compacted
	rewriting  service.Turn // held while files are replaced or removed, or an index changes
	copying    service.Turn // held while messages are appended
	used       chan struct{}
	use        func()        // closes used
	grown      chan struct{} // a round may be due
	hurried    atomic.Bool
	beginnings []byte // content of beginningsFile; copying guards it
	closed     atomic.Bool
	unsaved    atomic.Bool // a deletion has failed to save the table, which may or may not have the topic now

	// Only a member uses these.
	broken  atomic.Bool // see Broken
	running atomic.Bool // the reader repairs damage from now on
	policy  atomic.Pointer[compacted.Policy]
	editor  atomic.Pointer[Editor]

	knownUpTo  atomic.Pointer[int64] // of a replica
	incomplete atomic.Bool           // see WantedFile
	unreadable error                 // why Open has left files out; nothing is copied then
	inventory  []byte                // content of inventoryFile; copying guards it

	mu     sync.RWMutex
	dir    *compactlog.Dir
	queues map[compactlog.Name]*queue // also those of topics that are no longer compacted
}

// New returns the service of a store. [Service.Open] reads its files.
func New(store service.Store, o Options) *Service {
	o.Every = cmp.Or(o.Every, 15*time.Minute)
	s := &Service{
		store: store, opts: o, admitting: service.NewTurn(), rewriting: service.NewTurn(), copying: service.NewTurn(), used: make(chan struct{}),
		grown: make(chan struct{}, 1), queues: map[compactlog.Name]*queue{},
	}
	s.SetGarbage(o.Garbage)
	s.use = sync.OnceFunc(func() { close(s.used) })
	store.Encoder().Compacted.BeforeQueue = s.listQueue
	return s
}

// Has reports whether a topic is compacted.
func (s *Service) Has(topic string) bool { return s.store.Encoder().Compacted.Has(topic) }

// Archive returns the archive of a queue whose topic is compacted.
func (s *Service) Archive(q *consumequeue.Queue) archive.Queue { return s.queueOf(q) }

func (s *Service) queueOf(of *consumequeue.Queue) *queue {
	name := compactlog.Name{Topic: of.Topic(), QueueID: of.ID()}
	if q := s.queueNamed(name); q != nil {
		return q
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queues[name] == nil {
		s.queues[name] = s.newQueue(name, s.dir.New(name))
	}
	return s.queues[name]
}

// all returns the queues that are compacted or may have files, sorted.
func (s *Service) all() []*queue {
	for topic := range s.store.Encoder().Compacted.All() {
		for q := range s.store.Reader().Queues(topic) {
			s.queueOf(q)
		}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Values(s.queues), func(a, b *queue) int { return a.name.Compare(b.name) })
}

// compacted returns the queues of all compacted topics.
func (s *Service) compacted() []*queue {
	return slices.DeleteFunc(s.all(), func(q *queue) bool { return !s.Has(q.name.Topic) })
}

func (s *Service) queuesOf(topic string) []*queue {
	return slices.DeleteFunc(s.all(), func(q *queue) bool { return q.name.Topic != topic })
}

// each calls f for every queue. A failure in one does not stop the others.
func each(queues []*queue, f func(*queue) error) (err error) {
	for _, q := range queues {
		err = errors.Join(err, q.wrap(f(q)))
	}
	return err
}

// Pause calls f while no file changes.
func (s *Service) Pause(ctx context.Context, f func() error) error {
	return s.rewriting.Do(ctx, func() error { return s.copying.Do(ctx, f) })
}

// Hold copies and syncs all dispatched messages, and then calls f. Meanwhile the logs only grow.
func (s *Service) Hold(ctx context.Context, f func() error) error {
	return s.rewriting.Do(ctx, func() error {
		if err := s.checkComplete(); err != nil {
			return err
		}
		if err := s.Checkpoint(ctx); err != nil {
			return err
		}
		return f()
	})
}

// tickEvery is how often messages are copied.
const tickEvery = time.Second

// Run does the background work until ctx ends, whether the store leads or not.
func (s *Service) Run(ctx context.Context) {
	s.running.Store(true)
	select {
	case <-ctx.Done():
		return
	case <-s.used:
	}
	var work sync.WaitGroup
	work.Go(func() { s.repeat(ctx, tickEvery, s.copyNew, "messages not copied; retention waits for them") })
	work.Go(func() { s.repeat(ctx, tickEvery, s.tidy, "compaction files not tidied") })
	work.Go(func() { s.collectGarbage(ctx) })
	s.repeat(ctx, s.opts.Every, s.roundOfAll, "compaction failed")
	work.Wait()
}

// repeat logs a failure once, and does not try a failed step again at once, because it may be costly.
func (s *Service) repeat(ctx context.Context, every time.Duration, step func(context.Context) error, failure string) {
	for pause, last := every, ""; wait.For(ctx, pause); {
		err := step(ctx)
		if err == nil {
			pause, last = every, ""
			continue
		}
		pause = max(every, 10*tickEvery)
		if err.Error() != last && ctx.Err() == nil {
			last = err.Error()
			s.opts.Logger.Error(failure, "err", err)
		}
	}
}

// Close closes the files without syncing them. It ends a running Compact.
func (s *Service) Close() error {
	s.closed.Store(true)
	return s.Pause(context.Background(), func() error { return each(s.all(), (*queue).close) })
}
