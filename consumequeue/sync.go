package consumequeue

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// markDirty adds the queue to the list of queues to sync.
func (q *Queue) markDirty() {
	if q.dirty.Load() || q.dirty.Swap(true) {
		return
	}
	t := q.table
	t.dirtyMu.Lock()
	t.dirty = append(t.dirty, q)
	t.dirtyMu.Unlock()
}

// Sync makes units durable. It syncs each queue that was written since its last sync, if at least leastPages pages of 4096
// bytes are dirty or a file is full; 0 means everything. If a queue fails, Sync still syncs the others. A failure is final:
// the queue fails again at every later Sync. With 0 and hundreds of queues, it syncs their whole file system if it can.
func (t *Table) Sync(leastPages int) error {
	t.syncMu.Lock()
	defer t.syncMu.Unlock()
	t.dirtyMu.Lock()
	todo := t.dirty
	t.dirty, t.spare = t.spare[:0], nil
	t.dirtyMu.Unlock()

	var first error
	again := todo[:0]
	for _, q := range todo {
		q.dirty.Store(false) // before the sync, because later writes mark the queue again
	}
	synced := t.syncTogether(todo, leastPages)
	for i, q := range todo {
		var err error
		switch {
		case q.patched.Swap(false): // Flushed and Written do not tell whether there is more to sync
			err = q.Sync(0)
		case synced == nil || !synced[i]:
			err = q.Sync(leastPages)
		default:
			q.unmapAgain()
		}
		t.steps.Add(1)
		if q.removed.Load() {
			continue
		}
		first = cmp.Or(first, err)
		if synced := err == nil && q.segs.Flushed() >= q.segs.Written(); synced {
			continue
		}
		if listed := q.dirty.Swap(true); !listed {
			again = append(again, q)
		}
	}
	t.dirtyMu.Lock()
	t.dirty = append(t.dirty, again...)
	t.dirtyMu.Unlock()
	clear(todo)
	t.spare = todo
	return first
}

// syncTogetherFrom is the number of queues from which one sync of the file system is faster. That sync also waits for the data
// of other programs.
const syncTogetherFrom = 256

// syncTogether syncs many queues in one step and reports which ones. It returns nil if that would not be faster.
func (t *Table) syncTogether(queues []*Queue, leastPages int) []bool {
	if leastPages > 0 || len(queues) < syncTogetherFrom {
		return nil
	}
	files := make([]*mappedfile.Queue, len(queues))
	for i, q := range queues {
		files[i] = q.segs
	}
	return mappedfile.SyncTogether(t.fsys, files)
}

// Close closes all queues without a sync. It may be called twice.
func (t *Table) Close() error {
	return t.end((*Queue).close)
}

// Abandon closes all queues as a crash would: it syncs nothing and removes nothing.
func (t *Table) Abandon() error {
	return t.end(func(q *Queue) error { return q.segs.Abandon() })
}

func (t *Table) end(end func(*Queue) error) error {
	var errs []error
	for q := range t.All() {
		if err := end(q); err != nil {
			errs = append(errs, fmt.Errorf("close queue %s/%d: %w", q.topic, q.id, err))
		}
		t.steps.Add(1)
	}
	return errors.Join(errs...)
}

// Activity returns a number that grows with each queue that the table has synced or closed. It never blocks, so it tells a slow
// [Table.Sync] from one that hangs.
func (t *Table) Activity() int64 { return t.steps.Load() }

// close closes the queue's files. Later use of the queue returns [mappedfile.ErrClosed].
func (q *Queue) close() error { return q.segs.Close() }

// Remove removes a queue from the table, closes it, and deletes its files and its folder, and the topic's folder if it is
// empty. Folders that contain unknown files stay, together with these files.
func (t *Table) Remove(q *Queue) error {
	if t.opts.ReadOnly {
		return fmt.Errorf("remove queue %s/%d: %w", q.topic, q.id, mappedfile.ErrReadOnly)
	}
	t.mu.Lock()
	if t.topics[q.topic][q.id] == q {
		t.order.Delete(q)
		delete(t.topics[q.topic], q.id)
		if len(t.topics[q.topic]) == 0 {
			delete(t.topics, q.topic)
		}
	}
	q.removed.Store(true) // under the lock, so that a caller who finds the queue without the lock sees this
	t.mu.Unlock()
	if err := q.segs.Destroy(); err != nil {
		return fmt.Errorf("remove queue %s/%d: %w", q.topic, q.id, err)
	}
	for _, dir := range []string{q.dir, path.Dir(q.dir)} {
		if gone, err := t.removeIfEmpty(dir); err != nil || !gone {
			return err
		}
	}
	return nil
}

// removeIfEmpty removes a folder without entries and reports whether it is gone. Earlier removals in the folder are durable
// in either case.
func (t *Table) removeIfEmpty(dir string) (bool, error) {
	entries, err := t.fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("list %s: %w", dir, err)
	}
	if len(entries) > 0 {
		return false, t.fsys.SyncDir(dir)
	}
	if err := t.fsys.Remove(dir); err != nil {
		return false, fmt.Errorf("remove %s: %w", dir, err)
	}
	return true, t.fsys.SyncDir(path.Dir(dir))
}
