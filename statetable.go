package rocketstore

import (
	"context"
	"errors"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/txstate"
)

// stateEngine keeps transactions as 3.1 does.
type stateEngine struct {
	store   *Store
	tx      *recovery.Transactions
	numbers numbers
	claims  claims
	// lastFile is the highest table file for which a number was assigned, or -1. began signals that it has grown.
	lastFile atomic.Int64
	began    chan struct{}
}

func newStateEngine(s *Store) *stateEngine {
	e := &stateEngine{store: s, tx: s.tx, numbers: numbers{s.tx.States.Next()}, claims: claims{taken: make(map[int64]struct{})}, began: make(chan struct{}, 1)}
	e.lastFile.Store(-1)
	return e
}

// numbers assigns the numbers of prepared messages. The log calls it with its append lock held.
type numbers struct{ next int64 }

func (n *numbers) NextOffset() int64 { return n.next }
func (n *numbers) Advance(by int64)  { n.next += by }

// put appends a prepared message. Its queue offset is its number, it enters no queue, and DELAY is ignored.
func (e *stateEngine) put(ctx context.Context, m message.Message) (PutResult, error) {
	m.SysFlag = m.SysFlag.WithTransaction(message.FlagPrepared)
	res, err := e.store.append(ctx, &m, &e.numbers, waits(&m))
	if file := res.QueueOffset / e.perFile(); res.Size > 0 && file > e.lastFile.Load() {
		e.lastFile.Store(file)
		select {
		case e.began <- struct{}{}:
		default:
		}
	}
	return res, err
}

// end appends the commit or rollback record. Dispatch then updates the state table and the redo log.
func (e *stateEngine) end(ctx context.Context, t TransactionEnd) (PutResult, error) {
	r, v, err := e.store.readExpected(t.PreparedOffset, func(r commitlog.Record) bool { return e.checkRequest(&r, t) == nil })
	switch {
	case errors.Is(err, mappedfile.ErrOutOfRange), errors.Is(err, mappedfile.ErrCorrupt):
		return PutResult{}, errors.Join(ErrNoPrepared, err)
	case err != nil:
		return PutResult{}, err
	}
	defer v.Release()
	if err := e.checkRequest(&r, t); err != nil {
		return PutResult{}, err
	}
	if !e.claims.acquire(t.PreparedOffset, e.store.dispatch.offset.Load()) {
		return PutResult{}, ErrAlreadyEnded
	}
	res, err := PutResult{}, e.stillOpen(t.PreparedOffset, r.QueueOffset)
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
func (e *stateEngine) checkRequest(r *commitlog.Record, t TransactionEnd) error {
	switch {
	case r.SysFlag.Transaction() != message.FlagPrepared:
		return ErrNoPrepared
	case string(message.Lookup(r.Properties, message.PropertyProducerGroup)) != t.ProducerGroup:
		return ErrWrongGroup
	case r.QueueOffset != t.Number:
		// After a conflict of numbers, a check carries the table's number instead of the message's.
		if rec, err := e.tx.States.Get(t.Number); err != nil || rec.CommitOffset != t.PreparedOffset {
			return ErrWrongNumber
		}
	}
	return nil
}

// stillOpen returns ErrAlreadyEnded unless the transaction is open. The caller holds its claim, so a transaction that
// is not dispatched yet cannot have ended.
func (e *stateEngine) stillOpen(offset, number int64) error {
	if e.store.dispatch.offset.Load() <= offset {
		return nil
	}
	rec, err := e.tx.States.Get(number)
	if err == nil && rec.CommitOffset == offset {
		if rec.State == txstate.Prepared {
			return nil
		}
		return ErrAlreadyEnded
	}
	if _, err = e.tx.States.FindByOffset(offset); errors.Is(err, txstate.ErrNotFound) {
		return ErrAlreadyEnded
	}
	return err
}

// appendEnd appends a copy of the prepared record as the commit or rollback record; going through a message would
// allocate. A commit gets a queue offset, and a rollback keeps the transaction's number in that field.
func (e *stateEngine) appendEnd(ctx context.Context, t TransactionEnd, r *commitlog.Record) (PutResult, error) {
	end := *r
	end.PreparedTransactionOffset = t.PreparedOffset
	if !t.Commit {
		end.SysFlag, end.Body = r.SysFlag.WithTransaction(message.FlagRollback), nil
	} else {
		end.SysFlag = r.SysFlag.WithTransaction(message.FlagCommit)
	}
	if len(end.Body) == 0 {
		end.BodyCRC = 0
	}
	var seq commitlog.Sequence
	if t.Commit {
		if c := e.store.compacted; c != nil { // checkTopic would allocate the name for every commit
			if err := c.check(string(r.Topic)); err != nil {
				return PutResult{}, err
			}
		}
		queue := e.store.queues.LookupBytes(r.Topic, r.QueueID)
		if queue == nil {
			var err error
			if queue, err = e.store.encoder.Queue(string(r.Topic), r.QueueID); err != nil {
				return PutResult{}, err
			}
		}
		seq = queue
	}
	c := e.store.encoder.NewChange()
	defer c.Release()
	if err := c.AddCopy(&end, seq); err != nil {
		return PutResult{}, err
	}
	err := e.store.apply(ctx, c)
	return PutResult(c.Result(0)), err
}

// claims keeps two concurrent ends of one transaction from both succeeding. A claim lasts until the end is dispatched.
type claims struct {
	mu    sync.Mutex
	taken map[int64]struct{} // prepared offsets
	ended []claimed          // ended[first:] are the claims whose end is appended, roughly in log order
	first int
}

type claimed struct{ preparedOffset, end int64 }

// acquire claims a transaction, or returns false if it is already claimed. It also drops claims whose end is dispatched.
func (c *claims) acquire(preparedOffset, dispatched int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, taken := c.taken[preparedOffset]; taken {
		return false
	}
	for ; c.first < len(c.ended) && c.ended[c.first].end <= dispatched; c.first++ {
		delete(c.taken, c.ended[c.first].preparedOffset)
	}
	if c.first > len(c.ended)/2 {
		c.ended = append(c.ended[:0], c.ended[c.first:]...)
		c.first = 0
	}
	c.taken[preparedOffset] = struct{}{}
	return true
}

// releaseAt keeps a claim until dispatch reaches end. If nothing was written, end is 0 and the claim is dropped at once.
func (c *claims) releaseAt(preparedOffset, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if end == 0 {
		delete(c.taken, preparedOffset)
		return
	}
	c.ended = append(c.ended, claimed{preparedOffset, end})
}

func (e *stateEngine) open(context.Context) iter.Seq2[OpenTransaction, error] {
	return func(yield func(OpenTransaction, error) bool) {
		first, _ := e.tx.States.Bounds()
		for rec, err := range e.tx.States.All(first) {
			t := OpenTransaction{
				Number: rec.Number, PhysicalOffset: rec.CommitOffset, Size: rec.Size, StoreTimestamp: rec.Seconds() * 1000, GroupHash: rec.GroupHash,
			}
			if _, gone := e.store.log.Peek(rec.CommitOffset); err == nil && errors.Is(gone, mappedfile.ErrOutOfRange) {
				continue // deleted with its message, as after a rebuild of the table
			}
			if !yield(t, err) {
				return
			}
		}
	}
}

// advance does nothing: the table needs no progress.
func (e *stateEngine) advance() error { return nil }
