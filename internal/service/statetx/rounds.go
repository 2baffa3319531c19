package statetx

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// rounds checks the transactions of the state table. Each file has its own schedule, until the file is deleted,
// or is full and has no open transaction.
type rounds struct {
	*transaction.Checker
	store  service.Store
	engine *Engine
	limits *transaction.Limiter[int64] // by number
	first  int64                       // number of the first file that may have a schedule
	counts map[int64]count             // by transaction number; only for those with a limit
	record commitlog.Record            // reused for each question

	mu    sync.Mutex // held to change files, and by other goroutines to read it
	files map[int64]*schedule
}

// count says how often a transaction was asked about.
type count struct {
	asked   int
	givenUp bool
}

// schedule holds the timing of one state table file.
type schedule struct {
	due     time.Time
	from    int64                 // number of the record to begin at
	dropped bool                  // guarded by mu
	run     *transaction.CheckRun // guarded by mu
}

const defaultMinAge = time.Minute

func newRounds(e *Engine, o transaction.CheckOptions) *rounds {
	o.MinAge = cmp.Or(o.MinAge, defaultMinAge)
	return &rounds{
		Checker: transaction.NewChecker(o), store: e.store, engine: e, files: make(map[int64]*schedule), counts: make(map[int64]count),
		limits: transaction.NewLimiter[int64](o.Limits, transaction.Limits{Max: transaction.Unlimited}),
	}
}

// Lead asks producers about their open transactions until ctx ends.
func (e *Engine) Lead(ctx context.Context) { e.rounds.Lead(ctx, e.rounds) }

// CheckOptions returns the options in force.
func (e *Engine) CheckOptions() transaction.CheckOptions {
	o := e.rounds.CheckOptions
	o.Limits = e.rounds.limits.Current()
	return o
}

// SetLimits changes the limits of the checks.
func (e *Engine) SetLimits(l transaction.Limits) {
	e.rounds.limits.Set(l, func(yield func(int64) bool) {
		for open, err := range e.Open() {
			if err == nil && !yield(open.Number) {
				return
			}
		}
	})
}

// CheckStats returns what the rounds have done.
func (e *Engine) CheckStats() transaction.CheckStats {
	e.rounds.mu.Lock()
	defer e.rounds.mu.Unlock()
	return e.rounds.Stats(e.rounds.last()...)
}

func (e *Engine) perFile() int64 { return e.states.SegmentSize() / txstate.RecordSize }

func (r *rounds) Wake() <-chan struct{} { return r.engine.began }

// RunDue runs the due rounds in file order.
func (r *rounds) RunDue(ctx context.Context, now time.Time) time.Time {
	r.schedule(now)
	next := now.Add(r.Every)
	for _, file := range slices.Sorted(maps.Keys(r.files)) {
		s := r.files[file]
		if s.dropped || ctx.Err() != nil {
			continue
		}
		if !s.due.After(now) {
			r.round(ctx, file, s)
			s.due = r.NextRound(s.due)
		}
		if !s.dropped && s.due.Before(next) {
			next = s.due
		}
	}
	return next
}

// schedule adds schedules for new files and removes the schedules of finished or deleted files.
func (r *rounds) schedule(now time.Time) {
	first, next := r.engine.states.Bounds()
	last := r.engine.lastFile.Load()
	if next > first {
		last = max(last, (next-1)/r.engine.perFile())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.first = max(r.first, first/r.engine.perFile())
	for file := r.first; file <= last; file++ {
		if r.files[file] == nil {
			r.files[file] = &schedule{due: now.Add(r.Every)}
		}
	}
	maps.DeleteFunc(r.files, func(file int64, _ *schedule) bool { return file < r.first })
	for r.files[r.first] != nil && r.files[r.first].dropped {
		delete(r.files, r.first)
		r.first++
	}
}

// last returns the newest round of each scheduled file. The caller holds mu.
func (r *rounds) last() []transaction.CheckRun {
	runs := make([]transaction.CheckRun, 0, len(r.files))
	for _, file := range slices.Sorted(maps.Keys(r.files)) {
		s := r.files[file]
		if s.dropped {
			continue
		}
		run := transaction.CheckRun{File: r.name(file)}
		if s.run != nil {
			run = *s.run
		}
		runs = append(runs, run)
	}
	return runs
}

func (r *rounds) name(file int64) string {
	return path.Join(txstate.Dir, mappedfile.SegmentName(file*r.engine.states.SegmentSize()))
}

// round walks the open transactions of one file, from the start or from where the last round stopped at its limit.
func (r *rounds) round(ctx context.Context, file int64, s *schedule) {
	if r.SkipRound() {
		return
	}
	first, next := r.engine.states.Bounds()
	first = max(first, file*r.engine.perFile())
	end := (file + 1) * r.engine.perFile()
	run := &transaction.CheckRun{File: r.name(file), Began: r.store.Now(), Total: max(0, min(next, end)-first)}
	from := max(first, s.from)
	s.from = 0
	run.Walked = run.Total
	for e, err := range r.engine.states.All(from) {
		if e.Number >= end || ctx.Err() != nil {
			break
		}
		run.Open++
		if err != nil && !errors.Is(err, mappedfile.ErrCorrupt) {
			run.Err = errors.Join(run.Err, err)
			continue
		}
		if err == nil {
			run.Young = r.young(&e, run.Began)
		}
		run.Limited = run.Spent() >= r.InFlight
		if run.Limited && !run.Young {
			s.from = e.Number
		}
		if run.Young || run.Limited {
			run.Walked = e.Number - first
			break
		}
		r.checkOne(ctx, run, &e, err)
	}
	r.forget(first, end)
	r.Count(run)
	sawAll := from == first && run.Err == nil && ctx.Err() == nil
	full := next >= end
	r.mu.Lock()
	s.run = run
	s.dropped = full && sawAll && run.Open == 0
	r.mu.Unlock()
}

// young reports whether a transaction is younger than MinAge, or dated in the future. The table holds only seconds,
// so the message's store time decides close cases.
func (r *rounds) young(e *txstate.Entry, now int64) bool {
	const second = 1000
	age := now - e.Seconds()*second
	least := r.MinAge.Milliseconds()
	if age-second >= least || age < least {
		return age < least
	}
	h, err := r.store.Reader().Peek(e.CommitOffset)
	if err != nil {
		return false
	}
	return now-h.StoreTimestamp < least
}

// checkOne asks about one transaction. err is the error from reading its entry.
func (r *rounds) checkOne(ctx context.Context, run *transaction.CheckRun, e *txstate.Entry, err error) {
	n, limit := r.counts[e.Number], r.limits.Of(e.Number).Max
	if n.asked >= limit {
		if !n.givenUp {
			r.counts[e.Number] = count{n.asked, true}
			run.GaveUp++
		}
		return
	}
	rec := &r.record
	var view mappedfile.View
	if err == nil {
		*rec, view, err = r.store.Reader().ReadExpected(e.CommitOffset, func(r commitlog.Record) bool { return r.SysFlag.Transaction() == message.FlagPrepared })
	}
	defer view.Release()
	if err == nil && rec.SysFlag.Transaction() != message.FlagPrepared {
		err = transaction.ErrNoPrepared
	}
	if err != nil {
		run.Orphans++
		r.WarnOnce(strconv.FormatInt(e.CommitOffset, 10), "open transaction without its message", "number", e.Number, "offset", e.CommitOffset, "err", err)
		return
	}
	sent := r.Ask(ctx, run, transaction.CheckRequest{
		Group: r.Group(message.Lookup(rec.Properties, message.PropertyProducerGroup)), GroupHash: e.GroupHash, Number: e.Number,
		PhysicalOffset: e.CommitOffset, Size: rec.Size, Record: rec,
	})
	if sent && limit != transaction.Unlimited {
		r.counts[e.Number] = count{asked: n.asked + 1}
	}
}

// forget drops the counts of transactions that are not open any more.
func (r *rounds) forget(first, end int64) {
	maps.DeleteFunc(r.counts, func(number int64, _ count) bool {
		if number < first || number >= end {
			return false
		}
		e, err := r.engine.states.Get(number)
		return err != nil || e.State != txstate.Prepared
	})
}
