package mappedfile

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// SyncTogether has the effect of Sync(0) on many distinct queues of fsys, with one sync of their file system. It reports
// for each queue whether it was synced. The caller must call [Queue.Sync] for the others, which also finds the file that
// caused a failure. Concurrent calls must not share queues.
func SyncTogether(fsys FS, queues []*Queue) (synced []bool) {
	synced = make([]bool, len(queues))
	device, ok := fsys.(safefile.Device)
	if !ok {
		return synced
	}
	// Read the positions first: the sync may miss later appends.
	points := make(map[int]syncPoint, len(queues))
	for i, q := range queues {
		q.syncMu.Lock()
		if !q.canSyncWith(device) {
			q.syncMu.Unlock()
			continue
		}
		points[i] = q.currentSyncPoint()
	}
	if len(points) == 0 {
		return synced
	}
	err := device.SyncDevice()
	for i, point := range points {
		q := queues[i]
		synced[i] = err == nil && q.failure() == nil
		if synced[i] {
			q.markSynced(point)
		}
		q.syncMu.Unlock()
	}
	return synced
}

// syncPoint is what a sync of the file system covers of one queue.
type syncPoint struct {
	end   int64
	fresh []*segment
}

// canSyncWith reports whether a sync of the device is all that the queue needs. The caller holds syncMu.
func (q *Queue) canSyncWith(device safefile.Device) bool {
	if q.writable() != nil || q.opts.Mode == Staged || q.anyDirty.Load() {
		return false
	}
	q.onDevice = q.onDevice || device.OnDevice(q.dir)
	return q.onDevice
}

func (q *Queue) currentSyncPoint() syncPoint {
	end := q.committed.Load()
	q.freshMu.Lock()
	defer q.freshMu.Unlock()
	return syncPoint{end, slices.Clone(q.fresh)}
}

// markSynced records that p is durable. The caller has held syncMu since it read p.
func (q *Queue) markSynced(p syncPoint) {
	q.freshMu.Lock()
	defer q.freshMu.Unlock()
	q.fresh = slices.DeleteFunc(q.fresh, func(s *segment) bool { return slices.Contains(p.fresh, s) })
	if len(p.fresh) > 0 && len(q.fresh) == 0 {
		q.newDirs = false
		q.anyFresh.Store(len(q.takenBack) > 0)
	}
	q.flushed.Store(p.end)
	q.syncs.Add(1)
}
