package tiered

import (
	"errors"
	"fmt"
	"syscall"
)

const waysOut = "If they go, a returning RocketMQ destroys the queue's tiered copy. Let RocketMQ upload them; or, if it will not " +
	"return, set tieredIgnoreUploads=true (Retention.IgnoreUploads, or expire --ignore-uploads)"

// CheckUploaded returns an error if deleting the log before a physical offset would take the next message that RocketMQ
// has to upload. That does not matter for a queue whose tiered copy is empty, or has lost its connection already.
func (s *Storage) CheckUploaded(before int64) error {
	if s == nil {
		return nil
	}
	if s.notFound != nil {
		return fmt.Errorf("old segments stay, because they may have messages that are not uploaded: %w. %s", s.notFound, waysOut)
	}
	for _, n := range s.dir.names {
		q := s.of(s.store.Queues.Lookup(n.Topic, n.QueueID))
		if q == nil {
			continue
		}
		_, next := q.uploads.unitBounds()
		first, end := q.bounds()
		localFirst, _ := q.local.Bounds()
		if next = min(next, end); first == end || next < localFirst {
			continue
		}
		if after, err := q.local.MinFor(before); err != nil {
			return err
		} else if after > next {
			return fmt.Errorf("old segments stay, because the messages of %s from offset %d on are not uploaded to tiered storage. %s", n, next, waysOut)
		}
	}
	return nil
}

// SaveFloors writes all removals to [FloorsFile], where they outlive their records. On a full disk they stay in memory until a
// later call, because deletion must go on.
func (s *Storage) SaveFloors() error {
	if s == nil {
		return nil
	}
	for local := range s.store.Queues.All() {
		n, f := nameOf(local), floor{Time: s.store.Now()}
		if q := s.of(local); q != nil {
			if f.Offset = q.removed(); f.Offset > q.uploads.floor.Load() {
				f.Time = max(f.Time, q.uploads.firstTime)
				s.floors.raise(n, f, &q.uploads.floor)
			}
		}
	}
	if err := s.floors.save(s.fsys); err != nil && !errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("save %s: %w", FloorsFile, err)
	}
	return nil
}
