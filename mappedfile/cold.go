package mappedfile

import (
	"unsafe"

	"github.com/rocketstore/rocketstore/internal/sys/pagecache"
)

// Load waits until n bytes of the view, from at on, are in the page cache. Touching them then does not wait for the disk
// in a page fault, which would hold up the garbage collector and so the whole process. If the bytes are [Queue.Cold], Load
// first calls announce, unless it is nil. It returns how many bytes need no further call, which may be more than n.
//
// Load, Cold and Announce are advice. They ignore bytes that do not exist, and work only with the files of Linux.
func (v View) Load(at, n int, announce func()) int {
	h := v.h
	if h == nil || h.m == nil || at < 0 {
		return n
	}
	n = min(n, len(v.b)-at)
	at += int(uintptr(unsafe.Pointer(unsafe.SliceData(v.b))) - uintptr(unsafe.Pointer(unsafe.SliceData(h.bytes))))
	if cached := h.pages.Cached(at, n); cached >= n {
		return cached
	}
	if h.seg.q.justWritten(h.seg.start + int64(at)) {
		return n
	}
	if announce != nil && h.pages.Missing(at, n) {
		announce()
	}
	h.pages.Load(at, n, int(min(h.seg.q.committed.Load()-h.seg.start, int64(len(h.bytes)))))
	return n
}

// Cold reports whether some of n bytes at off are neither in the page cache nor announced. It stops at the segment's end.
func (q *Queue) Cold(off int64, n int) bool {
	s := q.find(off)
	if s == nil {
		return false
	}
	at := int(off - s.start)
	h := s.h.Load()
	knownCached := h != nil && h.pages.Cached(at, min(n, len(h.bytes)-at)) >= n
	if knownCached || q.justWritten(off) {
		return false
	}
	v, _ := q.ViewFrom(off) // the read reports a failure
	defer v.Release()
	return v.h != nil && v.h.pages.Missing(at, min(n, len(v.b)))
}

// Announce says that n bytes at off will be loaded soon, so that the disk can read them ahead. It does not wait.
func (q *Queue) Announce(off int64, n int) {
	for n > 0 {
		v, _ := q.ViewFrom(off) // the read reports a failure
		if v.h == nil {
			return
		}
		at := int(off - v.h.seg.start)
		v.h.pages.Announce(at, min(n, len(v.b)), at+len(v.b))
		off, n = off+int64(len(v.b)), n-len(v.b)
		v.Release()
	}
}

// justWritten reports whether off is near the end and not synced yet, so that asking the kernel is not worth its time.
func (q *Queue) justWritten(off int64) bool {
	return off >= q.flushed.Load() && !q.opts.ReadOnly && q.committed.Load()-off <= keptMapped
}

// watchPages gives a new handle its map of the page cache. The files of many small queues are worth keeping there.
func (h *handle) watchPages(access Access) {
	window := pagecache.Logs
	if h.seg.q.opts.Many {
		window = nil
	}
	h.pages = pagecache.New(h.bytes, h.file, access == ReadWrite, window)
}
