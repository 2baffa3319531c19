package removals

import (
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
)

// raiseArchiveFloor applies a removal. The caller holds mu.
func (k *Service) raiseArchiveFloor(q *consumequeue.Queue, e *catalog.Entry) error {
	start, _ := k.store.Reader().Bounds()
	floor := k.archived[q]
	err := floor.Raise(q, *e, start)
	k.archived[q] = floor
	return err
}

// ArchiveFloor returns the queue offset below which an archive must serve nothing, and the physical offset of the last removal.
// The service forgets both some time after that record has expired. The queue may be nil.
func (k *Service) ArchiveFloor(q *consumequeue.Queue) (floor, physical int64) {
	if k.lastRemoval.Load() == 0 {
		return 0, 0
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	f := k.archived[q]
	return f.Before, f.Last
}

// EndsWithDeletion is [catalog.Table.EndsWithDeletion] for a queue that ends at a queue offset. The queue may be nil.
func (k *Service) EndsWithDeletion(q *consumequeue.Queue, end int64) bool {
	if k.lastRemoval.Load() == 0 || q == nil {
		return false
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.table.EndsWithDeletion(q.Topic(), k.archived[q], end)
}

// served is bounds with the archive of the queue.
func (k *Service) served(q *consumequeue.Queue) (first, end int64) {
	first, end = k.bounds(q)
	if k.opts.Widen == nil {
		return first, end
	}
	return k.opts.Widen(q, first, end)
}

// RenewFloors applies the removals to the queues without a record in the log, which only a group or an archive knows.
func (k *Service) RenewFloors() error {
	k.following.Lock()
	defer k.following.Unlock()
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.raiseFloors(k.table.Removals())
}
