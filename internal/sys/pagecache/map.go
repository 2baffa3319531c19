// Package pagecache brings the pages of a mapped file into memory before they are touched.
//
// A goroutine that waits for the disk in a page fault cannot be stopped, so the next garbage collection stops the whole
// process until the disk answers. The fault also reads hundreds of KiB around the page. A [Map] reads only the wanted
// pages, and waits in a system call. So a reader calls [Map.Load] before it touches a page.
//
// Asking the kernel whether a page is cached takes as long as reading a cached record. So a Map trusts each answer for a second.
//
// A reader that knows its next records announces them, so that the disk reads them meanwhile. [Ranges] joins those that lie close
// together. The records of a sparse queue stay short ranges, and only their pages are read. A dense queue gives ranges of a MiB or
// more, and so does a consumer group that reads many queues side by side. [Map.Announce] leaves such a range to the kernel's
// read-ahead, because only that makes large pages, which need a third of the processor time.
//
// All of this is advice. If a call fails, or the kernel takes a page back before its use, a fault reads the page or
// reports the error.
package pagecache

import (
	"io"
	"math/bits"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// wordPages is how many pages one word describes. Its low half has a bit for each page that is cached, its high half
	// for each page that is announced.
	wordPages = 32
	allPages  = 1<<wordPages - 1
	// blockWords is how many words are allocated at a time.
	blockWords = 256
	// askWholeAfter is how many words of a block must be cached whole before the kernel is asked for all of it at once.
	askWholeAfter = 2
	// trustFor is how long a Map trusts what it has learned. Asking the kernel takes as long as reading a cached record.
	trustFor = time.Second
)

var pageShift = uint(bits.TrailingZeros(uint(os.Getpagesize())))

// Map knows which pages of one mapping are cached. Its methods are safe for concurrent use while the file is mapped, and do
// nothing on a nil Map. Their ranges are in bytes, and must lie within the mapping.
type Map struct {
	bytes  []byte
	file   io.ReaderAt
	blind  bool    // the kernel does not tell this process what is cached
	window *Window // nil if the pages that are read stay cached
	blocks []atomic.Pointer[block]

	armed  atomic.Bool // a timer will call forget
	mu     sync.Mutex
	closed bool // guarded by mu
}

// block describes blockWords words of a mapping.
type block struct {
	words []atomic.Uint64
	// unclaimed has the pages that were missing when the kernel's read-ahead came near. They count as missing until a reader
	// has loaded them. Otherwise they would seem to have been cached all along, and never enter the window.
	unclaimed []atomic.Uint32
	full      atomic.Int32 // how many words were found to be cached whole
	empty     atomic.Bool  // none of its pages was cached when reading began
	reading   atomic.Int32 // above 0 while announced pages may still be on their way; forget counts it down
}

// descriptor is a file of the operating system.
type descriptor interface{ Fd() uintptr }

// Supports reports whether [New] works for the mappings of a file: it must be the operating system's, on Linux.
func Supports(file io.ReaderAt) bool {
	_, ok := file.(descriptor)
	return ok && supported
}

// New returns the Map of b, which maps a file from its start. The pages that it reads count towards w, unless w is nil.
func New(b []byte, file io.ReaderAt, writable bool, w *Window) *Map {
	m := &Map{bytes: b, file: file}
	m.blocks = make([]atomic.Pointer[block], (m.words()+blockWords-1)/blockWords)
	if f, ok := file.(descriptor); ok {
		if m.blind = !writable && hidesCache(f.Fd()); !m.blind {
			m.window = w
		}
	}
	return m
}

// Close must be called before the mapping or the file ends.
func (m *Map) Close() {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
}

// Cached returns how many bytes from off on are known to be cached. It counts a little past n, and does not ask the kernel.
func (m *Map) Cached(off, n int) int {
	if m == nil || n <= 0 {
		return n
	}
	for page := uint(off) >> (pageShift & 63); ; {
		run := uint(bits.TrailingZeros32(^(uint32(m.known(int(page/wordPages))) >> (page % wordPages))))
		page += run
		if cached := int(page<<(pageShift&63)) - off; cached >= n || run == 0 {
			return max(cached, 0)
		}
	}
}

// Missing reports whether a part of a range is neither cached nor announced.
func (m *Map) Missing(off, n int) bool {
	for p := pagesOf(off, n); m != nil && p.from < p.to; {
		if i, mask := p.next(); m.missing(i, mask, allPages) != 0 {
			return true
		}
	}
	return false
}

// missing returns the pages of a mask that are neither cached nor announced. If it must ask, it asks for the others too.
func (m *Map) missing(i int, mask, others uint32) uint32 {
	w := m.known(i)
	mask &^= uint32(w) | uint32(w>>wordPages)
	if mask != 0 {
		mask &^= m.ask(i, mask|others)
	}
	return mask
}

// ask returns the pages of a mask that the kernel has, and remembers them.
func (m *Map) ask(i int, mask uint32) uint32 {
	unclaimed := m.unclaimed(i).Load()
	if m.blind || mask&^unclaimed == 0 || m.block(i).empty.Load() {
		return 0
	}
	p := span(i, mask)
	cached := resident(m.slice(p)) << (p.from % wordPages) &^ unclaimed
	m.learn(i, uint64(cached))
	if cached == allPages && m.block(i).full.Add(1) == askWholeAfter {
		m.askWhole(i - i%blockWords)
	}
	return cached
}

// askWhole asks for the block that starts with word i. That answer counts the pages that are still being read.
func (m *Map) askWhole(i int) {
	b, p := m.block(i), pages{i * wordPages, (i + blockWords) * wordPages}
	n := len(m.slice(p))
	if f, ok := m.file.(descriptor); ok && cachedPages(f.Fd(), p.from<<pageShift, n)<<pageShift >= n && b.reading.Load() <= 0 {
		for k := range b.words {
			b.words[k].Store(uint64(^b.unclaimed[k].Load()))
		}
		m.learn(i, 0)
	}
}

// beginReading records that pages of word i are about to be read. If its block is empty and ends before end, so that nobody
// appends to it, the kernel need not be asked for each record.
func (m *Map) beginReading(i, end int) {
	b, size := m.block(i), blockWords*wordPages<<pageShift
	off := i / blockWords * size
	if f, ok := m.file.(descriptor); b.reading.Swap(longestRead) <= 0 && ok && off+size <= end {
		b.empty.Store(cachedPages(f.Fd(), off, size) == 0)
	}
}

func (m *Map) words() int { return (len(m.bytes)-1)>>pageShift/wordPages + 1 }

func (m *Map) known(i int) uint64 {
	if b := m.blocks[uint(i)/blockWords].Load(); b != nil {
		return b.words[uint(i)%blockWords].Load()
	}
	return 0
}

// block returns the block of word i.
func (m *Map) block(i int) *block {
	b := &m.blocks[i/blockWords]
	if b.Load() == nil {
		n := min(blockWords, m.words())
		b.CompareAndSwap(nil, &block{words: make([]atomic.Uint64, n), unclaimed: make([]atomic.Uint32, n)})
	}
	return b.Load()
}

func (m *Map) word(i int) *atomic.Uint64 { return &m.block(i).words[i%blockWords] }

func (m *Map) unclaimed(i int) *atomic.Uint32 { return &m.block(i).unclaimed[i%blockWords] }

// learn sets bits of word i, for at most trustFor.
func (m *Map) learn(i int, set uint64) {
	m.word(i).Or(set)
	if !m.armed.Load() && !m.armed.Swap(true) {
		time.AfterFunc(trustFor, m.forget)
	}
}

func (m *Map) forget() {
	m.armed.Store(false)
	for i := range m.blocks {
		if b := m.blocks[i].Load(); b != nil {
			for k := range b.words {
				b.words[k].Store(0)
			}
			b.full.Store(0)
			b.empty.Store(false)
			b.reading.Add(-1)
		}
	}
}

func (m *Map) slice(p pages) []byte {
	return m.bytes[p.from<<pageShift : min(p.to<<pageShift, len(m.bytes))]
}

// pages are the page numbers from from up to, but without, to.
type pages struct{ from, to int }

func pagesOf(off, n int) pages {
	if n <= 0 {
		return pages{}
	}
	return pages{off >> (pageShift & 63), (off+n-1)>>(pageShift&63) + 1}
}

// span returns the pages from the first to the last of a mask in word i.
func span(i int, mask uint32) pages {
	return pages{i*wordPages + bits.TrailingZeros32(mask), i*wordPages + bits.Len32(mask)}
}

// next removes the pages of the first word, and returns its number and their bits.
func (p *pages) next() (i int, mask uint32) {
	i, first := int(uint(p.from)/wordPages), uint(p.from)%wordPages
	n := min(uint(p.to-p.from), wordPages-first)
	p.from += int(n)
	return i, uint32(uint64(1)<<(n&63)-1) << first
}

func (p pages) bytes() int64 { return int64(p.to-p.from) << pageShift }
