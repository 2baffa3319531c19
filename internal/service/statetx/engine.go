// Package statetx keeps transactions as RocketMQ 3.1 does.
//
// A prepared record enters no queue. A second record commits it or rolls it back. Dispatch derives the state table and
// the redo log from both, so the engine only reads the table, and has no progress to save.
package statetx

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/cut"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// Engine is the [transaction.Engine] of the state table.
type Engine struct {
	service.Passive
	store   service.Store
	states  *txstate.Table
	numbers commitlog.Sequence
	rounds  *rounds
	ending  sync.RWMutex // held for reading during End
	claims  claims
	// lastFile is the highest table file for which a number was assigned, or -1. began signals that it has grown.
	lastFile atomic.Int64
	began    chan struct{}
}

// New creates the engine after recovery. numbers assigns the numbers of prepared messages.
func New(store service.Store, checks transaction.CheckOptions, states *txstate.Table, numbers commitlog.Sequence) *Engine {
	e := &Engine{store: store, states: states, numbers: numbers, began: make(chan struct{}, 1)}
	e.claims.released.L = &e.claims.mu
	e.claims.reset()
	e.lastFile.Store(-1)
	e.rounds = newRounds(e, checks)
	return e
}

// Prepare appends a prepared message. Its queue offset is its number, it enters no queue, and DELAY is ignored.
func (e *Engine) Prepare(ctx context.Context, m message.Message, p change.Promise) (change.Result, error) {
	m.SysFlag = m.SysFlag.WithTransaction(message.FlagPrepared)
	res, err := e.store.Encoder().Append(ctx, e.store, &m, e.numbers, p)
	if file := res.QueueOffset / e.perFile(); res.Size > 0 && file > e.lastFile.Load() {
		e.lastFile.Store(file)
		wait.Signal(e.began)
	}
	return res, err
}

// End appends the commit or rollback record. Dispatch then updates the state table and the redo log.
func (e *Engine) End(ctx context.Context, t transaction.End) (change.Result, error) {
	e.ending.RLock()
	defer e.ending.RUnlock()
	r, v, err := e.store.Reader().ReadExpected(t.PreparedOffset, func(r commitlog.Record) bool { return e.checkRequest(&r, t) == nil })
	switch {
	case errors.Is(err, mappedfile.ErrOutOfRange), errors.Is(err, mappedfile.ErrCorrupt):
		return change.Result{}, errors.Join(transaction.ErrNoPrepared, err)
	case err != nil:
		return change.Result{}, err
	}
	defer v.Release()
	if err := e.checkRequest(&r, t); err != nil {
		return change.Result{}, err
	}
	if !e.claims.acquire(t.PreparedOffset, e.store.Reader().Dispatched()) {
		return change.Result{}, transaction.ErrAlreadyEnded
	}
	res, err := change.Result{}, e.stillOpen(t.PreparedOffset, r.QueueOffset)
	if err == nil {
		res, err = e.appendEnd(ctx, t, &r)
	}
	end := int64(0)
	if res.Size > 0 {
		end = res.PhysicalOffset + int64(res.Size)
	}
	e.claims.releaseAt(t.PreparedOffset, end)
	return res, err
}

// checkRequest returns an error if the request does not match the prepared record.
func (e *Engine) checkRequest(r *commitlog.Record, t transaction.End) error {
	switch {
	case r.SysFlag.Transaction() != message.FlagPrepared:
		return transaction.ErrNoPrepared
	case string(message.Lookup(r.Properties, message.PropertyProducerGroup)) != t.ProducerGroup:
		return transaction.ErrWrongGroup
	case r.QueueOffset != t.Number:
		// After a conflict of numbers, a check carries the table's number instead of the message's.
		if rec, err := e.states.Get(t.Number); err != nil || rec.CommitOffset != t.PreparedOffset {
			return transaction.ErrWrongNumber
		}
	}
	return nil
}

// stillOpen returns ErrAlreadyEnded unless the transaction is open. The caller holds its claim, so a transaction that
// is not dispatched yet cannot have ended.
func (e *Engine) stillOpen(offset, number int64) error {
	if e.store.Reader().Dispatched() <= offset {
		return nil
	}
	rec, err := e.states.Get(number)
	if err == nil && rec.CommitOffset == offset {
		if rec.State == txstate.Prepared {
			return nil
		}
		return transaction.ErrAlreadyEnded
	}
	if _, err = e.states.FindByOffset(offset); errors.Is(err, txstate.ErrNotFound) {
		return transaction.ErrAlreadyEnded
	}
	return err
}

// appendEnd appends a copy of the prepared record as the commit or rollback record; going through a message would
// allocate. A commit gets a queue offset, and a rollback keeps the transaction's number in that field.
func (e *Engine) appendEnd(ctx context.Context, t transaction.End, r *commitlog.Record) (change.Result, error) {
	end := r.Outcome(t.Commit)
	var seq commitlog.Sequence
	if t.Commit {
		end.QueueID = e.store.Encoder().ArrivalQueue(unsafe.String(unsafe.SliceData(r.Topic), len(r.Topic)), r.QueueID)
		queue, err := e.queueOf(&end)
		if err != nil {
			return change.Result{}, err
		}
		seq = queue
	}
	c := e.store.Encoder().NewChange()
	defer c.Release()
	if err := c.AddCopy(&end, seq); err != nil {
		return change.Result{}, err
	}
	c.Reserve = service.ReserveUse(e.store, t.PreparedOffset)
	err := e.store.Apply(ctx, c)
	return c.Result(0), err
}

// queueOf returns the queue for the commit of a prepared record. It allocates only for a new or a compacted queue.
func (e *Engine) queueOf(r *commitlog.Record) (q *consumequeue.Queue, err error) {
	enc := e.store.Encoder()
	if q = enc.Queues.LookupBytes(r.Topic, r.QueueID); q == nil {
		q, err = enc.Queue(string(r.Topic), r.QueueID)
	}
	if err == nil && enc.Compacted.Has(q.Topic()) {
		err = enc.Compacted.Check(r.Message(), 0)
	}
	return q, err
}

// Open yields the open transactions, oldest first.
func (e *Engine) Open() iter.Seq2[transaction.Open, error] {
	return func(yield func(transaction.Open, error) bool) {
		first, _ := e.states.Bounds()
		for rec, err := range e.states.All(first) {
			t := transaction.Open{
				Number: rec.Number, PhysicalOffset: rec.CommitOffset, Size: rec.Size, StoreTimestamp: rec.Seconds() * 1000, GroupHash: rec.GroupHash,
			}
			if _, gone := e.store.Reader().Peek(rec.CommitOffset); err == nil && errors.Is(gone, mappedfile.ErrOutOfRange) {
				continue // deleted with its message, as after a rebuild of the table
			}
			if !yield(t, err) {
				return
			}
		}
	}
}

// Undo forgets the recent ends, because the cut may open their transactions again.
func (e *Engine) Undo(*cut.Plan) error {
	e.claims.reset()
	return nil
}

// Restore waits for the running ends.
func (e *Engine) Restore() error {
	e.ending.Lock()
	defer e.ending.Unlock()
	return nil
}

// Name pins the open transactions. A prepared message of 3.1 is in no queue, and the state table goes with the log.
func (e *Engine) Name(_ context.Context, d service.Deletion, live *service.Live) error {
	for t, err := range e.Open() {
		if err == nil {
			err = transaction.Pin(e.store.Reader(), t.PhysicalOffset, d, live)
		}
		if err != nil && !reader.IsGone(err) {
			return err
		}
	}
	return nil
}
