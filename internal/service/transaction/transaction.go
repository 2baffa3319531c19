// Package transaction holds what the two transaction engines, halftx and statetx, have in common.
//
// A [Checker] asks producers about their open transactions, in rounds. An engine decides what a round visits. The checker keeps
// the time, sends the questions, and counts and logs the results.
//
// The root package documents the fields of the types, as TransactionEnd, OpenTransaction, Checks and CheckRequest.
package transaction

import (
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/message"
)

// Engine is one way to keep transactions. While it leads, it asks producers about the open ones.
type Engine interface {
	service.Service
	// Prepare stores a prepared message. A pointer would move every caller's message to the heap.
	Prepare(ctx context.Context, m message.Message, p change.Promise) (change.Result, error)
	// End stores the outcome, once, and does not wait for the disk. Restore waits for it, so that its test whether the transaction is open does not
	// outlive a change of leader.
	End(ctx context.Context, e End) (change.Result, error)
	// Open catches up with the dispatched log. The result yields the open transactions, oldest first.
	Open() iter.Seq2[Open, error]
	// CheckStats returns what the rounds of checks have done.
	CheckStats() CheckStats
	// CheckOptions returns the options in force, with their defaults.
	CheckOptions() CheckOptions
	// SetLimits is [Limiter.Set] for the dispatched transactions.
	SetLimits(l Limits)
}

// Errors of Engine.End. The first three have the texts of RocketMQ's replies.
var (
	ErrNoPrepared   = errors.New("find prepared transaction message failed")
	ErrWrongGroup   = errors.New("the producer group wrong")
	ErrWrongNumber  = errors.New("the transaction state table offset wrong")
	ErrAlreadyEnded = errors.New("the transaction has already ended")
	ErrTooLate      = errors.New("the transaction's immunity time has passed; only the answer to a check can end it")
)

// End is a request to commit or roll back.
type End struct {
	ProducerGroup  string
	PreparedOffset int64
	Number         int64
	Commit         bool
	Unasked        bool
}

// Open is a prepared message that is neither committed nor rolled back.
type Open struct {
	Number         int64
	PhysicalOffset int64
	Size           int32
	StoreTimestamp int64
	GroupHash      int32
	Checks         int
}

// Pin makes an open transaction that no kept file can hold keep its segment, unless its record is gone or damaged.
func Pin(rd *reader.Reader, physical int64, d service.Deletion, live *service.Live) error {
	if physical >= d.Before {
		return nil
	}
	_, v, err := rd.Read(physical)
	v.Release()
	if err == nil || errors.Is(err, reader.ErrNotMended) {
		live.Pins = append(live.Pins, service.Pin{Physical: physical, Transactions: 1})
	} else if !reader.IsGone(err) {
		return err
	}
	return nil
}

// RestsOnLog reports whether the result of [Engine.End] may be told only once the log is durable. That includes "already ended",
// because the other end may still wait for its sync.
func RestsOnLog(err error) bool { return err == nil || errors.Is(err, ErrAlreadyEnded) }
