package retention

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/engine/dispatch"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Store is what retention asks of its store.
type Store interface {
	// Now returns the store's time in ms.
	Now() int64
	// Leads reports whether the store decides by itself what to delete.
	Leads() bool
	// Agree returns nil once a broker group allows deleting the log before a physical offset.
	Agree(before int64) error

	// Removed is signalled after messages were removed.
	Removed() <-chan struct{}
	// DeadEnd returns a physical offset before which removals have left nothing to read.
	DeadEnd() int64
	// SpentEnd is like DeadEnd, but also looks past the last removal.
	SpentEnd() int64
	// FirstUnconsumed returns the physical offset of the oldest message that a group has yet to consume, with its topic@group.
	FirstUnconsumed() (physical int64, consumer string)
	// Laggards returns each topic@group that has yet to consume a message before a physical offset.
	Laggards(before int64) []string
	// PublishOffsets brings the offsets of work queues up to date.
	PublishOffsets(ctx context.Context)
	// PassBlocked lets the offsets of ordered work queues pass their blocked jobs before a physical offset, which can then move.
	PassBlocked(ctx context.Context, before int64)
	// TrimAged applies Rules.TopicAge.
	TrimAged(ctx context.Context) error

	// LeaveSegment ends a segment and begins the next with the reserve, unless the store must not append by itself.
	LeaveSegment(ctx context.Context, start int64) error
	// Tidy asks those who keep files of their own to free what they can, soon.
	Tidy()
	// IsTidying reports whether that is likely to free much more.
	IsTidying() bool
	// StaleBytes returns the bytes in other files that go only with the last records of the log.
	StaleBytes() int64

	// InLog returns the queue offsets of the messages that a queue serves from the log.
	InLog(q *consumequeue.Queue) (first, end int64)
	// Unarchived counts the offsets in a range of a queue that become unreadable when the log loses them.
	Unarchived(q *consumequeue.Queue, from, to int64) int64
	// NeedsFiles reports whether other files refer to the offsets of a queue, so that it must stay even without records.
	NeedsFiles(q *consumequeue.Queue) bool

	// HasDeletedTopics reports whether the store remembers a deletion.
	HasDeletedTopics() bool
	// DeletedAt returns the physical offset of a topic's last deletion, or 0.
	DeletedAt(topic string) int64
	// IsDeleted reports whether a queue has had no message since its topic was deleted.
	IsDeleted(q *consumequeue.Queue) bool
	// Shelve frees the memory of those of some topics whose queues have no files.
	Shelve(ctx context.Context, topics []string) error
}

// Files are the files of a store.
type Files struct {
	FS     mappedfile.FS
	Log    *commitlog.Log
	Queues *consumequeue.Table
	Ends   *ends.Table
	Index  *index.Index           // may be nil
	Tx     *recovery.Transactions // may be nil
}

// Engine holds the parts of a store that exist only after recovery.
type Engine struct {
	Dispatch *dispatch.Dispatcher
	Reader   *reader.Reader
	Writer   *write.Writer
	Reserve  *reserve.Reserve // nil when read-only
	Holders  []service.Holder
}

// Retainer applies the rules to one store.
type Retainer struct {
	// Turn is held during a run. It guards the fields from trimmedTo on.
	service.Turn
	// Size lets puts start a deletion.
	Size write.SizeWatch
	// Readers is the holder of those who read the log from outside.
	Readers Readers
	// Reclaims is false for a tool or a backup: a store that delivers nothing, has no rules, and has removed nothing itself.
	Reclaims atomic.Bool

	store   Store
	files   Files
	engine  Engine
	rules   atomic.Pointer[Rules]
	changed chan struct{} // starts a round; capacity 1
	logger  *slog.Logger
	full    atomic.Pointer[Full]     // set while RefuseRatio refuses puts
	blocked atomic.Pointer[obstacle] // what has ended the last deletion, or nil
	live    atomic.Int64             // bytes that the whole log would have to move, when it was last weighed
	gauge   gauge

	unfinished atomic.Bool // the last run has met a file in use

	limiting sync.Mutex // held while the rules or the limits of Size change

	trimmedTo int64     // log start to which the derived files were last trimmed, or -1
	swept     time.Time // last removal of emptied queues
	ages      *reader.SegmentAges
	sweptTo   int64   // log start at which a limit last removed them, or -1
	leftAt    int64   // end of the log after the last run that has left its only segment
	weighedAt int64   // end of the log when live was stored
	lap       *lap    // or nil
	packing   float64 // bytes of the log for each weighed byte; 1 unless a lap has shown that the estimates are too low
	keptFor   string  // the last Result.KeptFor that was logged
	yielding  bool    // the log has said that pending messages keep a due segment
}

// New returns the retainer of a store that is being opened. Only Turn and Size work before [Retainer.Attach].
func New(store Store, f Files, rules *Rules, logger *slog.Logger) *Retainer {
	r := &Retainer{
		Turn: service.NewTurn(), store: store, files: f, changed: make(chan struct{}, 1), logger: logger,
		trimmedTo: -1, sweptTo: -1, packing: 1, swept: time.Now(), ages: reader.NewSegmentAges(f.Log, f.Queues),
	}
	r.rules.Store(rules)
	r.Size.Exceeded, r.Size.End = make(chan struct{}, 1), f.Log.Queue().Written
	r.measure(true)
	r.Size.Set(write.NoLimits())
	return r
}

// Attach completes the retainer.
func (r *Retainer) Attach(e Engine) {
	r.engine = e
	r.engine.Holders = append(e.Holders, &r.Readers)
}

// Run applies the rules in rounds until ctx ends. Each step frees something else, so it runs even if the one before has failed.
func (r *Retainer) Run(ctx context.Context) {
	r.warnOfUnknownUse()
	_ = r.Do(ctx, func() error { r.applyRefuseRatio(); return nil }) // only the end of ctx fails it
	timer := time.NewTimer(firstRound)
	defer timer.Stop()
	last := ""
	var retry <-chan time.Time // set while there may be too little room
	if pause, needed := r.nextLook(); needed {
		retry = time.After(pause)
	}
	var reclaim <-chan time.Time // set after a removal
	filled := r.engine.Reserve.Filled()
	defer r.Size.Set(write.NoLimits())
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-r.Size.Exceeded:
			err = r.shrink(ctx)
		case <-filled:
			err = r.relieve(ctx)
			if r.isFull() { // a move that has failed would signal it again at once
				filled, retry = nil, time.After(min(r.Rules().Every, time.Second))
			}
		case <-retry:
			retry, filled = nil, r.engine.Reserve.Filled()
			err = errors.Join(r.shrink(ctx), r.relieve(ctx))
		case <-r.store.Removed():
			if reclaim == nil {
				reclaim = time.After(min(reclaimDelay, r.Rules().Every))
			}
			continue
		case <-r.changed:
			r.warnOfUnknownUse()
			timer.Reset(0)
			continue
		case <-reclaim:
			reclaim = nil
			err = errors.Join(r.reclaim(ctx), r.tidy(ctx))
		case <-timer.C:
			err = errors.Join(r.shrink(ctx), r.round(ctx), r.finish(ctx), r.reclaim(ctx), r.tidy(ctx))
			timer.Reset(r.Rules().Every)
		}
		if pause, needed := r.nextLook(); needed && retry == nil {
			retry = time.After(pause)
		}
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			last = ""
		case errors.Is(err, mappedfile.ErrClosed): // Close has begun during a move, and ctx ends next
		case err.Error() != last:
			last = err.Error()
			r.logger.Error("old messages not deleted", "err", err)
		}
	}
}

// round applies the rules once.
func (r *Retainer) round(ctx context.Context) error {
	if !r.store.Leads() || !r.Rules().Automatic() {
		return nil
	}
	r.Lock()
	defer r.Unlock()
	r.applyRefuseRatio()
	defer r.applyRefuseRatio()
	run := r.newRound(r.byRules(time.UnixMilli(r.store.Now())))
	r.keepUnconsumed(ctx, run)
	return errors.Join(r.store.TrimAged(ctx), r.expire(ctx, run)) // a trim needs room, which only the deletion may make
}

// newRound returns a run at the pace of the rules. The caller holds the turn.
func (r *Retainer) newRound(due func(mappedfile.SegmentInfo, int64) service.Urgency) *expiry {
	files, pause := r.Rules().Pace()
	return &expiry{due: due, files: files, pause: pause, sweep: r.sweepDue()}
}

// Request is the root package's ExpireOptions.
type Request struct {
	OlderThan time.Duration
	MaxBytes  int64
	Files     int
	Force     bool
	DryRun    bool
}

// Expire runs one deletion on request.
func (r *Retainer) Expire(ctx context.Context, o Request) (Result, error) {
	now := time.UnixMilli(r.store.Now())
	r.Lock()
	defer r.Unlock()
	o.OlderThan, o.MaxBytes = cmp.Or(o.OlderThan, r.Rules().MaxAge), cmp.Or(o.MaxBytes, r.Rules().MaxBytes)
	_, pause := r.Rules().Pace()
	run := &expiry{files: o.Files, pause: pause, sweep: !r.Rules().KeepQueues, asked: true, dry: o.DryRun, maxAge: o.OlderThan}
	run.due = func(f mappedfile.SegmentInfo, total int64) service.Urgency {
		overMaxBytes := o.MaxBytes > 0 && total > o.MaxBytes
		tooBig := overMaxBytes || r.passesMark(f.Start)
		old := o.OlderThan > 0 && r.hasAge(f, now, o.OlderThan)
		due := max(service.TooBig.When(tooBig), service.Aged.When(old))
		return max(due, service.Forced.When(o.Force && due != service.NotDue))
	}
	r.measure(true)
	r.keepUnconsumed(ctx, run)
	if o.DryRun {
		r.addDead(run)
		err := r.preview(ctx, run)
		return run.Result, err
	}
	err := r.store.TrimAged(ctx)
	r.addDead(run)
	err = cmp.Or(r.expire(ctx, run), err)
	r.applyRefuseRatio()
	if r.Rules().refuses() {
		r.ArmSizeWatch(true)
	}
	return run.Result, err
}

// ExpireAgreed deletes the segments before a physical offset that a broker group has agreed on.
func (r *Retainer) ExpireAgreed(ctx context.Context, before int64) error {
	r.Lock()
	defer r.Unlock()
	run := r.newRound(func(f mappedfile.SegmentInfo, _ int64) service.Urgency { return service.TooBig.When(f.Start < before) })
	run.agreed = true
	if r.watchesSize() || r.Rules().refuses() {
		run.files = 0 // a follower must keep up with its leader
	}
	return r.expire(ctx, run)
}
