package assembly

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/service/halftx"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
)

// Engine is rocketstore.Engine.
type Engine int

// The engines. The zero value lets the directory decide.
const (
	StateTable Engine = iota + 1
	HalfTopic
)

// String names the engine as config/rocketstore.json does.
func (e Engine) String() string { return [...]string{"by directory", "stateTable", "halfTopic"}[e] }

// EndTransaction is rocketstore.Store.EndTransaction.
func (s *Store) EndTransaction(ctx context.Context, e transaction.End) (change.Result, error) {
	res, err := s.StartEndTransaction(ctx, e)
	if transaction.RestsOnLog(err) {
		err = cmp.Or(s.AwaitStarted(ctx), err)
	}
	return res, err
}

// StartEndTransaction is EndTransaction without the wait for the disk. That is left to [Store.Durably] or [Store.AwaitStarted].
func (s *Store) StartEndTransaction(ctx context.Context, e transaction.End) (change.Result, error) {
	if err := s.CheckWritable(); err != nil {
		return change.Result{}, err
	}
	if err := s.reader.Unstage(e.PreparedOffset); err != nil {
		return change.Result{}, err
	}
	var res change.Result
	err := grace.Do(ctx, s.advancing, func(ctx context.Context) (err error) {
		res, err = s.engine.End(ctx, e)
		return err
	})
	return res, err
}

// EndGivenUp is [halftx.Engine.EndGivenUp]. Call it through [Store.Durably].
func (s *Store) EndGivenUp(ctx context.Context, offsets []int64, commit bool) ([]error, error) {
	e, ok := s.engine.(*halftx.Engine)
	if !ok {
		return nil, errors.New("a store with a state table cannot end the given-up transactions of a half topic")
	}
	return e.EndGivenUp(ctx, offsets, commit)
}

// ReviewTransactions makes [Store.OpenTransactions] reflect every earlier end. In a follower, that includes the outcomes whose op
// messages the master has yet to write.
func (s *Store) ReviewTransactions(ctx context.Context) error {
	if err := s.WaitReadable(ctx); err != nil {
		return err
	}
	if !s.isFollower() || s.closed.Load() {
		return nil
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	_, end := s.log.Bounds()
	return s.engine.Review(ctx, progress.Recent(end, s.log.SegmentSize()))
}

// OpenTransactions yields the open transactions that dispatch has reached.
func (s *Store) OpenTransactions() iter.Seq2[transaction.Open, error] {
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
