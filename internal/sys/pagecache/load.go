package pagecache

import (
	"math/bits"
	"sync"
)

const (
	// maxRequest is the most bytes in one announcement. The kernel ignores what exceeds a disk's largest request.
	maxRequest = 512 << 10
	// leastStream is the shortest range, in bytes, that is left to the kernel's read-ahead. That makes large pages, which need a
	// third of the processor time.
	leastStream = 1 << 20
	// kernelLead is how many bytes the kernel is expected to read ahead at most.
	kernelLead = 32 << 20
	// maxAhead is the most bytes that Load reads ahead.
	maxAhead = 4 << 20
	// leastRun is how many cached pages just before a missing one show that a file is being read in order.
	leastRun = 3
	// longestRead is how long announced pages may take to arrive, in periods of trustFor.
	longestRead = 3
)

// Announce starts to read the missing pages of a range, and does not wait for them. A long range is read once it is loaded.
// The file has no data past end.
func (m *Map) Announce(off, n, end int) {
	if m == nil {
		return
	}
	stream := n >= leastStream
	if f, ok := m.file.(descriptor); ok && stream {
		readInOrder(f.Fd())
	}
	for p := pagesOf(off, min(n+kernelLead, end-off)); stream && p.from < p.to; {
		i, mask := p.next()
		m.unclaimed(i).Or(m.missing(i, mask, 0))
	}
	var run pages
	for p := pagesOf(off, n); p.from < p.to; {
		i, mask := p.next()
		if mask = m.missing(i, mask, 0); mask != 0 {
			m.beginReading(i, end)
			m.learn(i, uint64(mask)<<wordPages)
		}
		for ; mask != 0; mask &= mask - 1 {
			if page := i*wordPages + bits.TrailingZeros32(mask); page != run.to || run.bytes() >= maxRequest {
				m.request(run, stream)
				run = pages{page, page}
			}
			run.to++
		}
	}
	m.request(run, stream)
}

func (m *Map) request(p pages, stream bool) {
	if p.from == p.to {
		return
	}
	m.window.add(extent{m, p, stream})
	if !stream {
		willNeed(m.slice(p))
	}
}

// Load returns when a range is cached, and reports whether it had to wait. If nobody has announced the range, and the file
// seems to be read in order, it also reads ahead, but not past end.
func (m *Map) Load(off, n, end int) (waited bool) {
	if m.Cached(off, n) >= n {
		return false
	}
	for p := pagesOf(off, n); p.from < p.to; {
		i, mask := p.next()
		if missing := m.missing(i, mask, allPages); missing != 0 {
			page := i*wordPages + bits.TrailingZeros32(missing)
			at := page << pageShift
			m.Announce(at, min(maxAhead, max(off+n-at, min(2*m.runBefore(page), end-at))), end)
		}
		w := m.known(i)
		mask &^= uint32(w)
		if mask == 0 {
			continue
		}
		// The announced pages next to these come in the same call. The kernel reads ahead only for reads without gaps.
		wanted := span(i, mask).within(uint32(w>>wordPages) &^ uint32(w))
		m.wait(wanted)
		_, mask = wanted.next()
		m.unclaimed(i).And(^mask)
		m.learn(i, uint64(mask))
		waited = true
	}
	return waited
}

// within extends pages of one word over the neighbours that are in a mask.
func (p pages) within(mask uint32) pages {
	first := p.from % wordPages
	return pages{p.from - bits.LeadingZeros32(^(mask << (wordPages - first))), p.to + bits.TrailingZeros32(^(mask >> (first + p.to - p.from)))}
}

// runBefore returns how many bytes just before a page are cached or announced, or 0 if they are few.
func (m *Map) runBefore(page int) int {
	n := 0
	for p := page - 1; p >= 0 && n<<pageShift < maxAhead/2 && m.missing(p/wordPages, 1<<(p%wordPages), allPages) == 0; p-- {
		n++
	}
	if n < leastRun {
		return 0
	}
	return n << pageShift
}

var twoBytes = sync.Pool{New: func() any { return new([2]byte) }}

// wait returns when the pages of one word are cached.
func (m *Map) wait(p pages) {
	f, ok := m.file.(descriptor)
	if !ok {
		m.touch(p)
		return
	}
	// The kernel reads ahead only for reads without gaps, so the pages of a stream are read even if they have arrived.
	const few = 4
	arrived := m.arrived(p)
	if arrived && p.to-p.from <= few {
		return
	}
	if !discard(f.Fd(), int64(p.from)<<pageShift, len(m.slice(p)), !arrived) {
		m.touch(p)
	}
}

// arrived asks the kernel whether all pages are cached. That is much cheaper than a long call.
func (m *Map) arrived(p pages) bool {
	return !m.blind && bits.OnesCount32(resident(m.slice(p))) >= p.to-p.from
}

// touch reads the bytes at which pages meet.
func (m *Map) touch(p pages) {
	b := twoBytes.Get().(*[2]byte)
	for page := p.from; page < p.to; page += 2 {
		_, _ = m.file.ReadAt(b[:min(2, p.to-page)], int64(min((page+1)<<pageShift, len(m.bytes))-1))
	}
	twoBytes.Put(b)
}
