package halftx

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// checkGrowth is the most bytes by which checks lengthen a record: two properties with numbers, and the longest topic.
const checkGrowth = len(message.PropertyTransactionCheckTimes+message.PropertyPreparedQueueOffset+names.GiveUpTopic) + 2*(2+19)

// rounds checks the transactions of the half topic. A check stores a copy of the half message with a higher count,
// and the question carries the offsets of that copy. The progress can then move past the original.
type rounds struct {
	*transaction.Checker
	store  service.Store
	engine *Engine
	limits *transaction.Limiter[string] // by Half.Key
	at     time.Time                    // time of the next round
	from   int64                        // number at which the last round stopped early, or 0

	questions questions

	mu  sync.Mutex
	run transaction.CheckRun // newest round; guarded by mu
}

const (
	defaultMinAge = 6 * time.Second
	defaultChecks = 15
	defaultMaxAge = 72 * time.Hour
	maxRoundTime  = time.Minute
)

func newRounds(e *Engine, o transaction.CheckOptions) *rounds {
	o.MinAge = cmp.Or(o.MinAge, defaultMinAge)
	limits := transaction.NewLimiter[string](o.Limits, transaction.Limits{Max: defaultChecks, MaxAge: defaultMaxAge})
	return &rounds{Checker: transaction.NewChecker(o), store: e.store, engine: e, limits: limits, run: transaction.CheckRun{File: names.HalfTopic}}
}

// Lead asks producers about their open transactions until ctx ends.
func (e *Engine) Lead(ctx context.Context) {
	if !e.opts.Hold {
		e.completeOutcomes(ctx)
	}
	e.tryTakeOver(ctx)
	e.rounds.Lead(ctx, e.rounds)
}

// CheckOptions returns the options in force.
func (e *Engine) CheckOptions() transaction.CheckOptions {
	o := e.rounds.CheckOptions
	o.Limits = e.rounds.limits.Current()
	return o
}

// SetLimits changes the limits of the checks.
func (e *Engine) SetLimits(l transaction.Limits) {
	e.rounds.limits.Set(l, func(yield func(string) bool) {
		_ = e.refreshReviewed(context.Background()) // the next round reports a failure
		for h := range e.set.all() {
			if !yield(h.Key) {
				return
			}
		}
	})
}

// CheckStats returns what the rounds have done.
func (e *Engine) CheckStats() transaction.CheckStats {
	e.rounds.mu.Lock()
	defer e.rounds.mu.Unlock()
	return e.rounds.Stats(e.rounds.run)
}

func (r *rounds) Wake() <-chan struct{} { return nil }

func (r *rounds) RunDue(ctx context.Context, now time.Time) time.Time {
	switch {
	case r.at.IsZero():
		r.at = now.Add(r.Every)
	case !r.at.After(now):
		if !r.SkipRound() {
			r.round(ctx)
		}
		r.at = r.NextRound(r.at)
	}
	return r.at
}

// round checks the half messages that are open when it starts, and saves the progress.
func (r *rounds) round(ctx context.Context) {
	r.engine.tryTakeOver(ctx)
	run := transaction.CheckRun{File: names.HalfTopic, Began: r.store.Now()}
	if run.Err = r.store.WaitReadable(ctx); run.Err == nil {
		run.Err = r.engine.refreshReviewed(ctx)
	}
	if run.Err == nil {
		r.walk(ctx, &run)
		run.Err = cmp.Or(run.Err, r.askAll(ctx, &run)) // the copies before a failure count as checks, so they are asked too
	}
	if ctx.Err() != nil {
		return // the store is being closed
	}
	if run.Err == nil {
		run.Err = r.store.SaveProgress()
	}
	r.Count(&run)
	r.mu.Lock()
	r.run = run
	r.mu.Unlock()
}

// walk visits the open half messages and continues after one fails. It resumes where a limited round stopped, so that
// the first messages cannot starve later messages.
func (r *rounds) walk(ctx context.Context, run *transaction.CheckRun) {
	set, began := r.engine.set, time.Now()
	start, end := set.progress().Half, set.end()
	run.Total, run.Walked = end-start, end-start
	free := 0 // counted in NoAnswer, but not against InFlight
	from := max(start, r.from)
	r.from = 0
	for h, ok := set.from(from); ok && h.Number < end && ctx.Err() == nil; h, ok = set.from(h.Number + 1) {
		run.Open++
		what := r.chooseVerdict(&h, run.Began)
		run.Young = what == halfYoung
		exhausted := run.Spent()+len(r.questions.list)-free >= r.InFlight || time.Since(began) >= maxRoundTime
		run.Limited = exhausted && !run.Young
		var err error
		switch {
		case run.Young || run.Limited:
		case what == halfNoProducer:
			run.NoAnswer++
			free++
		default:
			err = r.checkOne(ctx, run, &h, what)
		}
		if service.AffectsOneMessage(err) {
			r.countFailure(run, &h, err)
			continue
		}
		run.Err = err
		if run.Young || run.Limited || err != nil {
			run.Walked = h.Number - start
			if !run.Young {
				r.from = h.Number
			}
			return
		}
	}
}

func (r *rounds) countFailure(run *transaction.CheckRun, h *halves.Half, err error) {
	run.Failed++
	r.WarnOnce(h.Key, "transaction not checked; continuing with the others, will retry", "number", h.Number, "offset", h.PhysicalOffset, "err", err)
}

// verdict is a round's action for one open half message.
type verdict int

const (
	halfCheck      verdict = iota // ask the producer
	halfYoung                     // too young: end the round
	halfDefer                     // still within its immunity time: store a copy
	halfGiveUp                    // checked too often, or too old
	halfNoProducer                // no producer is connected: skip it
	halfKeep                      // no producer, and its segment is deleted next: store a copy
	halfUnsent                    // its newest copy counts an unsent question: store a corrected copy
)

// chooseVerdict decides what the round does with a half message.
func (r *rounds) chooseVerdict(h *halves.Half, now int64) verdict {
	age, limits := h.Age(now), r.limits.Of(h.Key)
	switch {
	case limits.Max != transaction.Unlimited && h.Checks >= limits.Max, age > limits.MaxAge.Milliseconds():
		return halfGiveUp
	case h.StoreTimestamp >= now:
		return halfYoung
	case h.Immunity >= 0 && age < h.Immunity:
		return halfDefer
	case h.Immunity < 0 && age < r.MinAge.Milliseconds():
		return halfYoung
	}
	start, end := r.store.Reader().Bounds()
	second := start - start%r.store.Reader().SegmentSize() + r.store.Reader().SegmentSize()
	oldest := h.PhysicalOffset < second && second < end
	switch {
	case r.CanAsk == nil || r.CanAsk(r.groupOf(h)):
		h.Unsent = h.Unsent && !oldest
		return halfCheck
	case oldest:
		return halfKeep
	}
	return halfNoProducer
}

// groupOf returns the producer group of a half message, or "" if the message is unreadable.
func (r *rounds) groupOf(h *halves.Half) string {
	_, group, _ := strings.Cut(h.Key, "\x00")
	if h.Key[0] != 0 {
		return group
	}
	rec, v, err := r.store.Reader().Read(h.PhysicalOffset)
	if err != nil {
		return ""
	}
	defer v.Release()
	return r.Group(message.Lookup(rec.Properties, message.PropertyProducerGroup))
}

// checkOne carries out a verdict, but leaves its question to askAll. Unless service.AffectsOneMessage accepts the error, the store
// cannot be written at present.
func (r *rounds) checkOne(ctx context.Context, run *transaction.CheckRun, h *halves.Half, what verdict) error {
	copied, res, err := r.storeCopy(ctx, run, h, what)
	if err != nil || copied == nil || what != halfCheck {
		return err
	}
	r.questions.add(question{*h, copied, res})
	if r.questions.isFull() {
		return r.askAll(ctx, run)
	}
	return nil
}

// storeCopy stores a half message again and returns the copy, or gives the message up. It does nothing if the
// transaction has ended meanwhile.
func (r *rounds) storeCopy(ctx context.Context, run *transaction.CheckRun, h *halves.Half, what verdict) (*message.Message, change.Result, error) {
	e := r.engine
	stripe := e.stripe(h.Key)
	stripe.Lock()
	defer stripe.Unlock()
	if now, ok := e.set.find(*h); !ok || now.Number != h.Number {
		return nil, change.Result{}, nil
	}
	ctx = context.WithoutCancel(ctx)
	if _, committed := e.set.committed(h.Number); committed { // its op message could not be written
		return nil, change.Result{}, e.op(ctx, h.Number, h.PhysicalOffset)
	}
	rec, v, err := r.store.Reader().Find(h.PhysicalOffset)
	if errors.Is(err, reader.ErrNotFound) || errors.Is(err, mappedfile.ErrCorrupt) {
		run.Orphans++
		r.WarnOnce(h.Key, "open transaction without its message", "number", h.Number, "offset", h.PhysicalOffset, "err", err)
		if errors.Is(err, reader.ErrNotFound) { // deleted for good
			return nil, change.Result{}, e.op(ctx, h.Number, h.PhysicalOffset)
		}
		return nil, change.Result{}, nil
	}
	if err != nil {
		return nil, change.Result{}, service.MessageError(err)
	}
	m := rec.Message()
	v.Release()
	if what == halfGiveUp {
		return nil, change.Result{}, r.giveUp(ctx, run, h, m)
	}
	own := change.Result{PhysicalOffset: h.PhysicalOffset, QueueOffset: h.Number, Size: int(h.Size), StoreTimestamp: h.StoreTimestamp}
	stored := m.Properties
	if m.Properties, err = r.copyProperties(stored, h, what); err != nil {
		return nil, own, err
	}
	if r.store.Encoder().CheckDeliverable(m, 0) != nil { // no room for the count in the properties: count in memory
		m.Properties = stored
		return m, own, nil
	}
	if what == halfDefer {
		run.Deferred++
	}
	if what == halfCheck && h.Unsent { // a copy for every unsent question would fill the log
		return m, own, nil
	}
	res, err := e.append(ctx, m, change.Started)
	if what == halfUnsent && err == nil {
		e.set.recount(res.QueueOffset, h.Checks, true)
	}
	return m, res, err
}

// copyProperties returns the properties of a copy. Without a UNIQ_KEY, the original's queue offset links the copies.
func (r *rounds) copyProperties(p message.Properties, h *halves.Half, what verdict) (message.Properties, error) {
	var more []string
	switch what {
	case halfCheck:
		more = append(more, message.PropertyTransactionCheckTimes, strconv.Itoa(h.Checks+1))
	case halfUnsent:
		more = append(more, message.PropertyTransactionCheckTimes, strconv.Itoa(h.Checks))
	}
	if _, ok := p.Get(message.PropertyUniqueKey); what != halfCheck || !ok {
		more = append(more, message.PropertyPreparedQueueOffset, strconv.FormatInt(h.Original(), 10))
	}
	return r.store.Encoder().WithProperties(p, more...)
}

// giveUp moves a half message to [names.GiveUpTopic] and ends its transaction.
func (r *rounds) giveUp(ctx context.Context, run *transaction.CheckRun, h *halves.Half, m *message.Message) error {
	moved := *m
	moved.Topic, moved.QueueID = names.GiveUpTopic, 0
	queue, err := r.store.Encoder().Queue(moved.Topic, moved.QueueID)
	if err != nil {
		return service.QueueError(err)
	}
	res, err := r.engine.appendOutcome(ctx, &moved, queue, h)
	if res.Size == 0 {
		return err
	}
	run.GaveUp++
	r.Logger.Error("transaction given up", "topic", names.GiveUpTopic, "number", h.Number, "offset", h.PhysicalOffset, "checks", h.Checks)
	return err
}
