package mappedfile

import (
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// # Preparing pages
//
// Page faults decide the rate of mapped appends: a copy into a new page is far slower than a copy into a touched one. And
// if the disk has no block for the page, the copy ends in a signal. So the queue works ahead of its end in two steps. It
// reserves blocks (growth.go), and then it creates and maps the pages on them (this file). Here a queue is a [Queue] of segments.
//
// The numbers below are those of a store's commit log with the default options: segments of 1 GiB, ReserveGrowing, and an
// Options.Populate of 16 MiB. A store that syncs each put, writes with pwrite or has sparse files prepares no pages.
//
// # Invariants
//
//   - Zeros never overwrite an append, although preparing a page may write zeros to it. The offset background.readied divides
//     the work: all before it is prepared, or left to the appends. So zeroSome starts at or after readied, one piece at a time.
//     An append that ends past readied calls claimUpTo, which waits for that piece and then raises readied. Nothing lowers it.
//     Before readied only an append prepares pages, under Queue.mu and from its own offset on.
//   - Zeros go only onto reserved blocks, so they need no room, unless the file system copies on write (cow.go). After
//     SetScarce, neither the goroutine nor a helper reserves or zeroes ahead.
//   - Working ahead only adds speed. If it fails or falls behind, the append reserves its own blocks and takes its own
//     faults. Only the append reports a full disk.
//
// # Blocks
//
// A store with one message should not take a GiB of disk. So a queue with less than half a segment is young. It reserves only
// as much again as it holds, and at least 1 MiB (Queue.lead). With 100 MiB of data, it has blocks up to about 200 MiB.
// That lead limits how far pages can be prepared, but it grows with the data, so a busy log soon has its full speed.
// An older queue reserves whole segments, and creates the next one in the background (lookAhead, makeAhead).
//
// # Who prepares
//
//	who                    when                                piece    how far past the end
//	the queue's goroutine  after each 256 KiB of appends       256 KiB  16 MiB
//	a helper               when it calls Queue.Populate        2 MiB    64 MiB (helpFactor)
//	the append itself      where the others left pages out     32 KiB   only that piece
//
// The helper is the store's dispatch, which calls Populate between its rounds while it follows a fast writer. Writer and
// dispatch already occupy two processors, and a third busy goroutine would stall the writer. So each call silences the
// queue's goroutine for the next 8 MiB of appends (helped). If the calls stop, the goroutine takes over again.
//
// The goroutine creates pages by writing zeros, which is cheaper than faults but locks the file. The helper's 2 MiB can
// become one huge page, without a write and without that lock (makePages). In a young queue, its pieces may be smaller.
// The helper also unmaps the pages that lie more than 8 to 16 MiB behind the end (keptMapped, unmapBehind).
//
// On prepared pages, an append only copies. Type runway remembers how far that holds, so that the append skips the other checks.
//
// # When the writer catches up
//
// An append that reaches the piece in progress must wait for it. So nextToZero keeps a safe distance: the bytes that
// appends at topSpeed would copy during the slowest recent piece. It is at least one piece, and at most 8 MiB for
// the goroutine or 32 MiB for a helper. Suppose that 2 MiB lately took 1 ms. At 6 bytes a nanosecond, that gives 6 MB:
//
//	readied is ahead of the end by   the next piece starts
//	6 MB or more                     at readied
//	3 to 6 MB                        2 MiB after readied
//	less than 3 MB                   4 MiB after readied
//
// Raising readied over the skipped stretch gives it to the appends. If the piece is a huge page or the queue is young, the
// stretch is listed in background.unprepared, and the appends prepare it as they go (prepareSkipped). Otherwise they take
// ordinary faults there. The writer slows down, but waits only if it still reaches the piece in progress, or needs the lock of
// the file while zeros are written.
//
// # Simpler designs
//
// Always continuing at readied needs no list. But a writer that has caught up then stands still for each piece, and only
// one processor makes pages. In memory that the machine had never used, skipping made puts of 128 B and 1 KiB a sixth
// faster. In used memory, one machine lost 7 %. Unused memory is the slower case, so it decides.
//
// Preparing a whole segment at its creation needs no readied. But then a store with one message takes a GiB of disk and
// a GiB of page cache.
//
// Options.ZeroAhead uses zeroSome too, but to make syncs cheaper. See "Making the sync cheap" in commitlog/shared_sync.go.

const (
	// zerosAtOnce is the most bytes of Options.Populate that the queue's goroutine zeroes at once. It wakes each time that many
	// are appended.
	zerosAtOnce = 256 << 10
	// syncedZeroWrite is the length of one write of Options.ZeroAhead. Longer writes get larger pages, which make small
	// syncs slower.
	syncedZeroWrite = 64 << 10
	// longSync is the average length of the syncs from which writing the zeros of Options.ZeroAhead costs more than it saves.
	longSync = 96 << 10
	// populatePiece is the most bytes that the goroutine faults in at once where it may not write zeros.
	populatePiece = 1 << 20
	// hugePage is the most bytes that one call of Queue.Populate prepares. Made at once, they can become one page
	// of that size, which is cheaper to make, map and sync. A slow writer would have it synced again and again.
	hugePage = 2 << 20
	// topSpeed is the most bytes that appends copy into prepared pages in a nanosecond.
	topSpeed = 6
	// helpFactor is how many times further than Options.Populate a helper prepares. While other threads work, the helper
	// can be without a processor for 20 ms, and a fast writer uses 50 MiB in that time.
	helpFactor = 4
	// keptMapped is how many bytes behind a fast writer stay in the page tables, for readers that follow it.
	keptMapped = 8 << 20
)

// zeroBytes is only read.
var zeroBytes [hugePage]byte

// Populate prepares pages on the caller's goroutine, up to four times [Options].Populate past the end. It reports whether
// there may be more. While the calls keep up with the appends, the queue's own goroutine sleeps. A reader that follows a
// fast writer can call it between its rounds: on two processors, a third busy goroutine would stall the writer.
func (q *Queue) Populate() (more bool) {
	if q.bg == nil || q.opts.Populate == 0 || !q.mayZero() {
		return false
	}
	q.bg.helpedUpTo.Store(q.Written() + q.opts.Populate/2)
	q.bg.unmapBehind()
	piece := min(hugePage, q.opts.Populate/2)
	if q.isYoung() {
		piece = min(piece, pieceOf(q.lead()))
	}
	return q.bg.zeroSome(helpFactor*q.opts.Populate, piece)
}

// unmapBehind drops appended pages from the page tables once they are keptMapped bytes behind the end. A sync does that
// too, but a fast writer outruns it. The kernel then writes the pages itself, and interrupts all processors for each.
func (g *background) unmapBehind() {
	q := g.q
	to := (q.Written() - keptMapped) &^ (keptMapped - 1)
	for from := max(g.unmapped.Swap(to), q.flushed.Load()); from < to; {
		s := q.find(from)
		if s == nil {
			return
		}
		n := min(to, s.end()) - from
		if h := s.h.Load(); h != nil && h.tryAcquire() {
			_ = h.m.Advise(int(from-s.start), int(n), DontNeed) // a failure only costs speed
			h.release()
		}
		from += n
	}
}

// helped reports whether Queue.Populate was called recently.
func (g *background) helped() bool {
	left := g.helpedUpTo.Load() - g.q.Written()
	return left > 0 && left <= g.q.opts.Populate/2 // more is left only after a truncation
}

// trackAppend wakes the goroutine when the appends have used up another part of Options.Populate or ZeroAhead. Staged
// bytes count once they are committed, so that their write does not queue behind the zeros.
func (g *background) trackAppend(from, to int64) {
	if g == nil || !g.q.opts.Ahead {
		return
	}
	part := g.populatePart()
	if step := g.zeroStep(); step > 0 {
		part = step
	} else if g.helped() {
		return
	}
	if part > 0 && from/part != to/part {
		wait.Signal(g.wake)
	}
}

// populatePart returns the number of appended bytes between two rounds of preparing pages.
func (g *background) populatePart() int64 { return min(g.q.opts.Populate/4, zerosAtOnce) }

// claimUpTo blocks until bytes before end can be written without being overwritten by zeros.
func (g *background) claimUpTo(end int64) {
	if g == nil || !g.q.mayZero() || end <= g.readied.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.zeroing && end > g.readied.Load() {
		g.idle.Wait()
	}
	g.advanceReadied(end)
}

// advanceReadied never moves readied back, because appends rely on the value that they saw. The caller holds mu.
func (g *background) advanceReadied(offset int64) { g.readied.Store(max(g.readied.Load(), offset)) }

// hold pauses zeroing until release is called, so that a truncation can read the same bytes.
func (g *background) hold() (release func()) {
	if g == nil {
		return func() {}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held = true
	for g.zeroing {
		g.idle.Wait()
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.held = false
	}
}

// populate prepares the pages that will be written next, twice as many as were appended since the last call. A young queue
// gets blocks in large steps. Preparing a step at once can take a processor for 15 ms, and the writer may be queued behind that.
func (g *background) populate() {
	if g.q.opts.Populate == 0 || !g.q.opts.Ahead {
		return
	}
	end := g.q.Written()
	left := 2 * max(end-g.populatedAt, g.populatePart())
	g.populatedAt = end
	for left > 0 && !g.helped() && g.populateSome() {
		left -= g.populatePart()
	}
}

// populateSome prepares one piece. Where it may, it creates the pages by writing zeros, which is cheaper than
// faults.
func (g *background) populateSome() bool {
	q := g.q
	if q.mayZero() {
		return g.zeroSome(q.opts.Populate, g.populatePart())
	}
	g.mu.Lock()
	end := q.Written()
	from := max(end, g.readied.Load())
	s := g.segmentAt(from)
	g.mu.Unlock()
	if s == nil {
		return false
	}
	to := min(from+populatePiece, end+q.opts.Populate, s.end())
	tooShort := to < s.end() && to-from < g.populatePart()
	if from >= to || tooShort {
		return false // wait for the next wake-up instead of making a system call per append
	}
	g.populateSegment(s, from-s.start, to-from)
	g.mu.Lock()
	g.advanceReadied(to)
	g.mu.Unlock()
	return true
}

// mayZero reports whether the blocks after the end are reserved, so that zeroing cannot fill the disk.
func (q *Queue) mayZero() bool {
	return q.opts.Ahead && q.opts.Reserve != ReserveStep && q.opts.ZeroAhead+q.opts.Populate > 0
}

// zeroAhead writes zeros where the next appends will go, so that the next sync flushes those blocks early.
func (g *background) zeroAhead() {
	ahead := g.q.opts.ZeroAhead
	if !g.q.mayZero() || ahead == 0 || g.syncLength.Load() >= longSync {
		return
	}
	for g.zeroSome(ahead, g.zeroStep()) {
	}
}

// noteSync records that a sync has n appended bytes. A single long one does not stop the zeros. The caller holds Queue.syncMu.
func (g *background) noteSync(n int64) {
	if g == nil {
		return
	}
	average := g.syncLength.Load()
	g.syncLength.Store(average + (min(n, 4*longSync)-average)/8)
}

// zeroStep returns how many bytes of Options.ZeroAhead are zeroed at once. The next sync is slower, so steps should be rare.
func (g *background) zeroStep() int64 { return min(g.q.opts.ZeroAhead/4, 1<<20) }

// zeroSome zeroes up to n bytes of one segment, in whole pages that no append has reached. It stays within ahead bytes of
// the end. A failure only costs speed.
func (g *background) zeroSome(ahead, n int64) bool {
	q := g.q
	g.mu.Lock()
	end := q.Written()
	from := g.nextToZero(end, ahead, n)
	s := g.segmentAt(from)
	paused := g.held || g.stopped || q.scarce.Load()
	if s == nil || g.zeroing || paused {
		g.mu.Unlock()
		return false
	}
	pos := from - s.start
	n = min(n-pos%max(n, 1), q.opts.SegmentSize-pos) // aligned writes get larger pages
	if q.opts.Reserve == ReserveGrowing {
		n = min(n, s.blocksEnd.Load()-pos)
	}
	if n <= 0 || from+n > end+ahead {
		g.mu.Unlock()
		return false
	}
	g.zeroing = true
	// An append prepares a skipped stretch by writing zeros, which needs the file's lock. Only a huge page leaves that lock
	// free. A young queue accepts the wait for it, because it skips many stretches.
	leavesFileUnlocked := n == hugePage
	skipsOften := q.opts.Mode == Mapped && q.isYoung()
	if leavesFileUnlocked || skipsOften {
		g.unprepared.add(max(end, g.readied.Load()), from)
	}
	g.advanceReadied(from)
	g.mu.Unlock()
	began := time.Now()
	err := g.makePages(s, pos, n)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.zeroTime = max(time.Since(began), g.zeroTime-g.zeroTime/8)
	if err == nil {
		g.advanceReadied(from + n)
	}
	g.zeroing = false
	g.idle.Broadcast()
	return err == nil
}

// nextToZero returns where the next n zeros go. If mapped appends could get there before that is done, it skips one or
// two pieces and leaves them to the appends, which then slow down instead of waiting. The caller holds mu.
func (g *background) nextToZero(end, ahead, n int64) int64 {
	from := max(end, g.readied.Load())
	if g.q.opts.Mode == Mapped {
		safe := max(n, min(topSpeed*g.zeroTime.Nanoseconds(), ahead/2))
		if lead := from - end; lead < safe/2 {
			from += 2 * n
		} else if lead < safe {
			from += n
		}
	}
	size := g.q.opts.SegmentSize
	pos := from % size
	return from + min(-pos&(PageSize-1), size-pos) // the next page or segment
}

// segmentAt returns the segment that holds off, even if it is not yet in use, or nil. The caller holds mu.
func (g *background) segmentAt(off int64) *segment {
	if s := g.ready; s != nil && s.start <= off && off < s.end() {
		return s
	}
	return g.q.find(off)
}

// makePages creates n bytes of pages at pos of s, and maps them if Options.Populate is set. It may write zeros there.
func (g *background) makePages(s *segment, pos, n int64) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	if h.shared {
		return ErrReadOnly
	}
	h.stopReadAheadAtEnd()
	zeros := zeroBytes[:]
	if g.q.opts.Mode != Mapped {
		zeros = zeroBytes[:syncedZeroWrite]
	}
	cached := false
	if f, ok := h.file.(hugeCacher); ok && n == hugePage {
		cached = f.CacheHuge(pos, n) == nil
	}
	if !cached {
		err = writeZeros(h.file, pos, pos+n, zeros)
	}
	if err != nil {
		g.q.opts.Logger.Debug("writing zeros ahead", "file", s.name, "offset", pos, "err", err)
	} else if g.q.opts.Populate > 0 {
		g.populateSegment(s, pos, n)
	}
	return err
}

// hugeCacher is a file that can create a huge page without a write.
type hugeCacher interface{ CacheHuge(off, n int64) error }

func (g *background) populateSegment(s *segment, pos, n int64) {
	if n <= 0 {
		return
	}
	h, err := s.acquire()
	if err != nil {
		return
	}
	defer h.release()
	if err := h.m.Advise(int(pos), int(n), Populate); err != nil {
		g.q.opts.Logger.Debug("faulting pages in", "file", s.name, "err", err)
	}
}

// stopReadAheadAtEnd turns off read-ahead for the unwritten part of the mapping. Otherwise one fault there would create
// megabytes of pages while an append waits.
func (h *handle) stopReadAheadAtEnd() {
	end := int(max(h.seg.q.Written()-h.seg.start, 0))
	if !h.noReadAheadAtEnd.Swap(true) {
		_ = h.m.Advise(end, max(len(h.bytes)-end, 0), Random) // a failure only costs speed
	}
}

// resumeReadAhead turns read-ahead on again behind a sync of the bytes [from, to), for readers that come much later. It
// does so in whole pieces, so that small syncs rarely need the system call.
func (h *handle) resumeReadAhead(from, to int64) {
	if to < int64(len(h.bytes)) {
		to -= to % populatePiece
	}
	if to > from && h.noReadAheadAtEnd.Load() {
		_ = h.m.Advise(0, int(to), Normal) // a failure only costs speed
	}
}
