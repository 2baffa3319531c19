package rocketstore

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// ConsumerGroup shows and administers all consumers of one name: cursors, work queues, and a broker's clients.
// Its methods may be called from many goroutines.
//
// Each change reaches the consumers that are waiting. It is durable when its call returns nil, under any sync policy.
// After an error it may or may not have happened, and the call can be repeated. A member of package replicated must lead.
//
// A change of a group or in a topic that the store does not know returns [ErrNotFound], and creates nothing. A group begins with its
// first offset, work queue or loop of a cursor.
type ConsumerGroup struct {
	store *Store
	name  string
}

// ConsumerGroup returns the group of a name, which need not exist yet. [Store.SetConsumerOffset] says which names are valid.
func (s *Store) ConsumerGroup(name string) ConsumerGroup { return ConsumerGroup{s, name} }

// GroupStatus is what a group has left to do in one topic. A job and its retries count as one.
type GroupStatus struct {
	// Unread counts the messages that no worker has tried, and that no cursor or pull consumer has committed.
	Unread int64
	// InFlight counts the jobs whose invisible time runs.
	InFlight int64
	// Retrying counts the messages that wait for another attempt.
	Retrying int64
	// DeadLetters counts those that [ConsumerGroup.Redrive] would return.
	DeadLetters int64
	// Oldest is the store time of the oldest message that is unread, in flight or retrying. It is zero if there is none.
	Oldest time.Time
	Paused bool
	Rate   float64 // messages per second; 0 is no limit
	Queues []GroupQueue
	// Missed counts the messages that retention took before the group had finished them. It only grows, until the group or the topic
	// is deleted. Messages that [Store.Trim] or compaction has removed do not count, and neither do dead letters.
	Missed int64
}

// GroupQueue is a group's place in one queue.
type GroupQueue struct {
	QueueID int32
	// FirstUnfinished is the queue offset of the first message that is unread, in flight or retrying, or the end of the queue.
	// The lowest over all groups of a topic is safe for [Store.Trim].
	FirstUnfinished int64
}

// Status returns the group's state in a topic. Its cost grows with the group's open jobs, retries and dead letters. The first
// call also reads the store's delayed messages, because the retries of pull consumers wait among them.
func (g ConsumerGroup) Status(ctx context.Context, topic string) (GroupStatus, error) {
	owner := g.store.groups
	if err := owner.Check(g.in(topic)); err != nil {
		return GroupStatus{}, g.wrap("status of", err)
	}
	all, err := owner.Statuses(ctx, groups.Whole, g.in(topic))
	if err != nil {
		return GroupStatus{}, g.wrap("status of", err)
	}
	s := &all[0]
	rules, err := owner.Rules(g.name)
	status := GroupStatus{s.Unread, s.InFlight, s.Retrying, s.DeadLetters, s.Oldest, rules.Paused, rules.Rate, nil, s.Missed}
	for _, q := range s.Queues {
		status.Queues = append(status.Queues, GroupQueue{q.ID, q.Unfinished})
	}
	return status, g.wrap("status of", err)
}

// Reset makes the group continue, in every queue of a topic, at the first message that was stored at or after a time.
// The zero time is the start, and a time in the future is the end.
//
// The jobs and retries of the messages that it replays or skips end, and their receipts expire. A rewind keeps the unfinished
// work before its target. Dead letters stay.
func (g ConsumerGroup) Reset(ctx context.Context, topic string, at time.Time) error {
	return g.changeIn(ctx, "reset", topic, func() error {
		r, err := g.store.groups.Targets(ctx, g.in(topic), at)
		if err == nil {
			_, err = g.store.groups.Reset(ctx, g.in(topic), r)
		}
		return err
	})
}

// Pause stops handing out messages to the group, in all topics. Consumers can still finish what they have.
//
// The pause is consumeEnable in config/subscriptionGroup.json. If that is one of [Options].Tables, Pause, Resume, SetRate and
// DropOrder return [errors.ErrUnsupported], except in the store of a broker.
func (g ConsumerGroup) Pause(ctx context.Context) error {
	return g.change(ctx, "pause", "", func() error { return g.store.groups.SetPaused(ctx, g.name, true) })
}

// Resume ends a pause.
func (g ConsumerGroup) Resume(ctx context.Context) error {
	return g.change(ctx, "resume", "", func() error { return g.store.groups.SetPaused(ctx, g.name, false) })
}

// SetRate limits how many messages all consumers of the group get together, in all topics and including retries. 0 is no limit.
// The rate follows real time, and an idle group saves up a tenth of a second. RocketMQ ignores it.
func (g ConsumerGroup) SetRate(ctx context.Context, perSecond float64) error {
	return g.change(ctx, "set the rate of", "", func() error { return g.store.groups.SetRate(ctx, g.name, perSecond) })
}

// Redrive gives the dead letters of a topic back to this group alone, and returns their number. They come as retries whose
// attempts begin again. Their records stay in "%DLQ%" + group, but no later call returns them again.
func (g ConsumerGroup) Redrive(ctx context.Context, topic string) (n int64, _ error) {
	err := g.changeIn(ctx, "redrive", topic, func() (err error) {
		n, err = g.store.groups.Redrive(ctx, g.in(topic))
		return err
	})
	return n, err
}

// DropOrder gives up the order that the group's work queue has in a topic, also that of a FIFO topic. Its jobs then come in any
// order, until the queue is opened with an order again. The queue must be closed.
func (g ConsumerGroup) DropOrder(ctx context.Context, topic string) error {
	return g.changeIn(ctx, "drop the order of", topic, func() error { return g.store.jobs.DropOrder(ctx, g.in(topic)) })
}

// Delete removes the group's offsets, jobs and retries in all topics, and then its settings. Its dead letters stay.
// Its open work queues and the loops of its cursors end with an error that matches [ErrClosed]. The next consumer of that name
// begins a new group, and so does a broker's client that still runs.
func (g ConsumerGroup) Delete(ctx context.Context) error {
	return g.change(ctx, "delete", "", func() error { return g.store.groups.Delete(ctx, g.name) })
}

// changeIn is change for a call that needs a topic.
func (g ConsumerGroup) changeIn(ctx context.Context, what, topic string, do func() error) error {
	if err := g.store.groups.Check(g.in(topic)); err != nil {
		return g.wrap(what, err)
	}
	return g.change(ctx, what, topic, do)
}

// change calls do if the store knows the group, and the topic unless that is empty. Only a leader can tell.
func (g ConsumerGroup) change(ctx context.Context, what, topic string, do func() error) error {
	if err := g.store.groups.AwaitServing(ctx); err != nil {
		return g.wrap(what, err)
	}
	if err := g.store.groups.CheckKnown(ctx, g.in(topic)); err != nil {
		return g.wrap(what, err)
	}
	return g.wrap(what, do())
}

func (g ConsumerGroup) in(topic string) pops.Key { return pops.Key{Topic: topic, Name: g.name} }

func (g ConsumerGroup) wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s group %.300q: %w", what, g.name, err)
}
