package rocketstore

import (
	"context"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
)

// SetCompacted makes a topic keep the last message of each key for good, whatever retention deletes. The key is the whole property
// KEYS, and counts within one queue. An empty body deletes it. Rounds in the background drop the older messages; the others keep
// their queue offsets. The PhysicalOffset and the ID of such a record may not lead into the commit log.
//
// Messages without a key are refused from now on. So is a topic that has one, even as a timer, a delayed message or an open
// transaction, and a topic with an open work queue or open jobs. The setting is durable, and lasts until [Store.DeleteTopic].
// A second call does nothing. docs/embed/compaction.md has the details.
func (s *Store) SetCompacted(topic string) error { return s.core().SetCompacted(topic) }

// Last returns a copy of the newest record of a key in a queue of a compacted topic. It sees every earlier put, and uses an index.
// It reports false if the key is unknown, deleted or trimmed. If that record is damaged, or one that may be it, the error matches
// [ErrCorrupt].
func (s *Store) Last(ctx context.Context, topic string, queueID int32, key string) (r commitlog.Record, ok bool, err error) {
	return s.core().Last(ctx, topic, queueID, key)
}

// Compact runs a round of a compacted topic now, while puts and reads go on. Unlike the rounds in the background, it covers every
// earlier put. A deletion stays as long as it is the last message of its queue, or a loop over [Store.Messages] or [Store.Tail] has
// yet to reach it. It stays for [Compaction].KeepDeletions if that is set; otherwise for a day, and only while a consumer group that has
// begun the queue has yet to reach it. In a group the call concerns only this member.
func (s *Store) Compact(ctx context.Context, topic string) error { return s.core().Compact(ctx, topic) }

// Compaction configures compacted topics.
type Compaction struct {
	// Every is the time between two rounds, and before the first. Default 15 minutes. Java: compactionScheduleInternal.
	Every time.Duration
	// KeepDeletions is how long a deletion stays after the round that has dropped its key's value, so that slow readers get it.
	// Below 0 means not at all. Default: a day, and see [Store.Compact]. Under Retention.MaxDisk, many deletions may go sooner.
	KeepDeletions time.Duration
	// SegmentSize and QueueSegmentSize are about the lengths of the files in bytes; see [compactlog.SizesFor]. A message must fit into
	// one segment. Existing files keep their sizes; unless those are 100 and 10 MiB, other values here are an error. Default: the
	// sizes that the store last had, or else 100 and 10 MiB. Java: compactionMappedFileSize, compactionCqMappedFileSize.
	SegmentSize, QueueSegmentSize int64
}
