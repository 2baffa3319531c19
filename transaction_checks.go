package rocketstore

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/dialect"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
)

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

// CheckRun describes one round.
type CheckRun struct {
	File     string // state table file, or the name of the half topic
	Began    int64  // ms, by the store's clock
	Open     int64  // open transactions visited
	Walked   int64  // records passed, including finished transactions
	Total    int64  // records in the file, or half messages after the stored progress
	Asked    int64  // questions sent
	Young    bool   // the round stopped at a transaction younger than MinAge
	Limited  bool   // the round stopped at InFlight, or after 60 s
	Orphans  int64  // open transactions whose message is deleted or damaged
	NoAnswer int64  // questions without a producer to ask
	Failed   int64  // questions that failed for another reason
	GaveUp   int64  // transactions that reached Max or MaxAge
	Deferred int64  // half messages stored again because their immunity time has not passed
	Err      error  // why the round ended early, or nil
}

// CheckStats counts what the check-back service did since the store was opened.
type CheckStats struct {
	Rounds  int64 // rounds that ran
	Skipped int64 // rounds skipped because of Enabled or Slave
	// The sums over all rounds.
	Asked, Orphans, NoAnswer, Failed, GaveUp, Deferred, Limited int64
	// Files is how many state table files have a schedule; 1 for the half topic.
	Files int
	// Last has the newest round of each state table file that has a schedule, or of the half topic.
	Last []CheckRun
}

// CheckStats returns the counters of the check-back service, or false if it is off.
func (s *Store) CheckStats() (CheckStats, bool) {
	if s.opts.Checks.Checker == nil || s.opts.ReadOnly {
		return CheckStats{}, false
	}
	c := s.engine.CheckStats()
	last := make([]CheckRun, len(c.Last))
	for i, run := range c.Last {
		last[i] = CheckRun(run)
	}
	return CheckStats{
		Rounds: c.Rounds, Skipped: c.Skipped, Asked: c.Asked, Orphans: c.Orphans, NoAnswer: c.NoAnswer, Failed: c.Failed,
		GaveUp: c.GaveUp, Deferred: c.Deferred, Limited: c.Limited, Files: len(last), Last: last,
	}, true
}

// options returns the checks as the engines take them.
func (c *Checks) options(d *dialect.Dialect, logger *slog.Logger) transaction.CheckOptions {
	o := transaction.CheckOptions{
		Every: cmp.Or(c.Every, time.Duration(d.CheckIntervalMillis)*time.Millisecond), MinAge: c.MinAge,
		Limits:   transaction.Limits{Max: c.Max, MaxAge: c.MaxAge},
		InFlight: c.InFlight, Enabled: c.Enabled, Slave: c.Slave, CanAsk: c.CanAsk, Logger: logger,
	}
	if c.Checker != nil {
		o.Check = func(ctx context.Context, r transaction.CheckRequest) error {
			return c.Checker.Check(ctx, CheckRequest(r))
		}
	}
	return o
}
