package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Engine is the way in which a store keeps its transactions.
type Engine int

const (
	// EngineByDirectory keeps the engine of an existing store, and uses the dialect's engine for a new store.
	EngineByDirectory Engine = iota
	// StateTable is the engine of 3.1: prepared records in the log, a table of their states and a redo log.
	StateTable
	// HalfTopic is the engine of 4.3 and later: half messages in a separate topic.
	HalfTopic
)

// String names the engine as config/rocketstore.json does.
func (e Engine) String() string { return [...]string{"by directory", "stateTable", "halfTopic"}[e] }

const (
	// HalfTopicName is the topic in which half messages wait for their commit or rollback.
	HalfTopicName = names.HalfTopic
	// OpTopicName is the topic whose messages mark half messages as ended.
	OpTopicName = names.OpTopic
	// GiveUpTopicName is the topic for half messages that reached [Checks].Max or MaxAge.
	GiveUpTopicName = names.GiveUpTopic
	// TransactionGroup is the consumer group under which the store saves its progress in the half and op topics.
	TransactionGroup = names.TransactionGroup
)

// Errors of [Store.EndTransaction]. The first three have the texts of RocketMQ's replies.
var (
	ErrNoPrepared   = transaction.ErrNoPrepared   // "find prepared transaction message failed"
	ErrWrongGroup   = transaction.ErrWrongGroup   // "the producer group wrong"
	ErrWrongNumber  = transaction.ErrWrongNumber  // "the transaction state table offset wrong"
	ErrAlreadyEnded = transaction.ErrAlreadyEnded // "the transaction has already ended"
	ErrTooLate      = transaction.ErrTooLate      // "the transaction's immunity time has passed; only the answer to a check can end it"
)

// TransactionEnd is a request to commit or roll back a transaction.
type TransactionEnd struct {
	ProducerGroup  string
	PreparedOffset int64 // physical offset of the prepared message. Wire: commitLogOffset
	Number         int64 // queue offset from the put or from a check. Wire: tranStateTableOffset
	Commit         bool  // false rolls back
	Unasked        bool  // the request is not the answer to a check. Wire: not fromTransactionCheck
}

// OpenTransaction is a prepared message that is neither committed nor rolled back.
type OpenTransaction struct {
	Number         int64 // in the state table, or queue offset in the half topic
	PhysicalOffset int64 // of the prepared or half message
	Size           int32 // of its record, bytes
	StoreTimestamp int64 // ms, of the prepared or half message
	GroupHash      int32 // Java String.hashCode of the producer group
	Checks         int   // known number of checks sent to its producer
}

// EndTransaction commits or rolls back a prepared message. A commit appends a new record to the message's queue.
// It waits for the disk as [Store.Put] does.
//
// A second end returns [ErrAlreadyEnded] and changes nothing. A request that does not match the prepared message returns
// [ErrNoPrepared], [ErrWrongGroup] or [ErrWrongNumber]. In dialect 5.3, an Unasked end after the message's
// CHECK_IMMUNITY_TIME_IN_SECONDS returns [ErrTooLate]. The errors of Put also apply, but an end may use the store's reserve
// on a full disk.
//
// The end is stored even if ctx has ended. The call then gives up after five seconds without progress.
func (s *Store) EndTransaction(ctx context.Context, e TransactionEnd) (PutResult, error) {
	if err := s.checkWritable(); err != nil {
		return PutResult{}, err
	}
	if err := s.reader.Unstage(e.PreparedOffset); err != nil {
		return PutResult{}, err
	}
	var res change.Result
	err := grace.Do(ctx, s.advancing, func(ctx context.Context) (err error) {
		res, err = s.engine.End(ctx, transaction.End(e))
		return err
	})
	if err == nil || errors.Is(err, ErrAlreadyEnded) {
		err = cmp.Or(s.writer.AwaitSync(ctx, service.AllChanges), err)
	}
	return PutResult(res), err
}

// OpenTransactions yields the open transactions in the order they were prepared. It reflects every earlier end.
func (s *Store) OpenTransactions(ctx context.Context) iter.Seq2[OpenTransaction, error] {
	return func(yield func(OpenTransaction, error) bool) {
		err := s.waitReadable(ctx)
		if err == nil {
			err = s.reviewCopied(ctx)
		}
		if err != nil {
			yield(OpenTransaction{}, err)
			return
		}
		for t, err := range s.openTransactions() {
			if !yield(OpenTransaction(t), err) {
				return
			}
		}
	}
}

// reviewCopied finds the outcomes in a copy whose op messages the master has yet to write.
func (s *Store) reviewCopied(ctx context.Context) error {
	if !s.writer.IsCopy() || s.closed.Load() {
		return nil
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	_, end := s.log.Bounds()
	return s.engine.Review(ctx, progress.Recent(end, s.log.SegmentSize()))
}

func (s *Store) openTransactions() iter.Seq2[transaction.Open, error] {
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	return s.engine.Open()
}

// StateTableInfo describes the state table and the redo log.
type StateTableInfo struct {
	First, Next int64 // numbers of the first record and of the next prepared message
	RedoUnits   int64 // units in the redo log
}

// StateTableInfo returns the bounds of the state table, or false if the engine is not [StateTable].
func (s *Store) StateTableInfo() (StateTableInfo, bool) {
	if s.tx == nil {
		return StateTableInfo{}, false
	}
	first, next := s.tx.States.Bounds()
	from, end := s.tx.Redo.Bounds()
	return StateTableInfo{first, next, end - from}, true
}
