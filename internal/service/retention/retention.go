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
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/removals"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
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
	// Agree returns nil once a broker group allows deleting the log before a physical offset, with a list of what remains of it.
	Agree(before int64, list *kept.List) error
	// Agreed returns the physical offset before which the other members may have deleted the log already, or 0.
	Agreed() int64
	// MayKeep reports whether all members of a broker group can read kept files.
	MayKeep() bool

	// Removed is signalled after messages were removed.
	Removed() <-chan struct{}
	// LastRemoval returns the physical offset of the last trim or deletion of a topic, or 0.
	LastRemoval() int64
	// IsPlain reports whether the store has only messages that stay until an age or a limit takes them.
	IsPlain() bool
	// Served returns the queue offsets of the messages that consumers need from the log and the kept files.
	Served(q *consumequeue.Queue) kept.Span
	// Unconsumed returns the slowest group of each queue, among those with at least some grip.
	Unconsumed(least service.Grip) map[*consumequeue.Queue]removals.Unread
	// Laggards returns each topic@group of at least some grip that has yet to consume a message before a physical offset.
	Laggards(before int64, least service.Grip) []string
	// Jobs returns how many jobs of protected work queues have no record yet, and how many such groups work on each topic.
	Jobs() (unrecorded int64, groups map[string]int64)
	// Workers returns each topic@group that has an open job between two physical offsets.
	Workers(from, to int64) []string
	// PublishOffsets brings the offsets of work queues up to date.
	PublishOffsets(ctx context.Context)
	// CountMissed precedes the loss of some kept messages. Its result follows it.
	CountMissed(ctx context.Context, taken map[*consumequeue.Queue]kept.Span) (stored func())
	// SaveOffsets makes the offsets of all groups outlive a crash, if it can.
	SaveOffsets()
	// EachUnfinished visits the jobs of all groups. visit must not call the store.
	EachUnfinished(ctx context.Context, visit func(service.Unfinished)) error
	// WaitWritten returns once the queues have all messages that are in the log.
	WaitWritten(ctx context.Context) error

	// MayTrim reports whether the store writes trims by itself. MayTrimOld reports whether it does so for Rules.MaxAge too.
	MayTrim() bool
	MayTrimOld() bool
	// Due returns the queue offset before which a trim would take messages, or 0. It takes those before one offset, and those
	// before another that have an age, unless that is 0.
	Due(q *consumequeue.Queue, allBefore int64, age time.Duration, agedBefore int64) (int64, error)
	// Trim stores trims, and counts what the groups miss by them.
	Trim(ctx context.Context, trims []catalog.Entry) error

	// MayLeave reports whether the store appends by itself, and neither a broker group nor a backup copies its log.
	MayLeave() bool
	// LeaveSegment ends a segment and begins the next with the reserve, unless the store must not append by itself.
	// It returns the bytes that it has written to the next segment.
	LeaveSegment(ctx context.Context, start int64) (int64, error)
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
	Kept   *kept.Shelf
	Queues *consumequeue.Table
	Ends   *ends.Table
	Index  *index.Index           // may be nil
	Tx     *recovery.Transactions // may be nil
}

// Engine holds the parts of a store that exist only after recovery.
type Engine struct {
	Store    service.Store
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
	gauge   gauge
	topics  topics

	jobCosts atomic.Pointer[map[string]int64] // see write.Limits.JobCost; never nil
	shortAt  atomic.Int64                     // the look of the last plan if that has left no room for puts, or 0

	overtaken  atomic.Pointer[string]
	unfinished atomic.Bool // the last run has met a file in use
	hadRound   atomic.Bool // a round has ended since Open

	limiting sync.Mutex // held while the rules or the limits of Size change

	trimmedTo       int64     // log start to which the derived files were last trimmed, or -1
	swept           time.Time // last removal of emptied queues
	ages            *reader.SegmentAges
	sweptTo         int64           // log start at which a limit last removed them, or -1
	leftAt          int64           // end of the log if nobody has written since it last left a segment
	rest            time.Time       // until then, only a request or a limit looks for dead bytes
	unreadable      map[uint64]bool // the kept files that could not be written again, by their Sum
	keptFor         string          // the last Result.KeptFor that was logged
	previewsLeaving bool            // a dry run counts the last segment as full
	yielding        bool            // the log has said that pending messages keep a due segment
}

// New returns the retainer of a store that is being opened. Only Turn and Size work before [Retainer.Attach].
func New(store Store, f Files, rules *Rules, logger *slog.Logger) *Retainer {
	r := &Retainer{
		Turn: service.NewTurn(), store: store, files: f, changed: make(chan struct{}, 1), logger: logger,
		trimmedTo: -1, sweptTo: -1, unreadable: map[uint64]bool{}, swept: time.Now(), ages: reader.NewSegmentAges(f.Log, f.Queues),
	}
	r.rules.Store(rules)
	r.topics.quotas, r.topics.dropped = map[string]*quota{}, map[*consumequeue.Queue]int64{}
	r.jobCosts.Store(new(map[string]int64))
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
	isFirst := true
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
			if r.isFull() { // a pass that has failed would signal it again at once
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
			isFirst = false
			timer.Reset(0)
			continue
		case <-reclaim:
			reclaim = nil
			err = errors.Join(r.reclaim(ctx), r.tidy(ctx))
		case <-timer.C:
			waits := isFirst && r.startsLate()
			isFirst = false
			if waits {
				timer.Reset(lateRound - firstRound)
				continue
			}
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
		case errors.Is(err, mappedfile.ErrClosed): // Close has begun during a pass, and ctx ends next
		case err.Error() != last:
			last = err.Error()
			r.logger.Error("old messages not deleted", "err", err)
		}
	}
}

// startsLate reports whether the first round waits for lateRound.
func (r *Retainer) startsLate() bool { return !r.Rules().Automatic() || r.Readers.Expected.Load() }

// round applies the rules once.
func (r *Retainer) round(ctx context.Context) error {
	if !r.store.Leads() || !r.Rules().Automatic() {
		return nil
	}
	r.Lock()
	defer r.Unlock()
	r.applyRefuseRatio()
	defer r.applyRefuseRatio()
	run := r.newRound()
	run.demand = r.byRules
	defer r.hadRound.Store(true)
	return errors.Join(r.trimTopics(ctx, 0), r.expireAndRest(ctx, run)) // a trim needs room, which only the deletion may make
}

// CatchUp applies the ages in a store that closes before the end of its first round. It begins no step after half a second.
func (r *Retainer) CatchUp(ctx context.Context) {
	if r.hadRound.Load() || r.startsLate() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastRound)
	defer cancel()
	err := r.Do(ctx, func() error {
		run := r.newRound()
		run.pause = 0
		run.demand = func() demand { return demand{age: r.dueAge(), byTopic: true} }
		return errors.Join(r.trimTopics(ctx, 0), r.expireAndRest(ctx, run))
	})
	if err != nil && ctx.Err() == nil {
		r.logger.Warn("old messages not deleted", "err", err)
	}
}

// reclaimDelay lets the removals of a moment share one search for dead bytes.
const reclaimDelay = time.Second

// reclaim frees what is dead. It needs no rule.
func (r *Retainer) reclaim(ctx context.Context) error {
	if !r.store.Leads() || !r.Reclaims.Load() {
		return nil
	}
	r.Lock()
	defer r.Unlock()
	start, _ := r.files.Log.Bounds()
	mayFindAny := r.store.LastRemoval() > start || !r.files.Kept.List().IsEmpty() || start > 0 && r.lacksRoom()
	if !mayFindAny && !r.topics.haveDropped() {
		return nil
	}
	defer r.applyRefuseRatio()
	return r.expireAndRest(ctx, &expiry{demand: noDemand, files: r.Rules().FilesPerRound, pause: r.Rules().Interval, sweep: r.sweepDue()})
}

// expireAndRest is expire for a run in the background. A search for dead bytes that takes long and finds none is not repeated soon.
func (r *Retainer) expireAndRest(ctx context.Context, run *expiry) error {
	const brief = 100 * time.Millisecond
	began := time.Now()
	run.seeksDead = began.After(r.rest) || r.lacksRoom()
	err := r.expire(ctx, run)
	if took := time.Since(began); run.seeksDead && !run.hasFreed() && took > brief {
		r.rest = time.Now().Add(restFactor * took)
	}
	return err
}

// newRound returns a run at the pace of the rules. The caller holds the turn.
func (r *Retainer) newRound() *expiry {
	files, pause := r.Rules().Pace()
	return &expiry{files: files, pause: pause, sweep: r.sweepDue()}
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
	r.Lock()
	defer r.Unlock()
	o.OlderThan, o.MaxBytes = cmp.Or(o.OlderThan, r.Rules().MaxAge), cmp.Or(o.MaxBytes, r.Rules().MaxBytes)
	_, pause := r.Rules().Pace()
	run := &expiry{files: o.Files, pause: pause, sweep: !r.Rules().KeepQueues, seeksDead: true, asked: true, dry: o.DryRun, maxAge: o.OlderThan}
	run.demand = func() demand {
		return demand{age: o.OlderThan, byTopic: true, excess: max(r.overMaxBytes(o.MaxBytes), r.overMark()), force: o.Force}
	}
	r.measure(true)
	if o.DryRun {
		err := r.preview(ctx, run)
		return run.Result, err
	}
	err := r.trimTopics(ctx, 0)
	err = cmp.Or(r.expire(ctx, run), err)
	r.applyRefuseRatio()
	if r.refuses() {
		r.ArmSizeWatch(true)
	}
	return run.Result, err
}
