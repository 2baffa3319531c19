package rocketstore

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Cursor is the position of a consumer group in one queue. The store keeps it in config/consumerOffset.json, so a broker
// that opens the directory continues at the same message.
//
// Commit each record after handling it, and every message is handled at least once. A cursor does not share out
// messages: give each queue one reader per group. Its methods may be called from many goroutines.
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

// Messages is [Store.Messages] from where the group stopped. Reading does not move the cursor. If the position is outside
// the queue, the first value is an [*OffsetError], as in [Store.Tail].
func (c Cursor) Messages() iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		from := c.Offset()
		info, err := c.store.queueInfo(context.Background(), c.queue)
		if err != nil {
			yield(commitlog.Record{}, err)
			return
		}
		info.Min = c.store.firstFor(c.store.queues.Lookup(info.Topic, info.QueueID), from, info.Min)
		outside := from != FromOldest && c.store.misses(info, from) || c.store.pastEnd(info, from)
		if outside && !yield(commitlog.Record{}, &OffsetError{info, from}) {
			return
		}
		for e, err := range c.store.entries(c.queue, from) {
			e.record.QueueOffset = e.offset // a light queue has offsets of its own
			if !yield(e.record, err) {
				return
			}
		}
	}
}

// Tail is [Store.Tail] from where the group stopped. Reading does not move the cursor.
func (c Cursor) Tail(ctx context.Context) iter.Seq2[commitlog.Record, error] {
	return func(yield func(commitlog.Record, error) bool) {
		c.store.Tail(ctx, c.queue.Topic, c.queue.ID, c.Offset())(yield)
	}
}

// Commit marks r and all earlier records of the queue as handled. It never moves the cursor back;
// [Store.SetConsumerOffset] does.
//
// Commit does not wait for the disk. The position is saved every 10 seconds, by [Store.Close] and by
// [Store.SaveConsumerOffsets]. After a crash the group reads again from the last saved position.
func (c Cursor) Commit(r commitlog.Record) error {
	if err := c.store.checkOpenForWriting(); err != nil {
		return err
	}
	light := strings.HasPrefix(c.queue.Topic, names.LightQueuePrefix) // holds records of other topics
	switch err := c.store.progress.CheckGroup(c.group); {
	case err != nil:
		return fmt.Errorf("commit: %w", err)
	case len(r.Topic) == 0 || !light && (string(r.Topic) != c.queue.Topic || r.QueueID != c.queue.ID):
		return fmt.Errorf("commit: the record belongs to topic %q, queue %d, but the cursor reads topic %q, queue %d",
			r.Topic, r.QueueID, c.queue.Topic, c.queue.ID)
	}
	c.store.progress.RaiseOffset(c.queue.Topic, c.group, c.queue.ID, r.QueueOffset+1)
	return c.store.checkOpenForWriting() // a concurrent Close may have saved the offsets already
}

// Lag returns how many queue offsets the group has yet to commit. Deleted messages do not count, nor does a gap at the end
// of the queue. The result is never negative.
func (c Cursor) Lag(ctx context.Context) (int64, error) {
	info, err := c.store.queueInfo(ctx, c.queue)
	_, end := c.store.stored(c.store.queues.Lookup(info.Topic, info.QueueID))
	return max(0, min(end, info.Max)-max(info.Min, c.Offset())), err
}
