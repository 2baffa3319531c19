package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// SetCompacted is rocketstore.Store.SetCompacted.
func (s *Store) SetCompacted(topic string) error {
	ctx := context.Background()
	err := cmp.Or(CheckPlace(topic, 0, 0), s.CheckOpenForWriting())
	switch {
	case err != nil:
	case s.compactor.Has(topic):
		err = s.compactor.Set(ctx, topic)
	case names.IsSystem(topic) || names.OfStore(topic) || names.OfGroup([]byte(topic)) || strings.HasPrefix(topic, names.LightQueuePrefix):
		err = errors.New("it belongs to the store or to a group")
	case s.Mode().isMember() && s.hasKeptMessages(topic): // the members agree only on what the log has
		err = errors.New("its oldest messages are in kept files, which a broker group does not compact; trim them, or use a new topic")
	default:
		if err = s.tiered.CheckInLog(topic, nil); err != nil {
			err = fmt.Errorf("%w, which compaction does not read; trim the queue there, or use a new topic", err)
		} else {
			err = s.compactor.Set(ctx, topic)
		}
	}
	if err != nil {
		return fmt.Errorf("make topic %.300q compacted: %w", topic, err)
	}
	return nil
}

// Last is rocketstore.Store.Last.
func (s *Store) Last(ctx context.Context, topic string, queueID int32, key string) (r commitlog.Record, ok bool, err error) {
	err = s.CheckName(topic, queueID)
	if err == nil {
		err = s.WaitQueueWritten(ctx, names.Queue{Topic: topic, ID: queueID})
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
		err = fmt.Errorf("last record of a key in topic %.300q: %w", topic, err)
	}
	return r, ok, err
}

// Compact is rocketstore.Store.Compact.
func (s *Store) Compact(ctx context.Context, topic string) error {
	err := s.CheckOpenForWriting()
	if err == nil && !s.compactor.Has(topic) {
		err = s.CheckName(topic, 0)
	}
	if err == nil {
		stalled := s.WaitWritten(ctx) // a stalled dispatch must not prevent making room
		err = cmp.Or(stalled, s.compactor.Compact(ctx, topic))
	}
	if err != nil {
		return fmt.Errorf("compact topic %.300q: %w", topic, err)
	}
	return nil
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
		ReadOnly: s.Mode().OnlyReads(), Removals: s.removals,
		Bounds: s.unremoved, Sync: s.SyncLog, RunTask: s.dispatch.RunTask, EditTopics: s.editTopics, SharedTables: s.sharesTables(),
		KeepDeletions: s.opts.Compaction.KeepDeletions, Member: s.membership(), Reserve: s.reserve, Logger: s.opts.Logger,
		Others: compactor.Others{CheckNoJobs: s.jobs.CheckUnused, Transactions: s.OpenTransactions, WithTimers: s.timers.WithIndex, WaitWritten: s.WaitWritten},
	})
}
