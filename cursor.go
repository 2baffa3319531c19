package rocketstore

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Cursor is the position of a consumer group in one queue. The store keeps it in config/consumerOffset.json, so a broker
// that opens the directory continues at the same message.
//
// Commit each record after handling it, and every message is handled at least once. A cursor does not share out
// messages: give each queue one reader per group. Its methods may be called from many goroutines.
//
// Its loops obey the [ConsumerGroup]: they keep to its rate, and continue at the new position after a reset.
//
// Reading does not move the cursor, except past a gap. If retention or a trim has deleted messages that the group has not read, a loop
// yields one [*OffsetError] whose Offset is below its Min, and commits Min. So the loop, or the next one, gets the messages that are left.
type Cursor struct {
	store *Store
	group string
	queue names.Queue
}

// Cursor returns the position of a group in a queue. Neither has to exist yet, and nothing is stored before a commit.
// [Store.SetConsumerOffset] says which names a group can have.
func (s *Store) Cursor(topic, group string, queueID int32) Cursor {
	return Cursor{s, group, names.Queue{Topic: topic, ID: queueID}}
}

// Offset returns the queue offset that the group reads next, or [FromOldest] if the group has never committed.
func (c Cursor) Offset() int64 {
	if at, ok := c.store.ConsumerOffset(c.queue.Topic, c.group, c.queue.ID); ok && at >= 0 {
		return at
	}
	return FromOldest
}

// Messages is [Store.Messages] from where the group stopped. It yields an [*OffsetError] for a gap, and for a position past the end
// of the queue. The loop ends when the group is paused.
func (c Cursor) Messages() iter.Seq2[commitlog.Record, error] {
	return c.loop(context.Background(), c.messages, false)
}

func (c Cursor) messages(ctx context.Context) iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		next := c.Offset()
		if _, err := c.store.queueInfo(ctx, c.queue); err != nil {
			yield(commitlog.Record{}, err)
			return
		}
		if outside := c.outside(next); outside != nil {
			if !yield(commitlog.Record{}, outside) {
				return
			}
			next = max(next, outside.Min)
		}
		for e, err := range c.store.core().Entries(c.queue, next) {
			if e.Offset > next { // deletion may have overtaken the loop
				if outside := c.outside(next); outside != nil && !yield(commitlog.Record{}, outside) {
					return
				}
			}
			next = max(next, e.Offset+1)
			e.Record.QueueOffset = e.Offset // a light queue has offsets of its own
			if !yield(e.Record, err) {
				return
			}
		}
		if gap := c.outside(next); gap != nil && gap.Offset < gap.Min {
			yield(commitlog.Record{}, gap)
		}
	}
}

// outside returns the error for a reader at a queue offset who has missed messages or would miss the next one, or nil.
func (c Cursor) outside(at int64) *OffsetError {
	s, info := c.store, QueueInfo{Topic: c.queue.Topic, QueueID: c.queue.ID}
	q := s.core().Queues().Lookup(info.Topic, info.QueueID)
	info.Min, info.Max = s.core().Visible(q)
	info.Min = s.core().FirstFor(q, at, info.Min)
	missed := at != FromOldest && s.misses(info, at)
	if missed || s.pastEnd(info, at) {
		return &OffsetError{info, at}
	}
	return nil
}

// Tail is [Store.Tail] from where the group stopped. It waits while the group is paused.
func (c Cursor) Tail(ctx context.Context) iter.Seq2[commitlog.Record, error] {
	return c.loop(ctx, c.tail, true)
}

func (c Cursor) tail(ctx context.Context) iter.Seq2[commitlog.Record, error] {
	return c.store.Tail(ctx, c.queue.Topic, c.queue.ID, c.Offset())
}

// loop yields what read finds as the group allows, and calls it again after each reset.
func (c Cursor) loop(ctx context.Context, read func(context.Context) iter.Seq2[commitlog.Record, error], patient bool) iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		err := c.store.core().Progress().CheckGroup(c.group) // it could never commit, so each loop would repeat the first record

		if err == nil && len(c.queue.Topic) > names.MaxQueueTopic { // before it is copied into a key
			err = c.store.core().CheckName(c.queue.Topic, c.queue.ID)
		}
		if err == nil {
			err = followResets(ctx, func(ctx context.Context, interrupt context.CancelCauseFunc) error {
				loop := c.beginLoop(interrupt, yield)
				defer loop.End()
				return loop.pass(ctx, read(ctx), patient)
			})
		}
		if err != nil {
			yield(commitlog.Record{}, err)
		}
	}
}

// Commit marks r and all earlier records of the queue as handled. It never moves the cursor back;
// [Store.SetConsumerOffset] does. It ignores a record that a loop has yielded before a reset or the deletion of the group, and not since.
//
// Commit does not wait for the disk. The position is saved every 10 seconds, by [Store.Close] and by
// [Store.SaveConsumerOffsets]. After a crash the group reads again from the last saved position.
func (c Cursor) Commit(r commitlog.Record) error {
	if err := c.store.core().CheckOpenForWriting(); err != nil {
		return err
	}
	if err := c.store.core().Progress().CheckGroup(c.group); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	light := strings.HasPrefix(c.queue.Topic, names.LightQueuePrefix) // holds records of other topics
	sameQueue := string(r.Topic) == c.queue.Topic && r.QueueID == c.queue.ID
	belongs := light || sameQueue
	if len(r.Topic) == 0 || !belongs {
		return fmt.Errorf("commit: the record belongs to topic %.300q, queue %d, but the cursor reads topic %.300q, queue %d",
			r.Topic, r.QueueID, c.queue.Topic, c.queue.ID)
	}
	c.store.core().Groups().Raise(c.queueKey(), r.QueueOffset+1)
	return c.store.core().CheckOpenForWriting() // a concurrent Close may have saved the offsets already
}

// Lag returns how many queue offsets the group has yet to commit, plus its open jobs and their retries. Deleted messages do not
// count, nor do those that a repair or a cut has taken. The result is never negative.
func (c Cursor) Lag(ctx context.Context) (int64, error) {
	if _, err := c.store.queueInfo(ctx, c.queue); err != nil {
		return 0, err
	}
	return c.store.core().Groups().Lag(ctx, c.queueKey().Key, c.queue.ID)
}

func (c Cursor) queueKey() pops.GroupQueueKey {
	return pops.Key{Topic: c.queue.Topic, Name: c.group}.Queue(pops.FromTopic, c.queue.ID)
}
