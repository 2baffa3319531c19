package assembly

import (
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/progress"
)

// ConsumerOffset is rocketstore.Store.ConsumerOffset.
func (s *Store) ConsumerOffset(topic, group string, queueID int32) (int64, bool) {
	return s.progress.Offset(topic, group, queueID)
}

// SetOffset is rocketstore.Store.SetConsumerOffset without its checks. It is for a consumer group that exists elsewhere: on a master,
// on a leader, or in a broker's table.
func (s *Store) SetOffset(topic, group string, queueID int32, offset int64) {
	s.progress.SetOffset(topic, group, queueID, offset)
	s.jobs.TrackReset(topic, group, queueID, offset)
}

// ConsumerOffsets returns a copy of all stored offsets in file order, including the store's own: those of
// [names.TransactionGroup], and one of the group CID_RMQ_SYS_ATOMIC_BATCH once a rocketstore.Batch has had offsets or ids.
func (s *Store) ConsumerOffsets() []progress.Offset { return s.progress.List() }

// ConsumedTopics returns the sorted topics for which a group has stored offsets.
func (s *Store) ConsumedTopics(group string) []string { return s.progress.Topics(group) }

// GroupOffsets returns a copy of a group's stored offsets in a topic, by queue id.
func (s *Store) GroupOffsets(topic, group string) map[int32]int64 {
	return s.progress.GroupOffsets(topic, group)
}

// DelayOffsets returns, for each delay level, the queue offset in the schedule topic up to which it is delivered.
// It does not wait for the disk, so readers may not see the newest deliveries yet. After [Store.Sync] they do.
func (s *Store) DelayOffsets() map[int32]int64 { return s.progress.DelayOffsets() }

// SaveConsumerOffsets is rocketstore.Store.SaveConsumerOffsets.
func (s *Store) SaveConsumerOffsets() error {
	if err := s.CheckWritable(); err != nil {
		return err
	}
	if err := s.SaveProgress(); err != nil {
		return err
	}
	if err := s.progress.TakeRefusal(); err != nil || !s.retention.Rules().KeepUnconsumed {
		return err
	}
	return s.ShareOffsets()
}

// SaveProgress saves the progress of groups and services.
func (s *Store) SaveProgress() error {
	if s.leads() {
		s.cuts.RLock()
		err := s.services.each(service.Service.Save)
		s.cuts.RUnlock()
		if err != nil {
			return err
		}
	}
	return s.SaveOffsets()
}

// SaveOffsets saves the progress as it is.
func (s *Store) SaveOffsets() error {
	s.saveMissed() // first, because an offset that has read on no longer shows a loss
	return s.saveState(func() error { return s.progress.Save(s.fsys, s.log) })
}

// SaveOrPostponeProgress is SaveOffsets that leaves the save to the next put if even the reserve has no room.
func (s *Store) SaveOrPostponeProgress() error {
	if err := s.SaveOffsets(); !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	s.progress.SaveBeforePut()
	return nil
}
