package compactor

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"syscall"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
)

// Errors about the policy of a topic.
var (
	ErrNotCompacted = errors.New("the topic is not compacted; call SetCompacted first")
	// ErrTableOwned is the result of [Options].EditTopics if the table is not the store's.
	ErrTableOwned = errors.New("the program keeps the table of topics in Options.Tables: set the attribute " +
		compactlog.PolicyAttribute + "=" + compactlog.PolicyCompaction + " there, and call SaveTable")
)

// Follow takes the policies from a table that was just saved. It waits only if a topic has files left over.
func (s *Service) Follow(table *config.Topics) error {
	if s.opts.Member != nil { // the group has called Agree
		return nil
	}
	topics := compacted.In(table)
	err := each(s.all(), func(q *queue) error {
		if !q.unchecked.Load() || !slices.Contains(topics, q.name.Topic) {
			return nil
		}
		return s.Pause(context.Background(), q.takeOver)
	})
	if err == nil {
		s.setTopics(topics)
	}
	return err
}

func (s *Service) setTopics(topics []string) {
	s.store.Encoder().Compacted.Set(topics, s.Sizes().MaxRecord())
	if len(topics) > 0 {
		s.use()
	}
}

// Set makes a topic compacted, and copies the messages that it has.
func (s *Service) Set(ctx context.Context, topic string) error {
	if s.Has(topic) {
		return s.saveAgain()
	}
	err := s.Admit(ctx, []string{topic}, func() error {
		return s.editTopics(func(table *config.Topics) bool {
			s.enter(table, topic)
			return true
		})
	})
	if err != nil {
		return err
	}
	return s.Checkpoint(ctx)
}

// saveAgain makes the present policies durable after a failed deletion.
func (s *Service) saveAgain() error {
	if !s.unsaved.Swap(false) {
		return nil
	}
	err := s.editTopics(func(*config.Topics) bool { return true })
	if err != nil {
		s.unsaved.Store(true)
	}
	return err
}

// enterAll enters all compacted topics, because the table may have been lost.
func (s *Service) enterAll(table *config.Topics) (changed bool) {
	for _, topic := range s.Topics() {
		changed = s.enter(table, topic) || changed
	}
	return changed
}

// enter gives a topic its policy, and enough queues for RocketMQ to serve them all.
func (s *Service) enter(table *config.Topics, topic string) (changed bool) {
	return compacted.Enter(table, topic, s.queueCount(topic))
}

func (s *Service) queueCount(topic string) int32 {
	queues := int32(1)
	for q := range s.store.Reader().Queues(topic) {
		queues = max(queues, q.ID()+1)
	}
	return queues
}

// Describe returns what the deletion of a topic must record about its compaction, or "".
func (s *Service) Describe(topic string) string {
	if !s.Has(topic) {
		return ""
	}
	was := compacted.Deleted{Topic: topic, Queues: s.queueCount(topic), Oldest: s.store.Reader().Dispatched()}
	for _, q := range s.queuesOf(topic) {
		logged, loggedEnd := q.logged()
		first, end := q.Widen(0, loggedEnd)
		if first >= end {
			continue
		}
		if inCommitLog := logged <= first && first < loggedEnd; !inCommitLog {
			was.Oldest = -1
		} else {
			u, _ := q.source().Get(first) // after a failure the oldest possible offset counts
			was.Oldest = min(was.Oldest, u.PhysicalOffset)
		}
	}
	return was.Text()
}

// Undelete makes a topic compacted again, before a cut takes back its deletion.
func (s *Service) Undelete(was compacted.Deleted) error {
	if s.Has(was.Topic) {
		return s.saveAgain()
	}
	return s.editTopics(func(table *config.Topics) bool { return compacted.Enter(table, was.Topic, was.Queues) })
}

// listQueues enters new queues into the table, unless a broker does that.
func (s *Service) listQueues() error {
	fresh := slices.DeleteFunc(s.compacted(), func(q *queue) bool { return q.listed.Load() })
	if len(fresh) == 0 || s.opts.SharedTables {
		return nil
	}
	err := s.opts.EditTopics(s.enterAll)
	for _, q := range fresh {
		q.listed.Store(err == nil)
	}
	return err
}

// Delete lets write store the deletion of a topic durably. Then it removes the topic's policy, and last its files. RocketMQ
// would serve a part of the files while the policy lasts.
func (s *Service) Delete(ctx context.Context, topic string, write func() error) error {
	ends := map[*queue]int64{} // a compaction log may have messages that the commit log has lost
	for _, q := range s.queuesOf(topic) {
		ends[q] = q.copied()
		q.deleting.Add(1)
	}
	release := sync.OnceFunc(func() {
		for q := range ends {
			q.deleting.Add(-1)
		}
	})
	defer release()
	if err := write(); err != nil {
		return err
	}
	if len(ends) == 0 && !s.Has(topic) {
		return nil
	}
	remove := func(f func(*queue) error) error {
		return s.rewriting.Do(ctx, func() error { return each(s.queuesOf(topic), f) })
	}
	removePolicy := func() error {
		if !s.Has(topic) {
			return nil
		}
		err := s.editTopics(func(table *config.Topics) bool {
			table.Table.Delete(topic)
			return true
		})
		if err == nil || errors.Is(err, ErrTableOwned) {
			return nil
		}
		s.unsaved.Store(true)
		return err
	}
	failed := removePolicy()
	release()
	err := remove(func(q *queue) error {
		if !s.Has(topic) { // the commit log has all that came later
			return q.remove(ctx, math.MaxInt64, true)
		}
		return q.remove(ctx, max(ends[q], q.floor()), true)
	})
	if err != nil || !errors.Is(failed, syscall.ENOSPC) {
		return errors.Join(failed, err)
	}
	if err := removePolicy(); err != nil { // a full disk has room now
		return err
	}
	return remove(func(q *queue) error { return q.followRemovals(ctx) })
}
