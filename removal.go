package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Trim removes the oldest messages of one queue, while [Store.Truncate] removes the newest of the whole log. A message goes if its
// queue offset is less than before. Reads and queries no longer find it, and the queue's Min rises. Its jobs end, but consumer
// offsets and retry copies stay. An offset past the end of the queue returns an [*OffsetError]; one below Min changes nothing.
//
// Trim writes a record and waits for the disk, under any sync policy. After an error the messages may or may not be removed:
// call it again. The bytes stay until a segment and all older ones hold nothing live. The store then deletes it, even without
// a [Retention]. RocketMQ ignores the record, and serves the messages until then.
func (s *Store) Trim(ctx context.Context, topic string, queueID int32, before int64) error {
	err := s.core().Remove(ctx, assembly.CheckPlace(topic, queueID, before), topic, func() error {
		info, _ := s.Queue(topic, queueID)
		if s.pastEnd(info, before) {
			return cmp.Or[error](s.core().Removals().Trim(ctx), &OffsetError{info, before}) // only a leader knows the end
		}
		return s.core().Removals().Trim(ctx, catalog.Entry{Kind: catalog.Trim, Name: topic, QueueID: queueID, Before: before})
	})
	if err != nil {
		return fmt.Errorf("trim: %w", err)
	}
	return nil
}

// DeleteTopic removes a topic's messages as [Store.Trim] does, together with its consumer offsets, its jobs, and the timed and
// delayed messages that wait for it. The topic and its retry topics leave config/topics.json, unless that is one of [Options].Tables.
// Deleting an unknown topic is not an error.
//
// The next put makes the topic again, and its queues continue at their old offsets. So does the commit of a transaction that is
// still open. Dead letters belong to their groups and stay. A compacted topic loses its files, and is an ordinary one afterwards.
func (s *Store) DeleteTopic(ctx context.Context, topic string) error {
	return s.core().DeleteTopic(ctx, topic)
}

// ExpireOptions select what [Store.Expire] deletes.
type ExpireOptions struct {
	// OlderThan deletes segments whose youngest record was stored at least this long ago. Default: Retention.MaxAge.
	OlderThan time.Duration
	// MaxBytes deletes segments while the commit log is larger than this. Default: Retention.MaxBytes.
	MaxBytes int64
	// Files limits the number of commit log segments to delete. Default: no limit.
	Files int
	// Force overrides what groups keep, also the unread jobs of work queues, and copies what is [Owed] at any price. What cannot be copied is lost:
	// under Retention.NoKeptFiles, on a full disk, or an open transaction of 3.1.
	Force bool
	// DryRun only reports what would be deleted. It also works on a read-only store. It does not foresee the trims of
	// the rules of single topics.
	DryRun bool
}

// Expired lists what was deleted, or what a dry run would delete.
type Expired struct {
	LogStart int64         // physical offset at which the log starts afterwards
	Files    []ExpiredFile // in order of deletion: commit log and kept files, queues, index, redo log, state table
	Queues   []string      // folders of the removed queues, relative to the store
	Bytes    int64         // total length of Files; sparse files free less, and new kept files take some
	Messages int64         // queue offsets that are no longer readable, over all queues
	Kept     Owed          // pending messages in the segments that were due, but have stayed
	Dropped  Owed          // pending messages that were deleted by force
	KeptFor  string        // the topic@group for which [Retention].KeepUnconsumed keeps old segments, the live copy, "the backup", or ""
}

// Owed counts messages that the store has accepted, but that no consumer could read yet, and ids that it must remember.
type Owed struct {
	Delayed      int64 // they wait for a delay level, or in the timer
	Transactions int64 // they are neither committed nor rolled back
	IDs          int64 // of [Batch.IfNew], within [Options].DedupWindow
	Jobs         int64 // of work queues and POP: in flight, waiting for another attempt, or dead letters that no limit on size may take
}

// ExpiredFile is one deleted file.
type ExpiredFile struct {
	Name  string // path in the store
	Bytes int64  // its length
}

// Expire frees disk by deleting the oldest commit log segments, while [Store.Trim] removes messages of one queue. It works at any
// hour, and copies what must stay as [Retention] describes. Then it deletes the queue, index and transaction files that refer only
// to deleted records, and removes empty queues. What removals have left dead is always due, and the rules of single
// topics and of groups apply.
//
// The minimum offsets of queues rise; below them [Store.Get] returns OffsetTooSmall. Borrowed records stay valid until
// they are released. A crash at any point is safe. If ctx ends, the result lists what was deleted so far.
func (s *Store) Expire(ctx context.Context, o ExpireOptions) (Expired, error) {
	switch {
	case s.core().IsClosed():
		return Expired{}, ErrClosed
	case s.core().Mode().OnlyReads() && !o.DryRun:
		return Expired{}, mappedfile.ErrReadOnly
	}
	err := s.core().WaitReadable(ctx) // a stalled dispatch must not prevent making room
	if ctx.Err() != nil || errors.Is(err, ErrClosed) {
		return Expired{}, cmp.Or(ctx.Err(), err)
	}
	r, err := s.core().Retention().Expire(ctx, retention.Request(o))
	done := Expired{LogStart: r.LogStart, Queues: r.Queues, Bytes: r.Bytes, Messages: r.Messages, Kept: Owed(r.Kept), Dropped: Owed(r.Dropped), KeptFor: r.KeptFor}
	for _, f := range r.Files {
		done.Files = append(done.Files, ExpiredFile(f))
	}
	return done, err
}
