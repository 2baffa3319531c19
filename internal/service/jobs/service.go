package jobs

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/gate"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Store is what the service needs of its store.
type Store interface {
	service.Store
	// Topics yields the topics that have queues.
	Topics() iter.Seq[string]
	// Visible returns the bounds of a queue, which may be nil, without a batch that is only partly dispatched.
	Visible(q *consumequeue.Queue) (first, end int64)
	// NextOffset returns the queue offset of the next message.
	NextOffset(topic string, id int32) int64
	// WithTimers calls f with the waiting timers, if there are any. None is delivered meanwhile.
	WithTimers(ctx context.Context, f func(*timerindex.Index) error) error
	// EndTimers ends each set of timers of which all still wait.
	EndTimers(ctx context.Context, sets [][]int64) error
	// WaitWritten is WaitReadable that includes the records in the write buffer.
	WaitWritten(ctx context.Context) error
	// PauseDelays calls f while no delayed message is delivered.
	PauseDelays(ctx context.Context, f func() error) error
	// Commit stores a draft and applies its offsets.
	Commit(ctx context.Context, d *batches.Draft) error
	// SaveOffsets makes the offsets of groups durable.
	SaveOffsets() error
	// Subscribe makes a group known to a retention that keeps unconsumed messages.
	Subscribe(topic, group string) error
	// Refusal returns an error if the store is closed or read-only.
	Refusal() error
}

// Options configure a [Service].
type Options struct {
	FS       mappedfile.FS
	Reserve  *reserve.Reserve // may be nil
	Removals Removals
	Gate     *gate.Gate
	// Hold forbids writes for groups that are not open.
	Hold bool
	// CheckInLog returns an error if only tiered storage has messages from a group's offsets on.
	CheckInLog func(topic string, from map[int32]int64) error
	// Tables is held while the table of topics is edited.
	Tables sync.Locker
	// Files holds the tables of topics and groups.
	Files TableFiles
}

// Service implements [service.Service].
type Service struct {
	service.Passive
	Options
	store   Store
	batches *batches.Service
	logger  *slog.Logger
	open    context.Context // ends when the store closes
	stop    context.CancelCauseFunc
	nudged  chan struct{} // capacity 1

	fence      atomic.Int64              // physical offset before which no new job is handed out
	started    atomic.Int64              // end of the log when the store opened or was restored
	complained atomic.Int64              // time of the last logged failure, s
	lister     atomic.Pointer[Lister]    // see ListWith
	unmended   atomic.Bool               // the last attempt to mend has failed
	bulks      sync.Pool                 // of *bulk
	unreadable sync.Map                  // the errors of damaged records that were logged
	pulled     sync.Map                  // by group: when a pull consumer has last received a retry
	marks      atomic.Pointer[readMarks] // while there is no book
	brokered   atomic.Bool               // a broker has decided how many queues the topics have

	// surveying is held to use the fields below.
	surveying    service.Turn
	copies       backlog.Copies
	surveyedFrom int64       // start of the log at the last use
	restored     atomic.Bool // the copies are outdated

	// turn is held for all work that concerns more than one job, and to change the fields below.
	turn     service.Turn
	leading  context.Context // nil between two terms
	book     atomic.Pointer[book]
	queues   sync.Map // pops.Key to *Queue
	opened   atomic.Int32
	unsaved  bool
	outdated bool     // the book may have closed groups of deleted topics
	leftover []string // deleted topics that Unlist has yet to take from the table
	untraced error    // tells each group that is opened of a hole whose jobs are unknown
	vacated  int64    // physical offset before which retention has last moved the jobs
}

// book holds all groups. Its map never changes.
type book struct {
	groups map[pops.Key]*group
	term   context.Context
	end    context.CancelCauseFunc

	// The turn guards these.
	mended   []pops.Mark
	searched bool // the holes that only a search finds are mended
	opening  bool // a group is about to be opened
}

var (
	errNotLeading = errors.New("the store has stopped leading")
	errTruncated  = errors.New("the log was truncated")
)

// New returns the service of a store.
func New(store Store, l *batches.Service, logger *slog.Logger, o Options) *Service {
	s := &Service{
		Options: o, store: store, batches: l, logger: logger, nudged: make(chan struct{}, 1), turn: service.NewTurn(), surveying: service.NewTurn(),
	}
	s.open, s.stop = context.WithCancelCause(context.Background())
	_ = s.Restore() // it cannot fail
	return s
}

// Begin lets the service act as a leader before Lead runs. ctx is that of Lead.
func (s *Service) Begin(ctx context.Context) {
	s.turn <- struct{}{}
	s.leading = ctx
	<-s.turn
}

// Lead keeps the groups' jobs and offsets up to date until ctx ends.
func (s *Service) Lead(ctx context.Context) {
	s.Begin(ctx)
	defer func() {
		s.turn <- struct{}{}
		s.leading = nil
		s.dropBook(errNotLeading)
		<-s.turn
	}()
	for u := (upkeep{Service: s}); ctx.Err() == nil; {
		var next <-chan time.Time
		s.turn <- struct{}{}
		if pause := cmp.Or(u.step(ctx), u.retryUnlisting(ctx)); pause > 0 {
			next = time.After(pause)
		}
		<-s.turn
		select {
		case <-next:
		case <-s.nudged:
		case <-ctx.Done():
		}
	}
}

// dropBook ends all receipts, and waits for the reads and writes that rest on the book. The caller holds the turn.
func (s *Service) dropBook(cause error) {
	if b := s.book.Swap(nil); b != nil {
		b.end(cause)
		for _, g := range b.groups {
			_ = g.exclusively(context.Background(), g.advanceAll) // it cannot fail
			g.awaitReads()
		}
	}
}

// refresh reads the groups that are not open from the log, adds the given ones, and mends what is lost. The caller holds the turn.
func (s *Service) refresh(ctx context.Context, add ...pops.Key) (*scan, error) {
	if s.leading == nil || s.leading.Err() != nil || s.open.Err() != nil {
		return nil, errNotLeading
	}
	if err := s.awaitOwnRecords(ctx); err != nil {
		return nil, err
	}
	found, err := s.scan(ctx, false)
	if err != nil {
		return nil, err
	}
	for _, k := range add {
		found.group(k)
	}
	b := &book{groups: found.groups, mended: found.Mended, opening: len(add) > 0}
	old := s.book.Load()
	if old == nil {
		old = new(book)
		old.term, old.end = context.WithCancelCause(context.Background())
		context.AfterFunc(s.leading, func() { old.end(errNotLeading) })
	}
	b.term, b.end, b.searched = old.term, old.end, old.searched
	for _, g := range b.groups {
		g.term = b.term //nolint:fatcontext // it is shared, not nested
	}
	for k, g := range old.groups {
		if g.queue != nil {
			b.groups[k] = g
		}
	}
	s.book.Store(b)
	s.outdated = false
	err = s.mend(ctx, b, found)
	if s.unmended.Store(err != nil); errors.Is(err, syscall.ENOSPC) { // workers must be able to make room
		s.complain(err)
		return found, nil
	}
	return found, err
}

// awaitOwnRecords fails if the queues lack a record of a closed group. Reading that group from the log would lose jobs.
func (s *Service) awaitOwnRecords(ctx context.Context) error {
	b, written := s.book.Load(), int64(0)
	if b == nil {
		return nil
	}
	for _, g := range b.groups {
		if g.queue == nil {
			written = max(written, g.written)
		}
	}
	return s.awaitRecords(ctx, written)
}

// awaitRecords fails unless the queues get the records before a physical offset.
func (s *Service) awaitRecords(ctx context.Context, written int64) error {
	if err := s.store.WaitReadable(ctx); err != nil || s.store.Reader().Dispatched() >= written {
		return err
	}
	return errors.New("the last records of a work queue are not synced yet; try again")
}

// Truncate runs a truncation of the log while the service stands still. All receipts expire.
func (s *Service) Truncate(ctx context.Context, cut func(context.Context) error) error {
	return s.turn.Do(ctx, func() error {
		s.dropBook(errTruncated)
		return s.surveying.Do(ctx, func() error { return cut(ctx) })
	})
}

// lowerOffsets keeps the offsets in the revive topics and in the marks from hiding the next records of those queues.
func (s *Service) lowerOffsets() (changed bool) {
	return cut.Lower(s.store.Progress(), func(group string, q names.Queue, at int64) int64 {
		if group != revive.Group && group != names.JobsGroup {
			return at
		}
		return s.store.NextOffset(q.Topic, q.ID)
	})
}

// Restore notes which messages an earlier process may have handed out. The book has ended before.
func (s *Service) Restore() error {
	_, end := s.store.Reader().Bounds()
	s.started.Store(end)
	s.restored.Store(true)
	s.marks.Store(nil)
	return nil
}

// Close closes the open groups, and enters all groups into RocketMQ's tables. The store calls it while it still accepts
// changes. A failure can only repeat jobs, so it is logged.
func (s *Service) Close(ctx context.Context) {
	defer s.Stop()
	if s.store.Refusal() != nil || ctx.Err() != nil {
		return
	}
	for _, q := range s.queues.Range {
		s.complain(q.(*Queue).Close(ctx))
	}
	s.complain(s.turn.Do(ctx, func() error {
		defer s.Stop()
		defer s.dropBook(mappedfile.ErrClosed)
		s.complain(s.unlistLeftovers(ctx))
		if pops.Journal(s.source()).To == 0 || s.Hold && s.book.Load() == nil {
			return nil
		}
		groups, err := s.groups(ctx)
		for _, g := range groups {
			g.mu.Lock()
			l, needed := g.listing(), g.works() && !g.forgotten()
			if g.mu.Unlock(); needed {
				err = errors.Join(err, s.Reserve.Do(reserve.State, func() error { return s.enter(ownFiles{s.FS}, l) }))
			}
		}
		return err
	}))
}

// Stop closes the open groups without a write.
func (s *Service) Stop() { s.stop(mappedfile.ErrClosed) }

// groups returns the groups of the book. Without a book, it reads them from the log for this call.
func (s *Service) groups(ctx context.Context) (map[pops.Key]*group, error) {
	if b := s.book.Load(); b != nil {
		return b.groups, nil
	}
	found, err := s.scan(ctx, true)
	if err != nil {
		return nil, err
	}
	return found.groups, nil
}

// Stats returns the number of jobs, and how long ago the oldest one was handed out.
func (s *Service) Stats() (n int64, age time.Duration) {
	now := s.store.Now()
	oldest := now
	groups, err := s.groups(context.Background())
	s.complain(err)
	start, _ := s.store.Reader().Bounds()
	for _, g := range groups {
		g.mu.Lock()
		for _, l := range g.lanes {
			for _, j := range l.jobs {
				if g.isOpen(j, start) {
					n, oldest = n+1, min(oldest, j.since)
				}
			}
		}
		g.mu.Unlock()
	}
	return n, time.Duration(now-oldest) * time.Millisecond
}

// complain logs a failure of work that is tried again, at most once a minute.
func (s *Service) complain(err error) {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, errNotLeading) || errors.Is(err, mappedfile.ErrClosed) {
		return
	}
	if now, last := time.Now().Unix(), s.complained.Load(); now-last >= 60 && s.complained.CompareAndSwap(last, now) {
		s.logger.Error("the state of work queues is not up to date, so jobs may repeat or come late", "err", err)
	}
}

// Logger returns the store's logger.
func (s *Service) Logger() *slog.Logger { return s.logger }
