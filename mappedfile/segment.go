package mappedfile

import (
	"errors"
	"math/bits"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/invariant"
	"github.com/rocketstore/rocketstore/internal/sys/pagecache"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/mapfail"
)

// segment is one file of a queue.
type segment struct {
	q       *Queue
	start   int64
	name    string // includes the directory
	modTime time.Time
	length  atomic.Int64 // bytes on disk

	// h is the open handle and counts as one reference. Code that clears h must release that reference.
	h        atomic.Pointer[handle]
	handles  atomic.Int32 // live handles, including those kept only by views
	openMu   sync.Mutex   // held to create a handle, or to prevent that
	unmapped wait.Bell    // rings when a handle ends; see whenUnpinned
	gone     error        // guarded by openMu; the error for new handles after retire

	whole    bool     // blocks of the whole file are reserved; guarded by Queue.mu
	reserved []uint64 // one bit per reserved Step; guarded by Queue.mu
	// From the queue's end up to position blocksEnd, the file has its blocks. Whoever moves it holds blocksMu: some systems
	// reserve by writing zeros, so no append may pass it meanwhile.
	blocksEnd atomic.Int64
	blocksMu  slowLock
	skipped   atomic.Int64 // bytes of a full segment that hold nothing; see Queue.Held

	unmappedUses  atomic.Uint32 // see staysUnmapped
	needsFileSync atomic.Bool   // bytes were written without the mapping, so its sync may miss them

	dirty dirtySet // guarded by Queue.dirtyMu
}

// handle is an open, mapped file with a reference count. The segment, each view and each running operation hold one
// reference.
type handle struct {
	refs  atomic.Int32
	used  atomic.Bool // accessed again since a pool's hand last passed
	seg   *segment
	file  File
	m     Mapping
	bytes []byte
	pages *pagecache.Map // may be nil
	// shared is set if the file has another hard link and is therefore open read-only. See acquireToWrite.
	shared bool
	// unstaged makes Staged write at once. On a copy-on-write file system a later commit could find the disk full.
	unstaged bool
	// noReadAhead is set by limitReadAhead. Queue.mu guards it once the handle is shared.
	noReadAhead bool
	// noReadAheadAtEnd is set by stopReadAheadAtEnd.
	noReadAheadAtEnd atomic.Bool

	seats []seat // one in each pool that counts this handle
}

// tryAcquire takes a reference unless the last one is already dropped.
func (h *handle) tryAcquire() bool {
	for {
		n := h.refs.Load()
		if n == 0 {
			return false
		}
		if h.refs.CompareAndSwap(n, n+1) {
			if !h.used.Load() {
				h.used.Store(true)
			}
			return true
		}
	}
}

// release drops a reference; the last one unmaps and closes.
func (h *handle) release() {
	n := h.refs.Add(-1)
	invariant.Check(n >= 0, "a view is released once")
	switch n {
	case 0:
		h.end()
	case 1:
		for i := range h.seats {
			if p := h.seats[i].pool; p.over.Load() { // views have blocked its evictions
				p.trim()
			}
		}
	}
}

func (h *handle) end() {
	if h.m == nil { // see View.Copy
		if invariant.Enabled {
			clear(h.bytes) // shows a use after Release
		}
		h.seg = nil
		copies.Put(h)
		return
	}
	s := h.seg
	h.pages.Close()
	if err := errors.Join(h.m.Unmap(), h.file.Close()); err != nil {
		s.q.opts.Logger.Warn("unmapping a segment", "file", s.name, "err", err)
	}
	s.q.mapped.Add(-1)
	for i := range h.seats {
		h.seats[i].leave()
	}
	s.handles.Add(-1)
	s.unmapped.Ring()
}

// acquire returns the segment's handle with a reference for the caller. It opens and maps the file if needed.
func (s *segment) acquire() (*handle, error) {
	if h := s.h.Load(); h != nil && h.tryAcquire() {
		return h, nil
	}
	s.openMu.Lock()
	defer s.openMu.Unlock()
	if h := s.h.Load(); h != nil && h.tryAcquire() {
		return h, nil
	}
	if s.gone != nil {
		return nil, s.gone
	}
	flag, access := os.O_RDWR, ReadWrite
	if s.q.opts.ReadOnly || linked(s.q.fsys, s.name) {
		flag, access = os.O_RDONLY, ReadOnly
	}
	return s.open(flag, access)
}

// open opens the file and passes it to adopt. The caller holds openMu.
func (s *segment) open(flag int, access Access) (h *handle, err error) {
	err = s.q.withFiles(func() error {
		f, err := s.q.fsys.OpenFile(s.name, flag, 0)
		if err == nil {
			h, err = s.adopt(f, access)
		}
		return err
	})
	return h, err
}

// adopt maps f as the segment's handle and returns it with a reference for the caller. It closes f on failure. The caller
// holds openMu, unless the segment is not yet shared.
func (s *segment) adopt(f File, access Access) (*handle, error) {
	m, err := f.Map(s.length.Load(), access)
	if err != nil {
		err = mapfail.Error(s.name, s.length.Load(), err)
		return nil, errors.Join(err, f.Close())
	}
	h := &handle{seg: s, file: f, m: m, bytes: m.Bytes(), shared: access == ReadOnly && !s.q.opts.ReadOnly}
	h.unstaged = s.q.opts.Mode == Staged && copiesOnWrite(f)
	h.limitReadAhead()
	h.choosePools()
	if pagecache.Supports(f) {
		h.watchPages(access)
	}
	h.refs.Store(2) // the segment's and the caller's
	s.handles.Add(1)
	s.q.mapped.Add(1)
	s.h.Store(h)
	for i := range h.seats {
		h.seats[i].take(h)
	}
	return h, nil
}

// retire makes later calls of acquire fail with why. The mapping lasts until its last view is released.
func (s *segment) retire(why error) {
	s.openMu.Lock()
	s.gone = why
	s.openMu.Unlock()
	s.drop()
}

// drop releases the segment's own reference. Unlike retire, it allows a new mapping.
func (s *segment) drop() {
	if h := s.h.Swap(nil); h != nil {
		h.release()
	}
}

// end returns the offset after the segment at its full length.
func (s *segment) end() int64 { return s.start + s.q.opts.SegmentSize }

// dirtySet remembers which pages of a segment were overwritten in place and not synced.
type dirtySet struct {
	lo, hi int64    // bytes from the segment's start; hi is 0 if the set is empty
	pages  []uint64 // a bit per page
}

func (d *dirtySet) add(pos int64, n int, size int64) {
	if d.pages == nil {
		d.pages = make([]uint64, (size+PageSize*64-1)/(PageSize*64))
	}
	end := pos + int64(n)
	if d.hi == 0 {
		d.lo = pos
	}
	d.lo, d.hi = min(d.lo, pos), max(d.hi, end)
	for p := pos / PageSize; p <= (end-1)/PageSize; p++ {
		d.pages[p/64] |= 1 << (p % 64)
	}
}

// count returns the number of dirty pages that start below limit.
func (d *dirtySet) count(limit int64) int {
	if d.hi == 0 || limit <= d.lo/PageSize*PageSize {
		return 0
	}
	n := 0
	last := (min(limit, d.hi) - 1) / PageSize
	for w := d.lo / PageSize / 64; w <= last/64; w++ {
		word := d.pages[w]
		if w == last/64 {
			word &= ^uint64(0) >> (63 - last%64)
		}
		n += bits.OnesCount64(word)
	}
	return n
}

// drain empties the set and returns the range that covered its pages.
func (d *dirtySet) drain() (lo, hi int64) {
	if d.hi == 0 {
		return 0, 0
	}
	lo, hi = d.lo, d.hi
	clear(d.pages[lo/PageSize/64 : (hi-1)/PageSize/64+1])
	d.lo, d.hi = 0, 0
	return lo, hi
}
