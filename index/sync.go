package index

import (
	"encoding/binary"
	"fmt"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Sync makes all earlier puts durable. Puts and queries may continue meanwhile. The first failure is final, because the
// kernel may have dropped what it could not write: later calls and puts return the same error, and queries still work. In a
// read-only index Sync does nothing.
func (x *Index) Sync() error {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	if err := x.beforeSync(); err != nil || x.opts.ReadOnly {
		return err
	}
	for _, task := range x.syncTasks() {
		err := task.run()
		x.mu.Lock()
		if err == nil {
			task.f.durable = task.full
		} else {
			err = x.fail(fmt.Errorf("sync %s: %w", task.f.path, err))
		}
		x.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// beforeSync returns the reason why nothing can be synced. Like 5.x at a clean stop, it also sets the index count of a last
// file without entries to 1.
func (x *Index) beforeSync() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed || x.failed != nil || x.opts.ReadOnly {
		if x.opts.ReadOnly && !x.closed {
			return nil
		}
		return x.writable()
	}
	if len(x.files) == 0 || !x.rules.countsEmpty {
		return nil
	}
	f := x.files[len(x.files)-1]
	if f.damaged != nil || f.header.Keys() > 0 {
		return nil
	}
	return mappedfile.Guard(f.path, func() error {
		count := f.b[posIndexCount:HeaderSize]
		if binary.BigEndian.Uint32(count) != 0 {
			return nil
		}
		if f.reserved == 0 {
			if err := f.h.Allocate(0, HeaderSize); err != nil {
				return err
			}
		}
		binary.BigEndian.PutUint32(count, 1)
		f.dirty = true
		return nil
	})
}

// syncTask is the work that makes one file durable.
type syncTask struct {
	f        *file
	from, to int64 // bytes of entries
	written  bool  // written through this index
	full     bool  // nothing will be written to the file any more
}

// syncTasks returns the work for all files that need a sync, oldest first. Later puts are left to the next sync.
func (x *Index) syncTasks() (tasks []syncTask) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, f := range x.files {
		task := syncTask{f, f.dirtyFrom, f.dirtyTo, f.dirty, f.full()}
		fullButNotDurable := task.full && !f.durable
		needsSync := task.written || fullButNotDurable
		if f.damaged == nil && needsSync {
			f.dirty, f.dirtyFrom, f.dirtyTo = false, 0, 0
			tasks = append(tasks, task)
		}
	}
	return tasks
}

// run syncs entries before the slots that point at them. It syncs a full file as a whole, because an earlier process may
// have been killed before it synced its entries.
func (t syncTask) run() error {
	if t.to > t.from {
		if err := t.f.m.SyncRange(int(t.from), int(t.to-t.from)); err != nil {
			return err
		}
	}
	if t.written {
		if err := t.f.m.SyncRange(0, int(t.f.shape.entryPos(0))); err != nil {
			return err
		}
	}
	if t.full {
		return t.f.h.Sync()
	}
	return nil
}

// FullThrough returns the end timestamp, in ms, of the newest file for which it and all earlier files are full and synced;
// 0 if there is none. It is the checkpoint's index time: files up to it survive an unclean stop. A file that was already
// full when it was opened counts after the next [Index.Sync]. Files with a damaged header do not count.
func (x *Index) FullThrough() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	t := int64(0)
	for _, f := range x.files {
		if f.damaged != nil {
			continue
		}
		if !f.full() || !f.durable {
			break
		}
		t = f.header.EndTimestamp
	}
	return t
}
