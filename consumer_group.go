package rocketstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/groups"
	"github.com/rocketstore/rocketstore/internal/service/jobs/admin"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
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
	// is deleted. Messages that [Store.Trim] or compaction has removed do not count. Dead letters count if MaxAge takes those of
	// a work queue.
	Missed int64
	// Scheduled counts the timed messages that have yet to arrive in the topic.
	Scheduled int64
}

// GroupQueue is a group's place in one queue.
type GroupQueue struct {
	QueueID int32
	// FirstUnfinished is the queue offset of the first message that is unread, in flight or retrying, or the end of the queue.
	// The lowest over all groups of a topic is safe for [Store.Trim].
	FirstUnfinished int64
}

// Status returns the group's state in a topic. Its cost grows with the group's open jobs, retries, dead letters and scheduled jobs.
// The first call also reads the store's timed and delayed messages, because the retries of pull consumers wait among those.
func (g ConsumerGroup) Status(ctx context.Context, topic string) (GroupStatus, error) {
	owner := g.store.core().Groups()
	if err := owner.Check(g.in(topic)); err != nil {
		return GroupStatus{}, g.wrap("status of", err)
	}
	all, err := owner.Statuses(ctx, groups.Whole, g.in(topic))
	if err != nil {
		return GroupStatus{}, g.wrap("status of", err)
	}
	s := &all[0]
	timers, err := owner.Jobs.Timers.WaitingFor(ctx, topic)
	if err != nil {
		return GroupStatus{}, g.wrap("status of", err)
	}
	rules, err := owner.Rules(g.name)
	status := GroupStatus{s.Unread, s.InFlight, s.Retrying, s.DeadLetters, s.Oldest, rules.Paused, rules.Rate, nil, s.Missed, int64(len(timers))}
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
		r, err := g.store.core().Groups().Targets(ctx, g.in(topic), at)
		if err == nil {
			_, err = g.store.core().Groups().Reset(ctx, g.in(topic), r)
		}
		return err
	})
}

// Pause stops handing out messages to the group, in all topics. Consumers can still finish what they have.
//
// The pause is consumeEnable in config/subscriptionGroup.json. If that is one of [Options].Tables, Pause, Resume, SetRate and
// DropOrder return [errors.ErrUnsupported], except in the store of a broker.
func (g ConsumerGroup) Pause(ctx context.Context) error {
	return g.change(ctx, "pause", "", func() error { return g.store.core().Groups().SetPaused(ctx, g.name, true) })
}

// Resume ends a pause.
func (g ConsumerGroup) Resume(ctx context.Context) error {
	return g.change(ctx, "resume", "", func() error { return g.store.core().Groups().SetPaused(ctx, g.name, false) })
}

// SetRate limits how many messages all consumers of the group get together, in all topics and including retries. 0 is no limit.
// The rate follows real time, and an idle group saves up a tenth of a second. RocketMQ ignores it.
func (g ConsumerGroup) SetRate(ctx context.Context, perSecond float64) error {
	return g.change(ctx, "set the rate of", "", func() error { return g.store.core().Groups().SetRate(ctx, g.name, perSecond) })
}

// Redrive gives the dead letters of a topic back to this group alone, and returns their number. They come as retries whose
// attempts begin again. Their records stay in "%DLQ%" + group, but no later call returns them again.
func (g ConsumerGroup) Redrive(ctx context.Context, topic string) (n int64, _ error) {
	err := g.changeIn(ctx, "redrive", topic, func() (err error) {
		n, err = g.store.core().Groups().Redrive(ctx, g.in(topic))
		return err
	})
	return n, err
}

// DropOrder gives up the order that the group's work queue has in a topic, also that of a FIFO topic. Its jobs then come in any
// order, until the queue is opened with an order again. The queue must be closed.
func (g ConsumerGroup) DropOrder(ctx context.Context, topic string) error {
	return g.changeIn(ctx, "drop the order of", topic, func() error { return admin.DropOrder(ctx, g.store.core().Jobs(), g.in(topic)) })
}

// Delete removes the group's offsets, jobs and retries in all topics, and then its settings. Its dead letters stay.
// Its open work queues and the loops of its cursors end with an error that matches [ErrClosed]. The next consumer of that name
// begins a new group, and so does a broker's client that still runs.
func (g ConsumerGroup) Delete(ctx context.Context) error {
	return g.change(ctx, "delete", "", func() error { return g.store.core().Groups().Delete(ctx, g.name) })
}

// changeIn is change for a call that needs a topic.
func (g ConsumerGroup) changeIn(ctx context.Context, what, topic string, do func() error) error {
	if err := g.store.core().Groups().Check(g.in(topic)); err != nil {
		return g.wrap(what, err)
	}
	return g.change(ctx, what, topic, do)
}

// change calls do if the store knows the group, and the topic unless that is empty. Only a leader can tell.
func (g ConsumerGroup) change(ctx context.Context, what, topic string, do func() error) error {
	if err := g.store.core().Groups().AwaitServing(ctx); err != nil {
		return g.wrap(what, err)
	}
	if err := g.store.core().Groups().CheckKnown(ctx, g.in(topic)); err != nil {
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

// ConsumerOffset returns the queue offset that a group reads next, and whether one is stored. See also [Cursor].
func (s *Store) ConsumerOffset(topic, group string, queueID int32) (int64, bool) {
	return s.core().ConsumerOffset(topic, group, queueID)
}

// SetConsumerOffset sets the queue offset that a group reads next, and unlike [Cursor.Commit] can move it back. Offsets are saved
// every 10 seconds, and by [Store.SaveConsumerOffsets], [Store.Checkpoint] and [Store.Close]. An open work queue of the group
// continues at the offset, and forgets its jobs from the lower of the old and the new offset on. The offset may be [FromOldest] or
// [FromEnd].
//
// With an offset past the end of the queue, the group skips the messages up to it, unless the store is opened again before they arrive.
//
// It is a seek, and always sets. So a consumer that records its progress with it undoes a [ConsumerGroup.Reset]; use [Cursor.Commit] or
// [Batch.SetOffset] for that. Unlike Reset, it does not end retries, and does not reach the running loops of cursors.
//
// A group's name has 1 to 120 letters, digits and %, |, - or _; message.EscapeName makes any name valid. A group that already
// has offsets keeps working, whatever its name. For any other name, or another negative offset, nothing is set: the error is logged,
// and the next SaveConsumerOffsets returns it. [Batch.SetOffset] reports it at once.
// Only this call can move the store's own groups, such as CID_RMQ_SYS_TRANS.
func (s *Store) SetConsumerOffset(topic, group string, queueID int32, offset int64) {
	var err error
	if offset < FromEnd {
		err = fmt.Errorf("the offset is %d, want 0 or more, FromOldest or FromEnd", offset)
	} else if !names.StoreGroup(group) {
		err = s.core().Progress().CheckGroup(group)
	}
	if err != nil {
		s.core().Logger().Error("consumer offset not set", "topic", topic, "queue", queueID, "err", err)
		s.core().Progress().RememberRefusal(fmt.Errorf("SetConsumerOffset has refused an offset in topic %.300q: %w", topic, err))
		return
	}
	if offset == FromEnd {
		info, _ := s.Queue(topic, queueID)
		offset = info.Max
	}
	s.core().SetOffset(topic, group, queueID, offset)
}

// ConsumerGroups returns the sorted groups that have stored offsets, jobs or an open work queue for a topic.
// A cursor counts from its first commit.
func (s *Store) ConsumerGroups(topic string) []string {
	all := append(s.core().Groups().Jobs.Workers(topic), s.core().Progress().Groups(topic)...)
	slices.Sort(all)
	return slices.Compact(all)
}

// ForgetConsumerOffsets removes the offsets for which forget returns true, except the store's own. A group's offsets in its retry
// topics go with those in their topic, so that they keep nothing from retention. A closed work queue no longer protects its jobs.
// The change is saved like one made by [Store.SetConsumerOffset]. forget may call the store. [ConsumerGroup.Delete] also ends
// jobs and retries.
func (s *Store) ForgetConsumerOffsets(forget func(topic, group string) bool) {
	gone := map[pops.Key]bool{}
	s.core().Progress().Forget(func(topic, group string) bool {
		k := pops.Key{Topic: topic, Name: group}
		gone[k] = forget(topic, group)
		return gone[k]
	})
	s.core().Jobs().ForgetClosed(func(k pops.Key) bool {
		forgotten, isAsked := gone[k]
		return forgotten || !isAsked && forget(k.Topic, k.Name)
	})
	s.core().Groups().Missed.Forget(func(k pops.Key) bool { return gone[k] })
	keepsTopic, losesTopic := map[string]bool{}, map[string]bool{}
	for k, forgotten := range gone {
		if !strings.HasPrefix(k.Topic, names.RetryPrefix) {
			keepsTopic[k.Name], losesTopic[k.Name] = keepsTopic[k.Name] || !forgotten, losesTopic[k.Name] || forgotten
		}
	}
	s.core().Progress().Forget(func(topic, group string) bool {
		k, from := pops.KeyOf(topic, group)
		if from != pops.FromTopic {
			return gone[k]
		}
		return k == k.Pulled() && losesTopic[group] && !keepsTopic[group] // pull consumers have one retry topic for all
	})
}

// SaveConsumerOffsets makes the offsets of all groups durable in config/consumerOffset.json. If
// [Store.SetConsumerOffset] has refused a group since the last call, it saves the others and returns that error.
//
// With [Retention].KeepUnconsumed, a member of package replicated also waits for its group, and fails unless it leads.
func (s *Store) SaveConsumerOffsets() error { return s.core().SaveConsumerOffsets() }
