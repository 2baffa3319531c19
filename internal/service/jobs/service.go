package jobs

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/revive"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
	"github.com/rocketstore/rocketstore/internal/service/throttle"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/sys/lazy"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Store is what the service needs of its store.
type Store interface {
	service.Store
	// Topics yields the topics that have queues, and whose names begin with a prefix.
	Topics(prefix string) iter.Seq[string]
	// Visible returns the bounds of a queue, which may be nil, without a batch that is only partly dispatched.
	Visible(q *consumequeue.Queue) (first, end int64)
	// Held is Visible with the single messages before it, which retention has kept for jobs.
	Held(q *consumequeue.Queue) (first, end int64)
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
	// Commit stores a draft and applies its offsets. It does not wait for the disk.
	Commit(ctx context.Context, d *batches.Draft) error
	// SaveOffsets makes the offsets of groups durable.
	SaveOffsets() error
	// Durably calls write once all earlier records are in their queues, and waits until the log is durable.
	Durably(ctx context.Context, write func() error) error
	// SyncLog makes the stored batches durable, and so their offsets.
	SyncLog() error
	// ShareOffsets returns nil once any later leader would have the present offsets.
	ShareOffsets() error
	// GripOf returns how firmly a group holds its messages.
	GripOf(k pops.Key) service.Grip
	// MindsGroups reports whether a rule depends on what each group has read.
	MindsGroups() bool
	// HasRules reports whether the program has set any rule of retention.
	HasRules() bool
	// Follow keeps dispatch close behind the puts, until the caller leaves.
	Follow() (leave func())
	// Room returns the limits on size.
	Room() *write.SizeWatch
	// Refusal returns an error if the store is closed or read-only.
	Refusal() error
}

// Options configure a [Service].
type Options struct {
	FS       mappedfile.FS
	Reserve  *reserve.Reserve // may be nil
	Removals Removals
	Throttle *throttle.Throttle
	// Hold forbids writes for groups that are not open.
	Hold bool
	// RealClock reports that the store's clock is that of the system, which rarely jumps.
	RealClock bool
	// IsCopy reports whether the log gets records from another store.
	IsCopy func() bool
	// CheckInLog returns an error if only tiered storage has messages from a group's offsets on.
	CheckInLog func(topic string, from map[int32]int64) error
	// Start may move the start of a new group back from the end of a queue. It may be nil.
	Start func(key pops.GroupQueueKey, end int64) (int64, error)
	// Advancing shows whether the store makes progress.
	Advancing grace.Progress
	// Timers has the scheduled jobs.
	Timers Timers
	// Tables are those of topics and groups.
	Tables *listing.Tables
}

// shared is the part of the service that its groups use too.
type shared struct {
	Options
	Store   Store
	batches *batches.Service
	Logger  *slog.Logger
	nudged  chan struct{} // capacity 1

	fence      atomic.Int64               // physical offset before which no new job is handed out
	fenced     atomic.Bool                // a receiver has stopped at the fence
	passing    atomic.Bool                // retention is carrying out a pass
	started    atomic.Int64               // end of the log when the store opened or was restored
	complained atomic.Int64               // time of the last logged failure, s
	unrestored atomic.Bool                // the last attempt to restore lost jobs has failed
	lostAt     atomic.Int64               // physical offset after the last pops.MarkLost, until a scan has read it; or 0
	newest     atomic.Pointer[pops.Point] // the last check point, or nil

	copied      copiedJobs
	agenda      agenda
	audiences   audiences
	allCounters sync.Map // pops.Key to *counters

	// surveying is held to use the fields below.
	surveying    service.Turn
	copies       backlog.Copies
	surveyedFrom int64       // start of the log at the last use
	surveyedKept *kept.List  // the list then
	StaleCopies  atomic.Bool // the next use must read the copies again

	// Turn is held for all work that concerns more than one job, and to change the fields below.
	Turn     turn
	offsets  offsetFile
	outdated bool // the table may have closed groups of deleted topics
}

// Service implements [service.Service].
type Service struct {
	service.Passive
	*shared
	open context.Context // ends when the store closes
	stop context.CancelCauseFunc

	unreadable sync.Map                  // the errors of damaged records that were logged
	pulled     sync.Map                  // by group: when a pull consumer has last received a retry
	marks      atomic.Pointer[readMarks] // while there is no group table
	unswept    atomic.Bool               // the offsets in the revive topics may have to move
	orders     lazy.Value[struct{}]      // loaded once revive.OrderFile has proved readable

	// The turn is held to change these.
	leading  context.Context // nil between two terms
	table    atomic.Pointer[groupTable]
	queues   sync.Map // pops.Key to *Queue
	opened   atomic.Int32
	detached bool                   // an open queue may lack its group
	leftover []string               // deleted topics that Unlist has yet to take from the table
	habits   map[pops.Key]pops.Mark // the valid marks of habits; see habits.go
	cutAt    time.Time              // end of the last truncation

	habitsUnread atomic.Bool // the last attempt to read those marks has failed
}

var (
	errNotLeading = errors.New("the store has stopped leading")
	errTruncated  = errors.New("the log was truncated")
)

// New returns the service of a store.
func New(store Store, b *batches.Service, logger *slog.Logger, o Options) *Service {
	s := &Service{shared: &shared{
		Options: o, Store: store, batches: b, Logger: logger, nudged: make(chan struct{}, 1), Turn: turn{held: service.NewTurn()}, surveying: service.NewTurn(),
	}}
	s.offsets.shared, s.habits = s.shared, map[pops.Key]pops.Mark{}
	s.open, s.stop = context.WithCancelCause(context.Background())
	s.agenda.reset()
	s.audiences.byTopic = map[string]*audience{}
	s.orders.Load = func() (struct{}, error) {
		_, err := pops.LoadOrders(s.FS)
		return struct{}{}, err
	}
	s.Tables.OpenGroups = func(yield func(pops.Key, bool) bool) {
		s.queues.Range(func(k, q any) bool { return yield(k.(pops.Key), q.(*Queue).Order().IsByQueue()) })
	}
	_ = s.Restore() // it cannot fail
	return s
}

// Begin lets the service act as a leader before Lead runs. ctx is that of Lead.
func (s *Service) Begin(ctx context.Context) {
	_ = s.Turn.always(func() { s.leading = ctx })
}

// Lead keeps the groups' jobs and offsets up to date until ctx ends.
func (s *Service) Lead(ctx context.Context) {
	s.Begin(ctx)
	defer func() {
		_ = s.Turn.always(func() {
			s.leading = nil
			s.dropTable(errNotLeading)
			s.Tables.ForgetUnentered(func(string) bool { return true }) // an open queue asks for them again
		})
	}()
	for u := (upkeep{Service: s}); ctx.Err() == nil; {
		var next <-chan time.Time
		if pause := u.takeTurn(ctx); pause > 0 {
			next = time.After(pause)
		}
		select {
		case <-next:
		case <-s.nudged:
		case <-ctx.Done():
		}
	}
}

// Truncate runs a truncation of the log while the service stands still. All receipts expire.
func (s *Service) Truncate(ctx context.Context, cut func(context.Context) error) error {
	if err := pops.CheckTakeover(s.FS); err != nil {
		return err
	}
	return s.Turn.Do(ctx, func() error {
		s.Turn.awaitFormer()
		s.dropTable(errTruncated)
		defer func() { s.cutAt = time.Now() }()
		return s.surveying.Do(ctx, func() error { return cut(ctx) })
	})
}

// lowerOffsets keeps the offsets in the revive topics and in the marks from hiding the next records of those queues.
func (s *Service) lowerOffsets() (changed bool) {
	return cut.Lower(s.Store.Progress(), func(group string, q names.Queue, at int64) int64 {
		if group != revive.Group && group != names.JobsGroup {
			return at
		}
		return s.Store.NextOffset(q.Topic, q.ID)
	})
}

// Restore records which messages an earlier process may have handed out. The group table has ended before.
func (s *Service) Restore() error {
	_, end := s.Store.Reader().Bounds()
	s.started.Store(end)
	s.StaleCopies.Store(true)
	s.copied.reset()
	s.marks.Store(nil)
	return nil
}

// Close closes the open groups, and enters all groups into RocketMQ's tables. The store calls it while it still accepts
// changes. After an error, acknowledged jobs may repeat. A failure of the tables is only logged: the next opening completes them.
func (s *Service) Close(ctx context.Context) error {
	defer s.Stop()
	if s.Store.Refusal() != nil {
		return nil //nolint:nilerr // a closed or read-only store has nothing to record
	}
	unrecorded := s.CloseAllQueues(ctx)
	s.Complain(s.Turn.Do(ctx, func() error {
		defer s.Stop()
		defer s.dropTable(mappedfile.ErrClosed)
		s.Turn.awaitFormer()
		s.Complain(s.updateHabits(ctx))
		s.Complain(errors.Join(s.unlistLeftovers(ctx), s.enterGroups(ctx), s.offsets.save())) // none depends on another
		s.Complain(s.Tables.SaveKeptHabits())
		neverUsed := pops.Journal(s.Source()).To == 0
		heldThroughout := s.Hold && s.table.Load() == nil
		tablesAreOthers := s.IsCopy() || s.Tables.IsShared() // otherwise a tool completes what a kill has left
		if neverUsed || heldThroughout && tablesAreOthers {
			return nil
		}
		groups, err := s.groups(ctx)
		if err != nil {
			return err
		}
		return s.Tables.EnterAtClose(KeysWhere(groups, func(g *Group) bool { return g.Works() && !g.forgotten() }))
	}))
	return unrecorded
}

// CloseAllQueues is [Service.CloseQueues] for all open queues. It also logs a failure.
func (s *Service) CloseAllQueues(ctx context.Context) error {
	err := s.CloseQueues(ctx, s.openQueues()...)
	s.Complain(err)
	return err
}

// Stop closes the open groups without a write.
func (s *Service) Stop() { s.stop(mappedfile.ErrClosed) }

// groups returns the groups of the group table. Without a table, it reads them from the log for this call.
func (s *Service) groups(ctx context.Context) (map[pops.Key]*Group, error) {
	if t := s.table.Load(); t != nil {
		return t.all(), nil
	}
	found, err := s.scan(ctx, true)
	if err != nil {
		return nil, err
	}
	return found.groups, nil
}

// Stats returns the number of jobs, and how long ago the oldest one was handed out.
func (s *Service) Stats() (n int64, age time.Duration) {
	now := s.Store.Now()
	oldest := now
	groups, err := s.groups(context.Background())
	s.Complain(err)
	for _, g := range groups {
		g.mu.Lock()
		for _, gq := range g.Queues {
			for j := range g.openJobs(gq) {
				if !j.IsUnread() {
					n, oldest = n+1, min(oldest, j.Since)
				}
			}
		}
		g.mu.Unlock()
	}
	return n, time.Duration(now-oldest) * time.Millisecond
}

// Complain logs a failure of work that is tried again, at most once a minute.
func (s *shared) Complain(err error) {
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, errNotLeading) || errors.Is(err, mappedfile.ErrClosed) {
		return
	}
	if now, last := time.Now().Unix(), s.complained.Load(); now-last >= 60 && s.complained.CompareAndSwap(last, now) {
		s.Logger.Error("the state of work queues is not up to date, so jobs may repeat or come late", "err", err)
	}
}
