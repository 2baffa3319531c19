package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"strconv"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/change"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

const (
	// HalfTopicName is the topic in which half messages wait for their commit or rollback.
	HalfTopicName = systopic.Half
	// OpTopicName is the topic whose messages mark half messages as ended.
	OpTopicName = systopic.Op
	// GiveUpTopicName is the topic for half messages that reached [Checks].Max or MaxAge.
	GiveUpTopicName = systopic.GiveUp
	// TransactionGroup is the consumer group under which the store saves its progress in the half and op topics.
	TransactionGroup = systopic.TransactionGroup
)

// halfEngine keeps transactions as 4.3 and later do. A half message waits in the half topic until an op message names
// its queue offset. Each check stores the half message again, so a transaction may have several copies. The newest counts.
//
// Lock order: a stripe, then reading, then halfSet.mu. A put takes only halfSet.mu, after the append.
type halfEngine struct {
	store *Store
	set   *halfSet
	// opProperties are the properties of every op message.
	opProperties message.Properties
	// reading is held while the two topics are read into the set.
	reading sync.Mutex
	// stripes lock transactions by key, from the test whether one is open until its end or copy is recorded.
	// Two ends, or an end and a check, must not both find it open.
	stripes [64]sync.Mutex
	// pending is the progress that is stored once the log is durable up to pendingEnd; guarded by reading.
	pending    halfProgress
	pendingEnd int64
}

// newHalfEngine creates the engine after recovery.
func newHalfEngine(s *Store) *halfEngine {
	e := &halfEngine{store: s, set: newHalfSet(0, 0)}
	e.opProperties, _ = s.encoder.WithProperties("", message.PropertyTags, opTag, message.PropertyWait, "true") // constants are valid
	e.reload()
	return e
}

// reload starts again at the stored progress. It resets progress past the end of a topic, which a power cut can
// leave and which would hide new messages.
func (e *halfEngine) reload() {
	e.reading.Lock()
	defer e.reading.Unlock()
	s := e.store
	at := func(topic string) int64 {
		first, end := bounds(s.queues.Lookup(topic, 0))
		stored, _ := s.progress.Offset(topic, TransactionGroup, 0)
		if stored > end && !s.opts.ReadOnly {
			s.opts.Logger.Warn("transaction progress was past the end of its topic", "topic", topic, "offset", stored, "end", end)
			s.progress.NoteOffset(topic, TransactionGroup, 0, end)
			s.progress.MarkUnsaved()
		}
		return max(first, min(stored, end))
	}
	e.pendingEnd = 0
	e.set.restart(at(HalfTopicName), at(OpTopicName))
}

func (e *halfEngine) stripe(key string) *sync.Mutex {
	return &e.stripes[uint32(message.HashString(key))%uint32(len(e.stripes))]
}

func (e *halfEngine) put(ctx context.Context, m message.Message) (PutResult, error) {
	h := m
	h.Properties = m.Properties.Delete(message.PropertyDelay)
	more := []string{message.PropertyRealTopic, m.Topic, message.PropertyRealQueueID, strconv.Itoa(int(m.QueueID))}
	if unique, ok := m.Properties.Get(message.PropertyUniqueKey); ok && e.store.dialect.NamesTransaction {
		more = append(more, message.PropertyTransactionID, unique)
	}
	var err error
	if h.Properties, err = e.store.encoder.WithProperties(h.Properties, more...); err != nil {
		return PutResult{}, err
	}
	if err := e.store.encoder.CheckDeliverable(&h, checkGrowth); err != nil {
		return PutResult{}, err
	}
	h.Topic, h.QueueID, h.SysFlag = HalfTopicName, 0, m.SysFlag.WithTransaction(0)
	return e.append(ctx, &h, waits(&m))
}

// append stores a half message and records it as open. The message may be stored even if there is an error.
func (e *halfEngine) append(ctx context.Context, m *message.Message, wait bool) (PutResult, error) {
	queue, err := e.store.encoder.Queue(HalfTopicName, 0)
	if err != nil {
		return PutResult{}, err
	}
	res, err := e.store.append(ctx, m, queue, wait)
	if res.Size > 0 {
		e.set.put(newHalf(res, m))
	}
	return res, err
}

// end appends a committed message to its real topic, and then appends the op message. A request that names an older
// copy ends the newest copy.
func (e *halfEngine) end(ctx context.Context, t TransactionEnd) (PutResult, error) {
	t, err := e.followCopy(t)
	if err != nil {
		return PutResult{}, err
	}
	r, v, err := e.halfMessage(t)
	if err != nil {
		return PutResult{}, err
	}
	defer v.Release()
	named := halfOf(&r)
	if t.Unasked && e.late(&r, &named) {
		return PutResult{}, ErrTooLate
	}
	stripe := e.stripe(named.key)
	stripe.Lock()
	defer stripe.Unlock()
	h, err := e.find(ctx, named)
	if err != nil {
		return PutResult{}, err
	}
	ctx = context.WithoutCancel(ctx) // a partly written end is worse than a late end
	res, committed := e.set.committed(h.Number)
	switch {
	case committed: // its op message could not be written last time
		err = e.op(ctx, h.Number)
	case t.Commit:
		res, err = e.commit(ctx, borrowed(&r), t.PreparedOffset, h.Number)
	default:
		res, err = PutResult{PhysicalOffset: -1, QueueOffset: -1}, e.op(ctx, h.Number)
	}
	if err != nil {
		return res, err
	}
	if committed && !t.Commit {
		return PutResult{}, ErrAlreadyEnded
	}
	if h.Number != t.Number && t.Number >= e.set.progress().half {
		// The transaction has ended, but a real broker would still ask about the older copy.
		if err := e.op(ctx, t.Number); err != nil {
			e.store.opts.Logger.Warn("op message for an older copy of a half message not written", "offset", t.Number, "err", err)
		}
	}
	return res, nil
}

// followCopy redirects a request whose half message retention has deleted to the copy that carries the transaction on.
func (e *halfEngine) followCopy(t TransactionEnd) (TransactionEnd, error) {
	if start, _ := e.store.log.Bounds(); t.PreparedOffset >= start || t.PreparedOffset < 0 {
		return t, nil
	}
	err := e.refresh()
	if h, ok := e.set.copyOf(t.Number); ok {
		t.PreparedOffset, t.Number = h.PhysicalOffset, h.Number
	}
	return t, err
}

// late reports whether the immunity time of a half message has passed. As in 5.3, an invalid time means MinAge.
func (e *halfEngine) late(r *commitlog.Record, h *half) bool {
	if !e.store.dialect.RefusesLateEnds || len(message.Lookup(r.Properties, message.PropertyCheckImmunityTime)) == 0 {
		return false
	}
	immunity := h.immunity
	if immunity < 0 {
		immunity = cmp.Or(e.store.opts.Checks.MinAge, defaultHalfAge).Milliseconds()
	}
	return h.age(e.store.now()) > immunity
}

// find returns the open copy of a half message's transaction. The caller holds its stripe.
func (e *halfEngine) find(ctx context.Context, named half) (half, error) {
	if err := e.refresh(); err != nil {
		return half{}, err
	}
	if h, ok := e.set.find(named); ok {
		return h, nil
	}
	if err := e.store.dispatch.wait(ctx, named.PhysicalOffset+1); err != nil {
		return half{}, err
	}
	if err := e.refresh(); err != nil {
		return half{}, err
	}
	if h, ok := e.set.find(named); ok {
		return h, nil
	}
	return half{}, ErrAlreadyEnded
}

// halfMessage reads the half message that an end names and compares it with the request.
func (e *halfEngine) halfMessage(t TransactionEnd) (commitlog.Record, mappedfile.View, error) {
	r, v, err := e.store.readExpected(t.PreparedOffset, func(r commitlog.Record) bool {
		return string(r.Topic) == HalfTopicName && r.QueueID == 0 && r.QueueOffset == t.Number &&
			string(message.Lookup(r.Properties, message.PropertyProducerGroup)) == t.ProducerGroup
	})
	switch {
	case errors.Is(err, mappedfile.ErrOutOfRange), errors.Is(err, mappedfile.ErrCorrupt):
		return r, v, errors.Join(ErrNoPrepared, err)
	case err != nil:
		return r, v, err
	case string(r.Topic) != HalfTopicName || r.QueueID != 0:
		err = ErrNoPrepared
	case string(message.Lookup(r.Properties, message.PropertyProducerGroup)) != t.ProducerGroup:
		err = ErrWrongGroup
	case r.QueueOffset != t.Number:
		err = ErrWrongNumber
	}
	if err != nil {
		v.Release()
	}
	return r, v, err
}

// commit appends a half message to its real queue, with its properties unchanged.
func (e *halfEngine) commit(ctx context.Context, m message.Message, preparedOffset, number int64) (res PutResult, err error) {
	topic, id, ok := realQueue(m.Properties)
	if !ok {
		return res, &commitlog.LimitError{What: "half message", Text: "invalid REAL_TOPIC or REAL_QID"}
	}
	if err := e.store.checkTopic(topic); err != nil {
		return res, err
	}
	m.Topic, m.QueueID = topic, id
	m.SysFlag, m.PreparedTransactionOffset = m.SysFlag.WithTransaction(message.FlagCommit), preparedOffset
	queue, err := e.store.encoder.Queue(topic, id)
	if err != nil {
		return res, err
	}
	if res, err = e.appendOutcome(ctx, &m, queue, number); err != nil && res.Size > 0 {
		e.set.commit(number, res)
	}
	return res, err
}

// appendOutcome stores the message that ends a transaction and its op message as one change, so that no new leader
// ends the transaction again. If the result has a Size despite an error, only the op message is missing.
func (e *halfEngine) appendOutcome(ctx context.Context, m *message.Message, q *consumequeue.Queue, number int64) (PutResult, error) {
	c := e.store.encoder.NewChange()
	defer c.Release()
	if err := c.Add(m, q); err != nil {
		return PutResult{}, err
	}
	err := e.applyWithOp(ctx, c, number)
	return PutResult(c.Result(0)), err
}

// op stores the op message that ends a half message.
func (e *halfEngine) op(ctx context.Context, number int64) error {
	c := e.store.encoder.NewChange()
	defer c.Release()
	return e.applyWithOp(ctx, c, number)
}

// applyWithOp ends a change with an op message and applies it. The body is a single queue offset, which every line can read.
func (e *halfEngine) applyWithOp(ctx context.Context, c *change.Change, number int64) error {
	queue, err := e.store.encoder.Queue(OpTopicName, 0)
	if err != nil {
		return err
	}
	var digits [20]byte
	op := message.Message{Topic: OpTopicName, Body: strconv.AppendInt(digits[:0], number, 10), Properties: e.opProperties}
	if err := c.Add(&op, queue); err != nil {
		return err
	}
	err = e.store.apply(ctx, c)
	if res := c.Result(len(c.Runs) - 1); res.Size > 0 {
		e.set.op(PutResult(res), number)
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

// realQueue returns the destination of a half message or a delayed message.
func realQueue(p message.Properties) (topic string, id int32, ok bool) {
	topic, _ = p.Get(message.PropertyRealTopic)
	text, _ := p.Get(message.PropertyRealQueueID)
	n, err := strconv.ParseInt(text, 10, 32)
	return topic, int32(n), err == nil && n >= 0 && message.ValidTopic(topic)
}

func (e *halfEngine) open(ctx context.Context) iter.Seq2[OpenTransaction, error] {
	return func(yield func(OpenTransaction, error) bool) {
		err := e.store.waitReadable(ctx)
		if err == nil {
			err = e.refresh()
		}
		if err != nil {
			yield(OpenTransaction{}, err)
			return
		}
		for h := range e.set.all() {
			if !yield(h.OpenTransaction, nil) {
				return
			}
		}
	}
}

// refresh reads the messages of both topics that the set does not know yet.
func (e *halfEngine) refresh() error {
	e.reading.Lock()
	defer e.reading.Unlock()
	return e.read()
}

// read is refresh for a caller that holds reading. It gets the end of the op topic first, so that it sees every half
// message that an op message names.
func (e *halfEngine) read() error {
	ops, halves := e.store.queues.Lookup(OpTopicName, 0), e.store.queues.Lookup(HalfTopicName, 0)
	_, endOps := bounds(ops)
	firstHalf, endHalves := bounds(halves)
	for at, ok := e.set.nextHalf(endHalves); ok; at, ok = e.set.nextHalf(endHalves) {
		u, err := halves.Get(at)
		var h *half
		if err == nil && !u.IsFiller() {
			err = e.withUnit(halves, at, u, func(r *commitlog.Record) {
				read := halfOf(r)
				read.Number = at
				h = &read
			})
		}
		if err := e.skipUnreadable(HalfTopicName, at, err); err != nil {
			return err
		}
		e.set.read(at, h, err != nil)
	}
	e.set.forgetUnreadable(firstHalf)
	for at, ok := e.set.nextOp(endOps); ok; at, ok = e.set.nextOp(endOps) {
		u, err := ops.Get(at)
		var numbers []int64
		if err == nil && !u.IsFiller() {
			err = e.withUnit(ops, at, u, func(r *commitlog.Record) { numbers = opNumbers(r) })
		}
		if err := e.skipUnreadable(OpTopicName, at, err); err != nil {
			return err
		}
		e.set.readOp(at, numbers, u.PhysicalOffset)
	}
	e.set.setLoaded()
	return nil
}

// skipUnreadable drops the error for a deleted or damaged message, so that the message blocks no others. It logs damage.
func (e *halfEngine) skipUnreadable(topic string, offset int64, err error) error {
	if err == nil || errors.Is(err, mappedfile.ErrOutOfRange) {
		return nil
	}
	if errors.Is(err, mappedfile.ErrCorrupt) {
		e.store.opts.Logger.Error("damaged transaction message skipped", "topic", topic, "offset", offset, "err", err)
		return nil
	}
	return err
}

// withUnit calls f with the record that a unit points to.
func (e *halfEngine) withUnit(q *consumequeue.Queue, at int64, u consumequeue.Unit, f func(*commitlog.Record)) error {
	r, v, err := e.store.recordOf(q, at, &u)
	if err != nil {
		return err
	}
	defer v.Release()
	f(&r)
	return nil
}

// advance records how far both topics are finished, but only once the log is durable that far. Otherwise a power cut
// could lose the end of a transaction that the progress already hides.
func (e *halfEngine) advance() error {
	e.reading.Lock()
	defer e.reading.Unlock()
	if !e.set.isLoaded() || !e.store.path.leads() {
		return nil
	}
	if err := e.read(); err != nil {
		return err
	}
	for range 2 { // first the pending progress, then the current progress
		if e.pendingEnd > 0 && e.store.log.Flushed() >= e.pendingEnd {
			e.store.progress.NoteOffset(HalfTopicName, TransactionGroup, 0, e.pending.half)
			e.store.progress.NoteOffset(OpTopicName, TransactionGroup, 0, e.pending.op)
			e.pendingEnd = 0
		}
		if e.pendingEnd > 0 {
			return nil
		}
		e.pending = e.set.progress()
		_, e.pendingEnd = e.store.log.Bounds()
	}
	return nil
}
