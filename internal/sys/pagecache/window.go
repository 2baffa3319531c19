package pagecache

import (
	"os"
	"slices"
	"sync"
)

// A window holds a sixteenth of the memory, within these limits. Readers that are less than that apart share their pages.
const (
	minWindow = 16 << 20
	maxWindow = 1 << 30
)

// largestPage is the most bytes that the cache keeps in one piece.
const largestPage = 2 << 20

// Window keeps old pages from pushing new ones out of the cache. It lists the pages that were read from the disk last.
// While memory is short, the pages that leave the list also leave the cache. Pages that were cached anyway are never listed.
type Window struct {
	memory func() memory

	mu       sync.Mutex
	list     []extent // oldest first, from head on
	front    int
	size     int64  // bytes in the list
	last     memory // as last measured
	validFor int64  // bytes that may be added before memory is measured again
}

type extent struct {
	m *Map
	pages
	streamed bool // the kernel may have made large pages
}

// Logs is the window of all commit logs of the process, because they share its memory.
var Logs = &Window{memory: func() memory { return measure(os.DirFS("/")) }}

// add lists pages that are about to be read, and makes room for them.
func (w *Window) add(e extent) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.validFor -= e.bytes()
	if w.validFor < 0 {
		w.last = w.memory()
		w.validFor = w.limit() / 4
	}
	if w.front > len(w.list)/2 {
		w.list, w.front = slices.Delete(w.list, 0, w.front), 0
	}
	w.list, w.size = append(w.list, e), w.size+e.bytes()
	for w.size > w.limit() {
		old := w.list[w.front]
		w.front, w.size = w.front+1, w.size-old.bytes()
		if w.last.short {
			w.mu.Unlock()
			old.drop()
			w.mu.Lock()
		}
	}
}

func (w *Window) limit() int64 { return min(max(w.last.total/16, minWindow), maxWindow) }

// drop removes pages from the cache. The kernel keeps those that have changed.
func (e extent) drop() {
	m, p := e.m, e.pages
	if e.streamed { // a large page goes only as a whole, and may have begun in the extent before
		p.from = max(p.from-maxGap>>pageShift, 0) &^ (largestPage>>pageShift - 1)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	dontNeed(m.slice(p), m.file.(descriptor).Fd(), int64(p.from)<<pageShift)
	for p.from < p.to {
		i, mask := p.next()
		m.word(i).And(^(uint64(mask)<<wordPages | uint64(mask)))
	}
}
