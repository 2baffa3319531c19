package rocketstore

import (
	"context"
	"iter"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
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
func (e Engine) String() string { return assembly.Engine(e).String() }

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
	res, err := s.core().EndTransaction(ctx, transaction.End(e))
	return PutResult(res), err
}

// OpenTransactions yields the open transactions in the order they were prepared. It reflects every earlier end.
func (s *Store) OpenTransactions(ctx context.Context) iter.Seq2[OpenTransaction, error] {
	return func(yield func(OpenTransaction, error) bool) {
		if err := s.core().ReviewTransactions(ctx); err != nil {
			yield(OpenTransaction{}, err)
			return
		}
		for t, err := range s.core().OpenTransactions() {
			if !yield(OpenTransaction(t), err) {
				return
			}
		}
	}
}

// ErrNoProducer is what a [Checker] returns when no producer of the group can be asked now.
var ErrNoProducer = transaction.ErrNoProducer

// Checker asks producers for the outcome of their open transactions.
type Checker interface {
	// Check sends one question without waiting for the answer. Pass the answer to [Store.EndTransaction] with the
	// request's offset and number, at any time, even from inside Check.
	//
	// One goroutine makes all calls, so a slow call delays other questions and [Store.Close]. ctx ends after 3 s or when
	// the store closes. Return [ErrNoProducer] if no producer is connected. After an error or a panic, a later round
	// asks again.
	Check(ctx context.Context, r CheckRequest) error
}

// CheckRequest is a question about one open transaction.
type CheckRequest struct {
	Group          string // producer group of the message
	GroupHash      int32  // Java String.hashCode of the group, as stored in the state table
	Number         int64  // in the state table, or queue offset in the half topic. Wire: tranStateTableOffset
	PhysicalOffset int64  // of the prepared or half message. Wire: commitLogOffset
	Size           int32  // bytes of its record in the log
	// Record is the message with its real topic and queue, valid until Check returns. With the state table, its
	// AppendTo reproduces the stored bytes.
	Record *commitlog.Record
}

// Checks configure the check-back service, which asks producers about their open transactions in rounds.
// The zero value turns it off.
type Checks struct {
	// Checker sends the questions. Nil turns the service off.
	Checker Checker
	// Every is the interval between rounds. The first round comes one interval after Open, or after the first transaction
	// in a new state table file. Default 60 s, or 30 s for 5.3. Java: checkTransactionMessageTimerInterval,
	// transactionCheckInterval. A member of a group starts its rounds when it first leads.
	Every time.Duration
	// MinAge is the age at which a transaction is first checked. Default 60 s for the state table and 6 s for the half
	// topic, where CHECK_IMMUNITY_TIME_IN_SECONDS overrides it. Java: checkTransactionMessageAtleastInterval,
	// transactionTimeOut.
	MinAge time.Duration
	// Max limits the checks of one transaction; negative means no limit. The half topic defaults to 15 and then moves the
	// message to TRANS_CHECK_MAX_TIME_TOPIC. The state table has no limit by default; it counts only since Open and
	// leaves the transaction open. Java: transactionCheckMax.
	Max int
	// MaxAge also moves a half message whose born time is this long ago. Default 72 h. Java: fileReservedTime.
	MaxAge time.Duration
	// InFlight limits the questions of one round, per state table file. The next round continues where it stopped.
	// Default 1000.
	InFlight int
	// Enabled and Slave are called before each round. The round is skipped if Enabled returns false or Slave returns
	// true. Either may be nil. Java: checkTransactionMessageEnable, brokerRole.
	Enabled, Slave func() bool
	// CanAsk reports whether a producer of the group is connected. Rounds skip the half messages of other groups.
	// One goroutine calls it often, and it must not block. If it is nil, only ErrNoProducer shows an absent group.
	CanAsk func(group string) bool
}

// options returns the checks as the engines take them.
func (c *Checks) options() transaction.CheckOptions {
	o := transaction.CheckOptions{
		Every: c.Every, MinAge: c.MinAge,
		Limits:   transaction.Limits{Max: c.Max, MaxAge: c.MaxAge},
		InFlight: c.InFlight, Enabled: c.Enabled, Slave: c.Slave, CanAsk: c.CanAsk,
	}
	if c.Checker != nil {
		o.Check = func(ctx context.Context, r transaction.CheckRequest) error {
			return c.Checker.Check(ctx, CheckRequest(r))
		}
	}
	return o
}
