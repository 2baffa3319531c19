package timer

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Options configure a [Service].
type Options struct {
	FS      mappedfile.FS
	Batches *batches.Service
	// Hold turns delivery off.
	Hold bool
	// RealClock reports that the store's clock is the system's. That rarely jumps, so the service sleeps longer. It also has
	// fractions of a millisecond, so a timer waits until its millisecond is over.
	RealClock bool
	// LastStoreTime is the store time of the last record at opening, in ms.
	LastStoreTime int64
	// Refusal returns why the store accepts no messages at present, or nil.
	Refusal func() error
	// AwaitDeletion waits a moment if deliveries outrun retention. It may be nil.
	AwaitDeletion func(context.Context)
	// Copies reports whether the store has received records of another log.
	Copies func() bool
	// Sync makes the log durable.
	Sync   func() error
	Logger *slog.Logger
}

// Service is the timers' [service.Service].
type Service struct {
	service.Passive
	store service.Store
	opts  Options

	keyPrefix [8]byte
	keys      atomic.Uint64 // counts the unique keys that were made
	restored  atomic.Bool   // another store may depend on this log

	// turn guards the fields below.
	turn     service.Turn
	index    *timerindex.Index // nil until it is needed
	source   *reader.Source
	pass     pass
	written  int64               // physical offset after the last pass
	pruned   *kept.List          // with which the index was last compared, or nil
	prunedTo int64               // the first timer in the log then
	swept    int64               // physical offset of the last deletion of a topic whose timers have ended
	unlisted timerindex.DoneList // what has ended, but no done list says so yet
	dropped  []int64             // the same for deleted topics; an export need not wait for their done list
	exported exportMark
	logged   time.Time // of the last failure of one message
	roster   *roster   // nil until a work queue asks
	takeover
}

// New returns the service of a store.
func New(store service.Store, o Options) *Service {
	s := &Service{store: store, opts: o, turn: service.NewTurn(), source: store.Reader().Source()}
	s.pass.Service = s
	_, _ = rand.Read(s.keyPrefix[:]) // it never fails
	return s
}

func (s *Service) unused() bool { return s.store.Reader().Queue(names.TimerTopic, 0) == nil }

// update takes the turn, brings the index up to date and calls f.
func (s *Service) update(ctx context.Context, f func() error) error {
	return s.turn.Do(ctx, func() error {
		defer s.source.Release()
		if err := s.catchUp(ctx); err != nil {
			return err
		}
		return f()
	})
}

// catchUp reads the dispatched records into the index.
func (s *Service) catchUp(ctx context.Context) error {
	if s.index == nil || s.followsMaster() { // a copy receives its master's checkpoint
		if err := s.readForeign(); err != nil {
			return err
		}
	}
	if s.index == nil {
		s.index = s.readCache()
	}
	upTo := s.store.Reader().Dispatched()
	skipped, err := s.index.CatchUp(ctx, s.source, upTo)
	if len(skipped) > 0 {
		s.opts.Logger.Error("notes of finished timers are unreadable, so delivered or cancelled messages may arrive", "notes", len(skipped), "err", skipped[0])
	}
	s.dropUnkept()
	if err == nil && !s.adopted {
		err = s.adopt(ctx, upTo)
	}
	s.unlisted.Done = append(s.unlisted.Done, s.index.Unlisted()...)
	return err
}

// dropUnkept ends the timers that a pass has left out, among the kept ones. The cache may be older than that pass.
func (s *Service) dropUnkept() {
	rd := s.store.Reader()
	q, list := rd.Queue(names.TimerTopic, 0), rd.Kept().List()
	if _, ok := rd.KeptOf(q); !ok {
		return
	}
	if first, _ := q.Bounds(); list != s.pruned || first != s.prunedTo {
		s.index.EndUnkept(s.source, first)
		s.pruned, s.prunedTo = list, first
	}
}

// settle is catchUp that first waits for the records that dispatch has not reached, as far as wait covers them.
func (s *Service) settle(ctx context.Context, wait func(context.Context) error) error {
	_, end := s.store.Reader().Bounds()
	if err := s.store.Reader().Unstage(end); err != nil { // a recall may be among the staged records
		return err
	}
	if err := wait(ctx); err != nil {
		return err
	}
	return s.catchUp(ctx)
}

// Undo removes the cache, which may cover the records that go.
func (s *Service) Undo(*cut.Plan) error {
	if s.unused() {
		return nil
	}
	if err := s.opts.FS.Remove(timerindex.CacheFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Restore forgets the index until it is needed.
func (s *Service) Restore() error {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	s.index, s.written, s.pruned, s.swept = nil, 0, nil, 0
	s.unlisted, s.dropped, s.exported, s.takeover = timerindex.DoneList{}, nil, exportMark{}, takeover{}
	s.roster = nil
	s.restored.Store(true)
	return nil
}

// Stats describes the waiting timers, without those of work queues.
type Stats struct {
	Waiting  int64
	Age, Lag time.Duration
}

// Stats counts the dispatched timers.
func (s *Service) Stats() (stats Stats, err error) {
	if s.unused() {
		return stats, nil
	}
	err = s.updateSwept(context.Background(), func() error {
		waiting, now := s.index.Waiting(timerindex.Messages), s.store.Now()
		stats.Waiting, stats.Lag = waiting.Len(), millis(now-min(now, s.index.Earliest()))
		for at := range waiting.All() {
			if r, _ := s.source.Record(names.TimerTopic, 0, at); r != nil { // delivery reports damage
				stats.Age = millis(max(0, now-r.StoreTimestamp))
				break
			}
		}
		return nil
	})
	return stats, err
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// WithIndex calls f with the dispatched timers, unless the store has never had one. No timer is delivered meanwhile. f must not
// change or keep the index.
func (s *Service) WithIndex(ctx context.Context, f func(*timerindex.Index) error) error {
	if s.unused() {
		return nil
	}
	return s.update(ctx, func() error { return f(s.index) })
}
