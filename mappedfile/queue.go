package mappedfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/invariant"
)

// Queue is the sequence of segments in one directory. See the package comment for the concurrency rules.
//
// Lock order: syncMu, mu, freshMu, segment.openMu, segment.blocksMu, dirtyMu or pool.mu.
type Queue struct {
	fsys    FS
	dir     string
	opts    Options
	bg      *background                // nil without background work
	notices []Notice                   // set by Open
	segs    atomic.Pointer[[]*segment] // ascending by start; a new slice for each change, stored under mu
	failed  atomic.Pointer[error]      // the first failed sync, or ErrClosed
	closed  atomic.Bool
	scarce  atomic.Bool // see SetScarce

	_ [64]byte // prevents false sharing: appends write the fields below, readers load those above

	mu        sync.Mutex // held while bytes or segs change
	dirExists bool       // guarded by mu until the first segment exists, then constant
	stage     stage      // guarded by mu
	runway    runway     // guarded by mu
	asked     int64      // guarded by mu; start of the segment last requested from bg
	lookAt    int64      // guarded by mu; an append that ends past it calls lookAhead
	tornEnd   int64      // guarded by mu; end of a failed append that is not erased yet, or 0
	// Storing staged or committed requires mu. Storing flushed requires syncMu.
	staged    atomic.Int64 // end of the appended bytes, in Staged mode only
	committed atomic.Int64 // end of the readable bytes

	_ [64]byte

	flushed   atomic.Int64 // end of the durable bytes
	syncMu    sync.Mutex   // held by Sync and while files are removed
	onDevice  bool         // guarded by syncMu; a sync of the file system is known to cover the directory
	dirtyMu   sync.Mutex   // guards segment.dirty
	anyDirty  atomic.Bool  // some segment's dirty set is not empty
	freshMu   sync.Mutex   // guards fresh; held while those segments are synced
	fresh     []*segment   // new segments whose length and name are not durable yet
	anyFresh  atomic.Bool  // fresh or takenBack is not empty
	newDirs   bool         // guarded by freshMu; the directory is new and its name is not durable yet
	expired   []*segment   // guarded by freshMu; segments before the start whose files are not durably removed yet
	takenBack []*segment   // guarded by freshMu; the same after the end, newest first

	made          atomic.Bool  // the queue has created a segment since Open
	syncs, mapped atomic.Int64 // see Stats
}

// SegmentInfo describes one file of a queue.
type SegmentInfo struct {
	Start   int64  // offset of its first byte
	Length  int64  // bytes on disk
	Name    string // path inside the store directory
	ModTime time.Time
}

// Stats holds the current size of a [Queue] and its counters since Open.
type Stats struct {
	Segments int   // files in the list
	Mapped   int   // mapped segments, including those kept only by views
	Syncs    int64 // calls of Sync that flushed data
}

// Notices returns the warnings from Open.
func (q *Queue) Notices() []Notice { return slices.Clone(q.notices) }

// SegmentSize returns the length of each file in bytes.
func (q *Queue) SegmentSize() int64 { return q.opts.SegmentSize }

// Segments lists the files, oldest first. It includes files past the end, except one prepared in the background.
func (q *Queue) Segments() []SegmentInfo {
	segs := q.list()
	infos := make([]SegmentInfo, len(segs))
	for i, s := range segs {
		infos[i] = SegmentInfo{Start: s.start, Length: s.length.Load(), Name: s.name, ModTime: s.modTime}
	}
	return infos
}

// Bounds returns the start of the first segment and the end of the readable bytes. In an empty queue, both are the offset
// of the next append.
func (q *Queue) Bounds() (start, end int64) {
	// Load the end first. It can fall below the start only if everything is deleted in between.
	end = q.committed.Load()
	segs := q.list()
	if len(segs) == 0 {
		return end, end
	}
	return segs[0].start, max(end, segs[0].start)
}

// Written returns the end of the appended bytes, including staged ones.
func (q *Queue) Written() int64 { return q.appended().Load() }

// appended returns the position that an append moves. Moving one instead of two saves an atomic operation.
func (q *Queue) appended() *atomic.Int64 {
	if q.opts.Mode == Staged {
		return &q.staged
	}
	return &q.committed
}

// Flushed returns the end of the durable bytes. It never exceeds the end of [Queue.Bounds].
func (q *Queue) Flushed() int64 { return q.flushed.Load() }

// Remaining returns the free bytes in the last segment, or the segment size if the next append starts a new one.
func (q *Queue) Remaining() int64 {
	size, end := q.opts.SegmentSize, q.Written()
	if size&(size-1) == 0 { // spares the log a division
		return size - end&(size-1)
	}
	return size - end%size
}

// Stats returns the counters.
func (q *Queue) Stats() Stats {
	return Stats{Segments: len(q.list()), Mapped: int(q.mapped.Load()), Syncs: q.syncs.Load()}
}

// SetEnd moves all positions to off without writing. It returns [ErrOutOfRange] unless off is inside a segment or at its
// end. Later segments are reused and must hold only zeros; otherwise call [Queue.TruncateAfter].
func (q *Queue) SetEnd(off int64) error {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed.Load() {
		return ErrClosed
	}
	if !q.holds(off) {
		return fmt.Errorf("%w: end %d of %s", ErrOutOfRange, off, q.dir)
	}
	q.setPositions(off, off)
	for _, s := range q.list() {
		if s.end() > off { // appends will write there
			s.dropIfLinked()
			s.forgetLead()
		}
	}
	return nil
}

// Begin makes an empty queue start at off. The first segment holds zeros before off. It returns [ErrOutOfRange] if the
// queue is not empty.
func (q *Queue) Begin(off int64) error {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return err
	}
	if off < 0 || len(q.list()) > 0 {
		return fmt.Errorf("%w: %s cannot begin at %d", ErrOutOfRange, q.dir, off)
	}
	q.setPositions(off, off)
	return nil
}

// Close stops background work, commits staged bytes, removes an unused prepared segment and closes the files. Each mapping
// lasts until its last view is released. Close does not sync; call Sync(0) first. It is safe to call twice.
func (q *Queue) Close() error {
	q.bg.stop()
	q.mu.Lock()
	var err error
	if !q.closed.Load() && q.opts.Mode == Staged {
		err = q.emptyStage()
		err = cmp.Or(q.failure(), err)
	}
	if !q.closed.Load() {
		err = cmp.Or(err, q.eraseTorn()) // even after a failure, because no later call can do it
	}
	if ahead := q.bg.cancelSegment(); ahead != nil {
		err = cmp.Or(err, q.removeFile(ahead, ErrClosed))
	}
	q.mu.Unlock()
	q.end()
	return err
}

// DropAhead frees disk space by removing the unused segment prepared in the background. It reports whether there was one.
// The append that needs the segment creates it again.
func (q *Queue) DropAhead() (dropped bool, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return false, err
	}
	ahead := q.bg.cancelSegment()
	if ahead == nil {
		return false, nil
	}
	return true, q.removeFile(ahead, ErrOutOfRange)
}

// SetScarce is for a full disk. While it is on, the queue prepares nothing ahead, and each append reserves only its own blocks.
func (q *Queue) SetScarce(on bool) { q.scarce.Store(on) }

// Abandon closes the queue as a crash would, without syncing, committing or removing anything. It releases memory, files
// and goroutines.
func (q *Queue) Abandon() error {
	q.bg.stop()
	if ahead := q.bg.cancelSegment(); ahead != nil {
		ahead.retire(ErrClosed)
	}
	q.end()
	return nil
}

// Destroy closes the queue and removes its files, the newest first. The directory stays.
func (q *Queue) Destroy() error {
	if q.opts.ReadOnly {
		return ErrReadOnly
	}
	if err := q.Close(); err != nil {
		return err
	}
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	if err := q.removeExpired(); err != nil {
		return err
	}
	for _, s := range slices.Backward(q.list()) {
		if err := q.removeFile(s, ErrClosed); err != nil {
			return err
		}
	}
	return nil
}

func (q *Queue) end() {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed.Swap(true) {
		return
	}
	q.endRunway()
	q.stage.hold(nil)
	for _, s := range q.list() {
		s.retire(ErrClosed)
	}
}

func (q *Queue) list() []*segment {
	if p := q.segs.Load(); p != nil {
		return *p
	}
	return nil
}

// setPositions sets the end and the flushed position. The caller holds syncMu and mu.
func (q *Queue) setPositions(off, flushed int64) {
	q.stage.reset(off)
	q.endRunway()
	q.asked, q.lookAt = -1, 0
	// Lower flushed first but raise it last, so that it never exceeds the end.
	if flushed < q.flushed.Load() {
		q.flushed.Store(flushed)
	}
	q.staged.Store(off)
	q.committed.Store(off)
	q.flushed.Store(flushed)
}

// advance moves the end after an append. The caller holds mu.
func (q *Queue) advance(off int64) {
	invariant.Check(off >= q.Written(), "the end only grows by appending")
	q.appended().Store(off)
}

// writable returns an error if the queue cannot be written.
func (q *Queue) writable() error {
	if q.closed.Load() {
		return ErrClosed
	}
	if q.opts.ReadOnly {
		return ErrReadOnly
	}
	return q.failure()
}

func (q *Queue) failure() error {
	if p := q.failed.Load(); p != nil {
		return *p
	}
	return nil
}

// fail records and returns the first error that makes further writes unsafe.
func (q *Queue) fail(err error) error {
	if q.failed.CompareAndSwap(nil, &err) {
		q.opts.Logger.Error("write failed; further writes are refused", "file", q.dir, "err", err)
	}
	return q.failure()
}

// failUnlessShortage is fail for a step that has lost nothing and can be repeated. It does not record a shortage.
func (q *Queue) failUnlessShortage(err error) error {
	if isShortage(err) {
		return err
	}
	return q.fail(err)
}

// find returns the segment that contains off, or nil.
func (q *Queue) find(off int64) *segment {
	segs, size := q.list(), q.opts.SegmentSize
	if len(segs) == 0 || off < segs[0].start {
		return nil
	}
	if last := segs[len(segs)-1]; off >= last.start && off-last.start < size { // spares appends a division
		return last
	}
	// Without gaps, the index can be computed.
	if i := (off - segs[0].start) / size; i < int64(len(segs)) && segs[i].start <= off && off-segs[i].start < size {
		return segs[i]
	}
	i, found := slices.BinarySearchFunc(segs, off, func(s *segment, off int64) int {
		switch {
		case off < s.start:
			return 1
		case off-s.start >= size:
			return -1
		}
		return 0
	})
	if !found {
		return nil
	}
	return segs[i]
}

// holds reports whether off is inside a segment's file or at its end.
func (q *Queue) holds(off int64) bool {
	segs := q.list()
	if len(segs) == 0 {
		return off == q.Written()
	}
	if s := q.find(off); s != nil {
		return off-s.start <= s.length.Load()
	}
	prev := q.find(off - 1)
	return prev != nil && off-prev.start <= prev.length.Load()
}

// insert adds s to the list. The caller holds mu.
func (q *Queue) insert(s *segment) {
	old := q.list()
	i, _ := slices.BinarySearchFunc(old, s.start, func(e *segment, start int64) int { return cmp.Compare(e.start, start) })
	segs := slices.Concat(old[:i], []*segment{s}, old[i:])
	q.segs.Store(&segs)
}

// remove deletes s from the list. The caller holds mu.
func (q *Queue) remove(s *segment) {
	segs := slices.DeleteFunc(slices.Clone(q.list()), func(e *segment) bool { return e == s })
	q.segs.Store(&segs)
}

func (q *Queue) pathOf(start int64) string { return path.Join(q.dir, SegmentName(start)) }

func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }
