package rocketstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// ConsumerProgress is how far a group has read one queue.
type ConsumerProgress struct {
	Topic, Group string
	QueueID      int32
	Offset       int64 // queue offset that the group reads next
}

// ConsumerOffset returns the queue offset that a group reads next, and whether one is stored. See also [Cursor].
func (s *Store) ConsumerOffset(topic, group string, queueID int32) (int64, bool) {
	return s.progress.Offset(topic, group, queueID)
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
// Only this call can move the store's own groups, such as [TransactionGroup].
func (s *Store) SetConsumerOffset(topic, group string, queueID int32, offset int64) {
	var err error
	if offset < FromEnd {
		err = fmt.Errorf("the offset is %d, want 0 or more, FromOldest or FromEnd", offset)
	} else if !names.StoreGroup(group) {
		err = s.progress.CheckGroup(group)
	}
	if err != nil {
		s.opts.Logger.Error("consumer offset not set", "topic", topic, "queue", queueID, "err", err)
		s.progress.RememberRefusal(fmt.Errorf("SetConsumerOffset has refused an offset in topic %q: %w", topic, err))
		return
	}
	if offset == FromEnd {
		info, _ := s.Queue(topic, queueID)
		offset = info.Max
	}
	s.setOffset(topic, group, queueID, offset)
}

func (s *Store) setOffset(topic, group string, queueID int32, offset int64) {
	s.progress.SetOffset(topic, group, queueID, offset)
	s.jobs.TrackReset(topic, group, queueID, offset)
}

// ConsumerOffsets returns a copy of all stored offsets in file order, including the store's own: those of
// [TransactionGroup], and one of the group CID_RMQ_SYS_ATOMIC_BATCH once a [Batch] has had offsets or ids.
func (s *Store) ConsumerOffsets() []ConsumerProgress {
	var all []ConsumerProgress
	for _, o := range s.progress.List() {
		all = append(all, ConsumerProgress(o))
	}
	return all
}

// ConsumerGroups returns the sorted groups that have stored offsets, jobs or an open work queue for a topic.
// A cursor counts from its first commit.
func (s *Store) ConsumerGroups(topic string) []string {
	all := append(s.groups.Jobs.Workers(topic), s.progress.Groups(topic)...)
	slices.Sort(all)
	return slices.Compact(all)
}

// ConsumedTopics returns the sorted topics for which a group has stored offsets.
func (s *Store) ConsumedTopics(group string) []string { return s.progress.Topics(group) }

// GroupOffsets returns a copy of a group's stored offsets in a topic, by queue id.
func (s *Store) GroupOffsets(topic, group string) map[int32]int64 {
	return s.progress.GroupOffsets(topic, group)
}

// ForgetConsumerOffsets removes the offsets for which forget returns true, except the store's own. A group's offsets in its retry
// topics go with those in their topic, so that they keep nothing from retention.
// The change is saved like one made by [Store.SetConsumerOffset]. forget may call the store. [ConsumerGroup.Delete] also ends
// jobs and retries.
func (s *Store) ForgetConsumerOffsets(forget func(topic, group string) bool) {
	gone := map[pops.Key]bool{}
	s.progress.Forget(func(topic, group string) bool {
		k := pops.Key{Topic: topic, Name: group}
		gone[k] = forget(topic, group)
		return gone[k]
	})
	s.groups.Missed.Forget(func(k pops.Key) bool { return gone[k] })
	keepsTopic, losesTopic := map[string]bool{}, map[string]bool{}
	for k, forgotten := range gone {
		if !strings.HasPrefix(k.Topic, names.RetryPrefix) {
			keepsTopic[k.Name], losesTopic[k.Name] = keepsTopic[k.Name] || !forgotten, losesTopic[k.Name] || forgotten
		}
	}
	s.progress.Forget(func(topic, group string) bool {
		k, from := pops.KeyOf(topic, group)
		if from != pops.FromTopic {
			return gone[k]
		}
		return k == k.Pulled() && losesTopic[group] && !keepsTopic[group] // pull consumers have one retry topic for all
	})
}

// DelayOffsets returns, for each delay level, the queue offset in the schedule topic up to which it is delivered.
// It does not wait for the disk, so readers may not see the newest deliveries yet. After [Store.Sync] they do.
func (s *Store) DelayOffsets() map[int32]int64 { return s.progress.DelayOffsets() }

// SaveConsumerOffsets makes the offsets of all groups durable in config/consumerOffset.json. If
// [Store.SetConsumerOffset] has refused a group since the last call, it saves the others and returns that error.
//
// With [Retention].KeepUnconsumed, a member of package replicated also waits for its group, and fails unless it leads.
func (s *Store) SaveConsumerOffsets() error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	if err := s.saveProgress(); err != nil {
		return err
	}
	if err := s.progress.TakeRefusal(); err != nil || !s.retention.Rules().KeepUnconsumed {
		return err
	}
	return s.role.shareOffsets()
}

// saveProgress saves the progress of groups and services.
func (s *Store) saveProgress() error {
	if s.role.leads() {
		s.cuts.RLock()
		err := s.services.each(service.Service.Save)
		s.cuts.RUnlock()
		if err != nil {
			return err
		}
	}
	return s.saveOffsets()
}

// saveOffsets saves the progress as it is.
func (s *Store) saveOffsets() error {
	s.saveMissed() // first, because an offset that has read on no longer shows a loss
	return s.saveState(func() error { return s.progress.Save(s.fsys, s.log) })
}

// saveOrPostponeProgress is saveOffsets that leaves the save to the next put if even the reserve has no room.
func (s *Store) saveOrPostponeProgress() error {
	if err := s.saveOffsets(); !errors.Is(err, ErrDiskFull) {
		return err
	}
	s.progress.SaveBeforePut()
	return nil
}
