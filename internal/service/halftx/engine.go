// Package halftx keeps transactions as RocketMQ 4.3 and later do.
//
// A half message waits in the half topic until an op message names its queue offset. Each check stores the half message
// again, so a transaction may have several copies. The newest counts.
package halftx

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/halves"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Engine is the [transaction.Engine] of the half topic.
//
// Lock order: a stripe, then reading, then halfSet.mu. A put takes only halfSet.mu, after the append.
type Engine struct {
	service.NeedsNothing
	// Timed returns what to store for a committed message with timer properties. It may be nil.
	Timed func(message.Message) (message.Message, error)

	store      service.Store
	logger     *slog.Logger
	opts       Options
	rounds     *rounds
	set        *halfSet
	strays     *service.Strays
	lateReview service.LateReview
	// provisional is set until the late review of a postponed replay. The queue of the op topic may be ahead of that of the half
	// topic meanwhile, so the set may hold transactions that have ended.
	provisional atomic.Bool
	takeover    takeover
	// readsStrays makes the set take in the half messages whose units are damaged. Such an engine only counts.
	readsStrays bool
	// opProperties are the properties of every op message.
	opProperties message.Properties
	// reading is held while the two topics are read into the set.
	reading sync.Mutex
	// stripes lock transactions by key, from the test whether one is open until its end or copy is recorded.
	// Two ends, or an end and a check, must not both find it open.
	stripes [64]service.Turn
	// ending holds, for each stripe that is storing an outcome, a physical offset before that, plus one.
	ending [64]atomic.Int64
	// endingGivenUp is held from the last test whether transactions are still given up until their ends are stored.
	endingGivenUp service.Turn
	restores      atomic.Int64 // counts the calls of Restore
	// pending is the progress that is stored once the log is durable up to pendingEnd; guarded by reading.
	pending    halves.Progress
	pendingEnd int64

	lostMessages atomic.Bool  // Options.LostMessages, until the progress has gone back for it
	wentBackFrom atomic.Int64 // the progress in the half topic before it went back; 0 after the next review
}

// Options configure an [Engine].
type Options struct {
	Checks transaction.CheckOptions
	// ReadOnly leaves the progress as it is.
	ReadOnly bool
	// Hold keeps the engine from storing op messages by itself, as a replica needs.
	Hold bool
	// ReplayPostponed says that a full disk keeps records of the log from their queues. The store then calls [Engine.LowerProgress]
	// before its first put.
	ReplayPostponed bool
	// LostMessages says that recovery has found messages of the half topic or the op topic missing.
	LostMessages bool
}

// New creates the engine after recovery.
func New(store service.Store, o Options) *Engine {
	e := &Engine{store: store, logger: o.Checks.Logger, opts: o, strays: service.NewStrays(store), set: newHalfSet(halves.Progress{})}
	e.makeStripes()
	e.lostMessages.Store(o.LostMessages)
	e.takeover = takeover{moving: service.NewTurn(), reading: service.NewTurn()}
	e.endingGivenUp = service.NewTurn()
	e.rounds = newRounds(e, o.Checks)
	e.opProperties, _ = store.Encoder().WithProperties("", message.PropertyTags, halves.OpTag, message.PropertyWait, "true") // constants are valid
	if o.ReplayPostponed {
		e.provisional.Store(true)
		e.lateReview.Begin(store, progress.All)
	}
	e.reload()
	return e
}

func (e *Engine) makeStripes() {
	for i := range e.stripes {
		e.stripes[i] = service.NewTurn()
	}
}

func (e *Engine) stripeOf(key string) uint32 {
	return uint32(message.HashString(key)) % uint32(len(e.stripes))
}

func (e *Engine) stripe(key string) service.Turn { return e.stripes[e.stripeOf(key)] }

// Prepare stores a half message, with its real topic and queue as properties.
func (e *Engine) Prepare(ctx context.Context, m message.Message, p change.Promise) (change.Result, error) {
	h := m
	h.Properties = m.Properties.Delete(message.PropertyDelay).Delete(message.PropertyPreparedQueueOffset)
	more := []string{message.PropertyRealTopic, m.Topic, message.PropertyRealQueueID, strconv.Itoa(int(m.QueueID))}
	if unique, ok := m.Properties.Get(message.PropertyUniqueKey); ok && e.store.Encoder().Dialect.NamesTransaction {
		more = append(more, message.PropertyTransactionID, unique)
	}
	var err error
	if h.Properties, err = e.store.Encoder().WithProperties(h.Properties, more...); err != nil {
		return change.Result{}, err
	}
	if err := e.store.Encoder().CheckDeliverable(&h, checkGrowth); err != nil {
		return change.Result{}, err
	}
	h.Topic, h.QueueID, h.SysFlag = names.HalfTopic, 0, m.SysFlag.WithTransaction(0)
	return e.append(ctx, &h, p)
}

// append stores a half message and records it as open. The message may be stored even if there is an error.
func (e *Engine) append(ctx context.Context, m *message.Message, p change.Promise) (change.Result, error) {
	queue, err := e.store.Encoder().Queue(names.HalfTopic, 0)
	if err != nil {
		return change.Result{}, err
	}
	res, err := e.store.Encoder().Append(ctx, e.store, m, queue, p)
	if res.Size > 0 {
		e.set.put(newHalf(res, m))
	}
	return res, err
}

// End appends a committed message to its real topic, and then appends the op message. A request that names an older
// copy ends the newest copy.
func (e *Engine) End(ctx context.Context, t transaction.End) (change.Result, error) {
	t, err := e.followCopy(t)
	if err != nil {
		return change.Result{}, err
	}
	r, v, err := e.halfMessage(t)
	if err != nil {
		return change.Result{}, err
	}
	defer v.Release()
	if !halves.Is(&r) {
		if t, err = e.followForeign(ctx, t, &r); err != nil {
			return change.Result{}, err
		}
		return e.End(ctx, t)
	}
	named := halves.Of(&r)
	if t.Unasked && e.late(&r, &named) {
		return change.Result{}, transaction.ErrTooLate
	}
	stripe := e.stripe(named.Key)
	stripe.Lock()
	defer stripe.Unlock()
	h, err := e.find(ctx, named)
	if err != nil {
		return change.Result{}, err
	}
	ctx = context.WithoutCancel(ctx) // a partly written end is worse than a late end
	replaced := e.set.replacedBy(h.Number)
	res, committed := e.set.committed(h.Number)
	switch {
	case committed: // its op message could not be written last time
		err = e.op(ctx, h.Number, h.PhysicalOffset)
	case t.Commit:
		res, err = e.commit(ctx, borrowed(&r), t.PreparedOffset, &h)
	default:
		res, err = change.Result{PhysicalOffset: -1, QueueOffset: -1}, e.op(ctx, h.Number, h.PhysicalOffset)
	}
	if err != nil {
		return res, err
	}
	if committed && !t.Commit {
		return change.Result{}, transaction.ErrAlreadyEnded
	}
	e.endReplaced(ctx, replaced, h.PhysicalOffset)
	return res, nil
}

// endReplaced stores op messages for the older copies of a transaction that has ended. RocketMQ would ask about each one that
// the saved progress has not passed, and deliver the message again.
func (e *Engine) endReplaced(ctx context.Context, numbers []int64, physical int64) {
	for _, number := range numbers {
		if err := e.op(ctx, number, physical); err != nil {
			e.logger.Warn("op message for an older copy of a half message not written", "offset", number, "err", err)
			return
		}
	}
}

// followCopy redirects a request whose half message retention has deleted to the copy that carries the transaction on.
func (e *Engine) followCopy(t transaction.End) (transaction.End, error) {
	if start, _ := e.store.Reader().Bounds(); t.PreparedOffset >= start || t.PreparedOffset < 0 {
		return t, nil
	}
	err := e.refresh()
	if h, ok := e.set.copyOf(t.Number); ok {
		t.PreparedOffset, t.Number = h.PhysicalOffset, h.Number
	}
	return t, err
}

// late reports whether the immunity time of a half message has passed. As in 5.3, an invalid time means MinAge.
func (e *Engine) late(r *commitlog.Record, h *halves.Half) bool {
	if !e.store.Encoder().Dialect.RefusesLateEnds || len(message.Lookup(r.Properties, message.PropertyCheckImmunityTime)) == 0 {
		return false
	}
	immunity := h.Immunity
	if immunity < 0 {
		immunity = e.rounds.MinAge.Milliseconds()
	}
	return h.Age(e.store.Now()) > immunity
}

// find returns the open copy of a half message's transaction. The caller holds its stripe.
func (e *Engine) find(ctx context.Context, named halves.Half) (halves.Half, error) {
	if err := e.refreshReviewed(ctx); err != nil {
		return halves.Half{}, err
	}
	if h, ok := e.findKnown(named); ok {
		return h, nil
	}
	if err := e.store.WaitDispatched(ctx, named.PhysicalOffset+1); err != nil {
		return halves.Half{}, err
	}
	if err := e.refreshReviewed(ctx); err != nil {
		return halves.Half{}, err
	}
	if h, ok := e.findKnown(named); ok {
		return h, nil
	}
	return halves.Half{}, transaction.ErrAlreadyEnded
}

// findKnown is find among the half messages that the set has read. Only a real half message leads to a later copy.
func (e *Engine) findKnown(named halves.Half) (halves.Half, bool) {
	h, ok := e.set.find(named)
	if !ok {
		return h, false
	}
	return h, h.PhysicalOffset == named.PhysicalOffset || e.isQueued(names.HalfTopic, named)
}

// isQueued reports whether a topic has a half message. An offset in a request may point to a look-alike within a body.
func (e *Engine) isQueued(topic string, h halves.Half) bool {
	q := e.store.Reader().Queue(topic, 0)
	if q == nil {
		return false
	}
	u, err := e.store.Reader().Unit(q, h.Number)
	return err == nil && u.PhysicalOffset == h.PhysicalOffset
}

// halfMessage reads the half message that an end names and compares it with the request.
func (e *Engine) halfMessage(t transaction.End) (commitlog.Record, mappedfile.View, error) {
	r, v, err := e.store.Reader().ReadExpected(t.PreparedOffset, func(r commitlog.Record) bool {
		return names.OfHalves(string(r.Topic)) && r.QueueID == 0 && r.QueueOffset == t.Number &&
			string(message.Lookup(r.Properties, message.PropertyProducerGroup)) == t.ProducerGroup
	})
	switch {
	case errors.Is(err, mappedfile.ErrOutOfRange), errors.Is(err, mappedfile.ErrCorrupt):
		return r, v, errors.Join(transaction.ErrNoPrepared, err)
	case err != nil:
		return r, v, err
	case !names.OfHalves(string(r.Topic)) || r.QueueID != 0:
		err = transaction.ErrNoPrepared
	case string(message.Lookup(r.Properties, message.PropertyProducerGroup)) != t.ProducerGroup:
		err = transaction.ErrWrongGroup
	case r.QueueOffset != t.Number:
		err = transaction.ErrWrongNumber
	}
	if err != nil {
		v.Release()
	}
	return r, v, err
}

// commit appends a half message to its real queue, or to the timer.
func (e *Engine) commit(ctx context.Context, m message.Message, preparedOffset int64, h *halves.Half) (change.Result, error) {
	m, queue, err := e.committed(m, preparedOffset)
	if err != nil {
		return change.Result{}, err
	}
	return e.appendOutcome(ctx, &m, queue, h)
}

// committed returns the commit of a half message, with its properties unchanged, and the queue for it.
func (e *Engine) committed(m message.Message, preparedOffset int64) (_ message.Message, _ *consumequeue.Queue, err error) {
	topic, id, ok := derive.RealQueue(m.Properties)
	if !ok {
		return m, nil, &commitlog.LimitError{What: "half message", Text: "invalid REAL_TOPIC or REAL_QID"}
	}
	m.Topic, m.QueueID = topic, e.store.Encoder().ArrivalQueue(topic, id)
	if err := e.store.Encoder().Compacted.Check(&m, 0); err != nil {
		return m, nil, err
	}
	m.SysFlag, m.PreparedTransactionOffset = m.SysFlag.WithTransaction(message.FlagCommit), preparedOffset
	if e.Timed != nil && strings.Contains(string(m.Properties), "TIMER_DE") {
		if m, err = e.Timed(m); err != nil {
			return m, nil, err
		}
	}
	queue, err := e.store.Encoder().Queue(m.Topic, m.QueueID)
	return m, queue, err
}

// appendOutcome stores the message that ends a transaction and its op message as one change, so that no new leader
// ends the transaction again. If the result has a Size despite an error, only the op message is missing.
func (e *Engine) appendOutcome(ctx context.Context, m *message.Message, q *consumequeue.Queue, h *halves.Half) (change.Result, error) {
	c := e.store.Encoder().NewChange()
	defer c.Release()
	if err := c.Add(m, q); err != nil {
		return change.Result{}, err
	}
	ending := &e.ending[e.stripeOf(h.Key)]
	ending.Store(e.store.Reader().Dispatched() + 1)
	defer ending.Store(0)
	err := e.applyWithOp(ctx, c, h.Number, h.PhysicalOffset)
	if err != nil && c.Result(0).Size > 0 {
		e.set.commit(h.Number, c.Result(0))
	}
	return c.Result(0), err
}

// op stores the op message that ends a half message.
func (e *Engine) op(ctx context.Context, number, physical int64) error {
	c := e.store.Encoder().NewChange()
	defer c.Release()
	return e.applyWithOp(ctx, c, number, physical)
}

// applyWithOp ends a change with an op message and applies it. The body is a single queue offset, which every line can read.
func (e *Engine) applyWithOp(ctx context.Context, c *change.Change, number, physical int64) error {
	queue, err := e.store.Encoder().Queue(names.OpTopic, 0)
	if err != nil {
		return err
	}
	var digits [20]byte
	op := message.Message{Topic: names.OpTopic, Body: strconv.AppendInt(digits[:0], number, 10), Properties: e.opProperties}
	if err := c.Add(&op, queue); err != nil {
		return err
	}
	c.Reserve = service.ReserveUse(e.store, physical)
	err = e.store.Apply(ctx, c)
	if res := c.Result(len(c.Runs) - 1); res.Size > 0 {
		e.set.op(res, number)
	}
	return err
}

// borrowed returns the message of a record without copying the body.
func borrowed(r *commitlog.Record) message.Message {
	return message.Message{
		Topic: string(r.Topic), QueueID: r.QueueID, Flag: r.Flag, SysFlag: r.SysFlag, BornTimestamp: r.BornTimestamp, BornHost: r.BornHost,
		StoreHost: r.StoreHost, ReconsumeTimes: r.ReconsumeTimes, Body: r.Body, Properties: message.Properties(r.Properties),
	}
}

// Open reads the two topics to their ends. The result yields the open transactions, oldest first.
func (e *Engine) Open() iter.Seq2[transaction.Open, error] {
	foreign, err := e.listForeign(context.Background(), (*halves.Foreign).Open) // first, because they move to the set
	if err == nil {
		err = e.refreshReviewed(context.Background())
	}
	return func(yield func(transaction.Open, error) bool) {
		if err != nil {
			yield(transaction.Open{}, err)
			return
		}
		listed := map[string]bool{}
		for _, h := range foreign {
			listed[h.Key] = h.Key[0] != 0
			if !yield(asOpen(&h.Half), nil) {
				return
			}
		}
		held, _ := e.store.Reader().Held()
		for h := range e.set.all() {
			mayYetBeLost := h.Checks == 0 && h.PhysicalOffset >= held
			if !listed[h.Key] && !mayYetBeLost && !yield(asOpen(&h), nil) {
				return
			}
		}
	}
}

func asOpen(h *halves.Half) transaction.Open {
	return transaction.Open{
		Number: h.Number, PhysicalOffset: h.PhysicalOffset, Size: h.Size, StoreTimestamp: h.StoreTimestamp, GroupHash: h.GroupHash, Checks: h.Checks,
	}
}
