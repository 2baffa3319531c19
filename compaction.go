package rocketstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// SetCompacted makes a topic keep the last message of each key for good, whatever retention deletes. The key is the whole property
// KEYS, and counts within one queue. An empty body deletes it. Rounds in the background drop the older messages; the others keep
// their queue offsets. The PhysicalOffset and the ID of such a record may not lead into the commit log.
//
// Messages without a key are refused from now on. So is a topic that has one, even as a timer, a delayed message or an open
// transaction, and a topic with an open work queue or open jobs. The setting is durable, and lasts until [Store.DeleteTopic].
// A second call does nothing. docs/embed/compaction.md has the details.
func (s *Store) SetCompacted(topic string) error {
	ctx := context.Background()
	err := cmp.Or(checkPlace(topic, 0, 0), s.checkOpenForWriting())
	switch {
	case err != nil:
	case s.compactor.Has(topic):
		err = s.compactor.Set(ctx, topic)
	case names.IsSystem(topic) || names.OfStore(topic) || names.OfGroup([]byte(topic)) || strings.HasPrefix(topic, names.LightQueuePrefix):
		err = errors.New("it belongs to the store or to a group")
	default:
		if err = s.tiered.CheckInLog(topic, nil); err != nil {
			err = fmt.Errorf("%w, which compaction does not read; trim the queue there, or use a new topic", err)
		} else {
			err = s.compactor.Set(ctx, topic)
		}
	}
	if err != nil {
		return fmt.Errorf("make topic %q compacted: %w", topic, err)
	}
	return nil
}

// Last returns a copy of the newest record of a key in a queue of a compacted topic. It sees every earlier put, and uses an index.
// It reports false if the key is unknown, deleted or trimmed. If that record is damaged, or one that may be it, the error matches
// [ErrCorrupt].
func (s *Store) Last(ctx context.Context, topic string, queueID int32, key string) (r commitlog.Record, ok bool, err error) {
	err = s.checkName(topic, queueID)
	if err == nil {
		err = s.waitQueueWritten(ctx, names.Queue{Topic: topic, ID: queueID})
	}
	if err == nil && !s.compactor.Has(topic) {
		err = compactor.ErrNotCompacted
	}
	if q := s.queues.Lookup(topic, queueID); err == nil && q != nil {
		s.compactor.Prepare(ctx, q)
		s.cuts.RLock()
		defer s.cuts.RUnlock()
		r, ok, err = s.compactor.Last(ctx, q, key)
	}
	if err != nil {
		err = fmt.Errorf("last record of a key in topic %q: %w", topic, err)
	}
	return r, ok, err
}

// Compact runs a round of a compacted topic now, while puts and reads go on. Unlike the rounds in the background, it covers every
// earlier put. A deletion stays as long as it is the last message of its queue, or a loop over [Store.Messages] or [Store.Tail] has
// yet to reach it. It stays for [Compaction].KeepDeletions if that is set; otherwise for a day, and only while a consumer group that has
// begun the queue has yet to reach it. In a group the call concerns only this member.
func (s *Store) Compact(ctx context.Context, topic string) error {
	err := s.checkOpenForWriting()
	if err == nil && !s.compactor.Has(topic) {
		err = s.checkName(topic, 0)
	}
	if err == nil {
		stalled := s.waitWritten(ctx) // a stalled dispatch must not prevent making room
		err = cmp.Or(stalled, s.compactor.Compact(ctx, topic))
	}
	if err != nil {
		return fmt.Errorf("compact topic %q: %w", topic, err)
	}
	return nil
}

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

// sizes returns zeros if the files decide.
func (c *Compaction) sizes() (compactlog.Sizes, error) {
	if c.SegmentSize == 0 && c.QueueSegmentSize == 0 {
		return compactlog.Sizes{}, nil
	}
	return compactlog.SizesFor(c.SegmentSize, c.QueueSegmentSize)
}

func (s *Store) createCompactor() {
	s.compactor = compactor.New(serviceStore{s.writer, s}, compactor.Options{
		FS: s.fsys, Sizes: s.shape.compaction, Every: s.opts.Compaction.Every, Garbage: s.retention.Rules().Garbage(),
		ReadOnly: s.opts.ReadOnly, Removals: s.removals,
		Bounds: s.dispatch.Visibility.Bounds, Sync: s.syncLog, RunJob: s.dispatch.RunJob, EditTopics: s.editTopics, SharedTables: s.role.sharesTables(),
		KeepDeletions: s.opts.Compaction.KeepDeletions, Member: s.role.membership(), Reserve: s.reserve, Logger: s.opts.Logger,
		Others: compactor.Others{CheckNoJobs: s.jobs.CheckUnused, Transactions: s.openTransactions, WithTimers: s.timers.WithIndex, WaitWritten: s.waitWritten},
	})
}
