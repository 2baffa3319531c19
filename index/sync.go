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
	for _, job := range x.syncJobs() {
		err := job.run()
		x.mu.Lock()
		if err == nil {
			job.f.durable = job.full
		} else {
			err = x.fail(fmt.Errorf("sync %s: %w", job.f.path, err))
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

// syncJob is the work that makes one file durable.
type syncJob struct {
	f        *file
	from, to int64 // bytes of entries
	written  bool  // written through this index
	full     bool  // nothing will be written to the file any more
}

// syncJobs returns the work for all files that need a sync, oldest first. Later puts are left to the next sync.
func (x *Index) syncJobs() (jobs []syncJob) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, f := range x.files {
		job := syncJob{f, f.dirtyFrom, f.dirtyTo, f.dirty, f.full()}
		fullButNotDurable := job.full && !f.durable
		needsSync := job.written || fullButNotDurable
		if f.damaged == nil && needsSync {
			f.dirty, f.dirtyFrom, f.dirtyTo = false, 0, 0
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// run syncs entries before the slots that point at them. It syncs a full file as a whole, because an earlier process may
// have been killed before it synced its entries.
func (j syncJob) run() error {
	if j.to > j.from {
		if err := j.f.m.SyncRange(int(j.from), int(j.to-j.from)); err != nil {
			return err
		}
	}
	if j.written {
		if err := j.f.m.SyncRange(0, int(j.f.shape.entryPos(0))); err != nil {
			return err
		}
	}
	if j.full {
		return j.f.h.Sync()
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
