package compactor

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/transaction"
	"github.com/rocketstore/rocketstore/internal/state/delays"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Others is what the other services hold for a topic that is about to become compacted.
type Others struct {
	// CheckNoJobs returns an error if a work queue uses a topic.
	CheckNoJobs func(ctx context.Context, topic string) error
	// Transactions yields the open transactions.
	Transactions func() iter.Seq2[transaction.Open, error]
	// WithTimers calls f with the waiting timers, if there are any.
	WithTimers func(ctx context.Context, f func(*timerindex.Index) error) error
	// WaitWritten blocks until all earlier puts are in their queues.
	WaitWritten func(context.Context) error
}

// Admit calls save, which makes some topics compacted, unless they would lose a message or a job by that. Puts go on meanwhile.
// Each one is either seen by the check, or refused like a put to a compacted topic.
func (s *Service) Admit(ctx context.Context, topics []string, save func() error) error {
	if len(topics) == 0 {
		return save()
	}
	return s.admitting.Do(ctx, func() error {
		a := &admission{Service: s, topics: map[string]bool{}, checked: map[names.Queue]int64{}, source: s.store.Reader().Source()}
		for _, topic := range topics {
			if err := s.store.Encoder().ClaimFolder(topic); err != nil {
				return err
			}
			a.topics[topic] = true
		}
		if err := a.check(ctx); err != nil { // most refusals come here, before any put is affected
			return err
		}
		set, limit := &s.store.Encoder().Compacted, s.Sizes().MaxRecord()
		set.Announce(topics, limit)
		defer func() { set.Announce(nil, s.Sizes().MaxRecord()) }()
		if err := set.AwaitPuts(ctx); err != nil {
			return err
		}
		if err := a.check(ctx); err != nil {
			return err
		}
		return save()
	})
}

// admission looks for what compaction would lose.
type admission struct {
	*Service
	topics  map[string]bool
	checked map[names.Queue]int64 // queue offsets up to which an earlier check has come
	source  *reader.Source
}

// check follows the way of a message, from a transaction through the timer to its queue. So none can slip past.
func (a *admission) check(ctx context.Context) error {
	defer a.source.Release()
	for _, step := range []func(context.Context) error{a.checkJobs, a.checkTransactions, a.checkTimers, a.checkDelayed, a.checkQueues} {
		if err := a.opts.Others.WaitWritten(ctx); err != nil {
			return err
		}
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (a *admission) checkJobs(ctx context.Context) error {
	for topic := range a.topics {
		if err := a.opts.Others.CheckNoJobs(ctx, topic); err != nil {
			return err
		}
	}
	return nil
}

// checkWaiting refuses a record that could not enter its topic. kind and remedy are parts of the error.
func (a *admission) checkWaiting(r *commitlog.Record, kind, remedy string) error {
	topic, growth := change.Destination(r)
	if !a.topics[string(topic)] {
		return nil
	}
	m, limit := r.Message(), a.Sizes().MaxRecord()
	m.Topic = string(topic)
	if change.CheckCompactable(m, growth, limit) == nil {
		return nil
	}
	return fmt.Errorf("%s for topic %s, at physical offset %d: want a key and at most %d bytes in each message; %s, or use a new topic",
		kind, topic, r.PhysicalOffset, limit, remedy)
}

func (a *admission) checkTransactions(context.Context) error {
	for t, err := range a.opts.Others.Transactions() {
		if err == nil {
			err = a.checkTransaction(t.PhysicalOffset)
		}
		if err != nil && !reader.IsGone(err) {
			return err
		}
	}
	return nil
}

func (a *admission) checkTransaction(physical int64) error {
	r, v, err := a.store.Reader().Read(physical)
	if err != nil {
		return err
	}
	defer v.Release()
	return a.checkWaiting(&r, "a transaction is open", "roll it back")
}

// checkQueued is checkWaiting for a queue offset. A deleted or damaged record passes.
func (a *admission) checkQueued(ctx context.Context, q names.Queue, at int64, kind, remedy string) error {
	r, err := a.source.Record(q.Topic, q.ID, at)
	a.checked[q] = at + 1
	if r != nil && !a.store.Removed(r) {
		err = a.checkWaiting(r, kind, remedy)
	} else if reader.IsLost(err) {
		err = nil
	}
	return cmp.Or(err, ctx.Err())
}

// checkTimers reads the records while delivery goes on.
func (a *admission) checkTimers(ctx context.Context) error {
	q := names.Queue{Topic: names.TimerTopic}
	var waiting timerindex.Set
	err := a.opts.Others.WithTimers(ctx, func(x *timerindex.Index) error {
		waiting = x.Waiting(timerindex.Messages)
		return nil
	})
	if err != nil {
		return err
	}
	for at := range waiting.Within(a.checked[q], math.MaxInt64) {
		if err := a.checkQueued(ctx, q, at, "a timer waits", "cancel it"); err != nil {
			return err
		}
	}
	return nil
}

func (a *admission) checkDelayed(ctx context.Context) error {
	for of := range a.store.Reader().Queues(names.ScheduleTopic) {
		q, level := names.Queue{Topic: names.ScheduleTopic, ID: of.ID()}, delays.LevelOf(a.source, a.store.Progress().Delay(int(of.ID())+1))
		first, end := a.store.Reader().BoundsOf(of)
		for at := max(first, level.First(), a.checked[q]); at < end; at++ {
			if !level.Waits(at) {
				continue
			}
			if err := a.checkQueued(ctx, q, at, "a delayed message waits", "let it arrive and trim the queue past it"); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *admission) checkQueues(ctx context.Context) (err error) {
	for topic := range a.topics {
		for of := range a.store.Reader().Queues(topic) {
			name := names.Queue{Topic: topic, ID: of.ID()}
			if a.checked[name], err = a.queueOf(of).checkMessages(ctx, a.checked[name]); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkMessages refuses a queue with a message that compaction would lose, from a queue offset on. It returns how far it has looked.
func (q *queue) checkMessages(ctx context.Context, from int64) (end int64, err error) {
	check := func(e *compactlog.Entry) bool {
		if e.Err != nil {
			return true
		}
		if limit := q.dir.Sizes().MaxRecord(); compactlog.Key(&e.Record) == nil || int64(e.Size) > limit {
			err = fmt.Errorf("queue %d, offset %d: want a key and at most %d bytes in each message; "+
				"use a new topic, or trim the queue past it, which removes all earlier messages",
				q.name.QueueID, e.QueueOffset, limit)
		}
		return true
	}
	first, end := q.logged()
	if q.unchecked.Load() && !q.orphan { // the topic was compacted before, and has left such messages out
		first = max(first, q.copied())
	}
	for at := end - 1; at >= max(first, from, q.floor()) && err == nil; at-- {
		failure := q.readLogged(at, check)
		err = cmp.Or(err, failure, ctx.Err())
	}
	return end, err
}
