package mappedfile

import (
	"errors"
	"path"

	"github.com/rocketstore/rocketstore/internal/sys/invariant"
	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// Sync makes all earlier writes durable if at least leastPages pages of 4096 bytes are dirty, or a segment is full. With 0
// it syncs any amount. It first commits [Staged] bytes and syncs the names and lengths of new segments. Concurrent appends
// may or may not be covered.
//
// A failure is final: every later Sync and Append returns it. The exception is a lack of descriptors or mappings that
// keeps a sync from starting.
func (q *Queue) Sync(leastPages int) error {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	if err := q.writable(); err != nil {
		return err
	}
	if q.opts.Mode == Staged {
		if err := q.Commit(); err != nil {
			return err
		}
	}
	if !q.worthSyncing(leastPages) {
		return nil
	}
	q.syncs.Add(1)
	end := q.committed.Load()
	q.bg.noteSync(end - q.flushed.Load())
	return q.syncTo(end)
}

// worthSyncing reports whether enough pages are dirty.
func (q *Queue) worthSyncing(leastPages int) bool {
	flushed, end := q.flushed.Load(), q.committed.Load()
	if leastPages <= 0 {
		return flushed < end || q.anyDirty.Load() || q.anyFresh.Load()
	}
	if flushed/q.opts.SegmentSize < end/q.opts.SegmentSize {
		return true
	}
	pages := int((end+PageSize-1)/PageSize - flushed/PageSize)
	if flushed == end {
		pages = 0
	}
	if pages >= leastPages || !q.anyDirty.Load() {
		return pages >= leastPages
	}
	q.dirtyMu.Lock()
	defer q.dirtyMu.Unlock()
	for _, s := range q.list() {
		// Pages after flushed are already counted.
		pages += s.dirty.count(min(flushed-s.start, q.opts.SegmentSize))
	}
	return pages >= leastPages
}

// syncTo syncs the bytes before end and all overwritten pages. The caller holds syncMu.
func (q *Queue) syncTo(end int64) error {
	// Sync names and lengths first, so that flushed never covers a file that could vanish.
	if err := q.syncNewSegments(); err != nil {
		return err
	}
	anyDirty := q.anyDirty.Swap(false)
	for _, s := range q.list() {
		from := max(q.flushed.Load()-s.start, 0)
		to := min(end-s.start, q.opts.SegmentSize)
		if from >= to && !anyDirty {
			continue
		}
		if err := q.syncSegment(s, from, to); err != nil {
			q.anyDirty.Store(q.anyDirty.Load() || anyDirty)
			return err
		}
		if to > from {
			q.flushed.Store(s.start + to)
		}
	}
	if q.flushed.Load() < end { // the end is after a gap
		q.flushed.Store(end)
	}
	invariant.Check(q.flushed.Load() <= q.committed.Load(), "flushed <= written")
	return nil
}

// syncSegment syncs the bytes [from, to) of s and its dirty pages.
func (q *Queue) syncSegment(s *segment, from, to int64) error {
	q.dirtyMu.Lock()
	lo, hi := s.dirty.drain()
	q.dirtyMu.Unlock()
	switch {
	case from >= to && hi == 0:
		return nil
	case from >= to:
		from, to = lo, hi
	case hi > 0:
		from, to = min(from, lo), max(to, hi)
	}
	err := q.syncWith(s, func(h *handle) error { return h.syncRange(from, to, hi > 0) })
	if err != nil && hi > 0 { // keep the pages dirty for the next sync
		q.markDirty(s, lo, int(hi-lo))
	}
	return err
}

// syncWith calls sync with the handle of s. A failure is final unless a shortage kept the sync from starting.
func (q *Queue) syncWith(s *segment, sync func(h *handle) error) error {
	h, err := s.acquire()
	if err != nil {
		return q.failUnlessShortage(err)
	}
	defer h.release()
	switch err := sync(h); {
	case err == nil:
		return nil
	case errors.Is(err, errReopen):
		return q.failUnlessShortage(err)
	default:
		return q.fail(err)
	}
}

// syncRange syncs the bytes [from, to). Some of them were overwritten in place if overwritten is set.
func (h *handle) syncRange(from, to int64, overwritten bool) error {
	s := h.seg
	defer h.resumeReadAhead(from, to)
	if s.q.opts.Mode != Mapped || h.shared { // Linux ignores msync if the file was opened read-only
		return h.file.Sync()
	}
	if s.needsFileSync.Swap(false) {
		if err := h.file.Sync(); err != nil {
			s.needsFileSync.Store(true)
			return err
		}
	}
	if overwritten {
		return h.m.SyncRange(int(from), int(to-from))
	}
	return h.syncAppended(from, to)
}

// syncAppended syncs the bytes [from, to), which will not be written again.
func (h *handle) syncAppended(from, to int64) error {
	for from < to {
		n := to - from
		if n > syncPiece {
			n = syncPiece - from%syncPiece
		}
		if n >= worthUnmapping {
			// Syncing mapped pages interrupts all processors once per page. Dropping the range from the page tables does
			// so only once. Readers fault it in again, sixteen pages at a time. A failure only costs speed.
			_ = h.m.Advise(int(from), int(n), DontNeed)
		}
		if err := h.m.SyncRange(int(from), int(n)); err != nil {
			return err
		}
		from += n
	}
	return nil
}

// syncPiece is the most bytes that go to the disk at once. Other syncs wait behind them, such as those that create the
// next segment.
const syncPiece = 32 << 20

// worthUnmapping is the smallest range, in bytes, that is dropped from the page tables before a sync.
const worthUnmapping = 64 << 10

// Settle makes the lengths and names of new segments durable, so that the next roll need not wait for that. It also syncs
// their content, so busy writers should call it while a new segment is nearly empty. A failure is final, as in
// [Queue.Sync].
func (q *Queue) Settle() error {
	if err := q.writable(); err != nil {
		return err
	}
	return q.syncNewSegments()
}

const (
	// settleEvery is how many bytes a queue grows between two calls of settleSoon.
	settleEvery = 1 << 20
	// maxSettling limits the goroutines of settleSoon among the queues of a budget.
	maxSettling = 8
)

// settleSoon runs Settle in the background for a queue that may fill its segment before the next sync. The roll would
// otherwise do it, which takes seconds while the disk is busy.
func (q *Queue) settleSoon(end int64) {
	b := q.opts.Budget
	if b == nil || !q.anyFresh.Load() || end%q.opts.SegmentSize < settleEvery {
		return
	}
	if b.settling.Add(1) > maxSettling {
		b.settling.Add(-1)
		return
	}
	go func() {
		defer b.settling.Add(-1)
		q.syncMu.Lock() // makes Close and removals wait
		defer q.syncMu.Unlock()
		_ = q.Settle() // the next append or roll meets the same failure
	}()
}

// doubtFoundSegment counts the last segment as new if the opening has found it. A killed process may have left its length
// unsynced. With Ahead, a roll must not wait for a whole segment; recovery syncs such a log before its first append.
func (q *Queue) doubtFoundSegment() {
	list := q.list()
	if q.opts.Ahead || q.made.Load() || len(list) == 0 {
		return
	}
	q.freshMu.Lock()
	defer q.freshMu.Unlock()
	if last := list[len(list)-1]; len(q.fresh) == 0 && !linked(q.fsys, last.name) {
		q.fresh = append(q.fresh, last)
		q.anyFresh.Store(true)
	}
}

// syncNewSegments implements Settle without its precondition check.
func (q *Queue) syncNewSegments() error {
	if !q.anyFresh.Load() {
		return nil
	}
	q.freshMu.Lock()
	defer q.freshMu.Unlock()
	if err := q.removeTakenBack(); err != nil || len(q.fresh) == 0 {
		return err
	}
	for _, s := range q.fresh {
		if err := q.syncWith(s, func(h *handle) error { return h.file.Sync() }); err != nil {
			return err
		}
	}
	if err := q.syncNames(); err != nil {
		return err
	}
	clear(q.fresh)
	q.fresh = q.fresh[:0]
	q.anyFresh.Store(false)
	return nil
}

// syncDir makes the names in the directory durable.
func (q *Queue) syncDir() error {
	q.freshMu.Lock()
	defer q.freshMu.Unlock()
	return q.syncNames()
}

// syncNames syncs the directory and, if it is new, its parents. A failure is final, because the kernel may have dropped
// names, unless a directory could not be opened for lack of descriptors. The caller holds freshMu.
func (q *Queue) syncNames() error {
	for dir := q.dir; ; dir = path.Dir(dir) {
		if err := q.syncFolder(dir); osfs.LacksFiles(err) {
			return err
		} else if err != nil {
			return q.fail(err)
		}
		if !q.newDirs || dir == "." {
			q.newDirs = false
			return nil
		}
	}
}

// syncFolder syncs one directory.
func (q *Queue) syncFolder(dir string) error {
	return q.withFiles(func() error { return q.fsys.SyncDir(dir) })
}
