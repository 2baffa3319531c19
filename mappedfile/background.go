package mappedfile

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// background is a queue's goroutine. It creates segments ahead of time, faults pages in and commits staged bytes. It runs
// from the first append until Close. A nil background is valid and does nothing.
//
// Lock order: Queue.mu, then mu. Neither is held while a segment is created.
type background struct {
	q *Queue

	mu      sync.Mutex
	idle    sync.Cond // signalled when busy or zeroing ends
	started bool
	stopped bool
	want    int64    // start of the segment to create, or -1
	busy    bool     // a segment is being created
	ready   *segment // created, but not yet in use

	wake chan struct{}
	quit chan struct{}
	done chan struct{}

	// Everything before readied is written, zeroed or faulted in; zeroing continues from there. An append that ends past
	// readied first waits for zeroing to stop and advances readied, so that no zeros overwrite it. Both fields are stored
	// under mu.
	readied atomic.Int64
	zeroing bool
	held    bool // zeroing is paused
	zeros   []byte
}

const (
	// zerosAtOnce is the number of bytes zeroed in one step of Options.ZeroAhead.
	zerosAtOnce = 256 << 10
	// zeroWrite is the length of one write, and of one step of Options.Populate. An append that catches up waits for one
	// step. Longer writes also use larger pages, which the kernel or the hypervisor may be slow to supply.
	zeroWrite = 64 << 10
	// populatePiece bytes are used up before the goroutine prepares more.
	populatePiece = 1 << 20
)

// newBackground returns nil if the options need no background work.
func newBackground(q *Queue) *background {
	if q.opts.ReadOnly || !q.opts.Ahead && q.opts.Mode != Staged {
		return nil
	}
	g := &background{q: q, want: -1, wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{})}
	g.idle.L = &g.mu
	return g
}

// request schedules the creation of the segment at start, if Options.Ahead is set.
func (g *background) request(start int64) {
	if g == nil {
		return
	}
	g.mu.Lock()
	if g.stopped {
		g.mu.Unlock()
		return
	}
	if g.q.opts.Ahead && g.ready == nil && g.q.find(start) == nil && start >= 0 {
		g.want = start
	}
	if !g.started {
		g.started = true
		go g.run()
	}
	g.mu.Unlock()
	g.signal()
}

func (g *background) signal() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// noteAppend wakes the goroutine when the appends have used up another part of Options.Populate or ZeroAhead.
func (g *background) noteAppend(from, to int64) {
	if g == nil || !g.q.opts.Ahead {
		return
	}
	part := g.populatePart()
	if ahead := g.q.opts.ZeroAhead / 4; ahead > 0 {
		part = min(ahead, zerosAtOnce)
	}
	if part > 0 && from/part != to/part {
		g.signal()
	}
}

// populatePart returns how many prepared bytes the appends use up before more are faulted in.
func (g *background) populatePart() int64 { return min(g.q.opts.Populate/4, populatePiece) }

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

// claimSegment returns the prepared segment at start, waiting if it is being created. It returns nil if there is none.
func (g *background) claimSegment(start int64) *segment {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.busy {
		g.idle.Wait()
	}
	g.want = -1
	s := g.ready
	if s == nil || s.start != start {
		return nil
	}
	g.ready = nil
	g.advanceReadied(start + s.readied)
	return s
}

// cancelSegment cancels a pending request and returns the prepared segment, if any.
func (g *background) cancelSegment() *segment {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.busy {
		g.idle.Wait()
	}
	g.want = -1
	s := g.ready
	g.ready = nil
	return s
}

// stop ends the goroutine and waits for it. Queue.mu must not be held.
func (g *background) stop() {
	if g == nil {
		return
	}
	g.mu.Lock()
	started, first := g.started, !g.stopped
	g.stopped = true
	g.mu.Unlock()
	if first {
		close(g.quit)
	}
	if started {
		<-g.done
	}
}

func (g *background) run() {
	defer close(g.done)
	var tick <-chan time.Time
	if g.q.opts.Mode == Staged {
		t := time.NewTicker(g.q.opts.StageEvery)
		defer t.Stop()
		tick = t.C
	}
	for {
		select {
		case <-g.quit:
			return
		case <-tick:
			g.commit()
		case <-g.wake:
			g.makeAhead()
			g.populate()
			g.zeroAhead()
		}
	}
}

func (g *background) commit() {
	if err := g.q.Commit(); err != nil && !errors.Is(err, g.q.failure()) {
		g.q.opts.Logger.Error("committing staged bytes", "file", g.q.dir, "err", err)
	}
}

// makeAhead creates the requested segment. After a failure, roll tries again and reports the error.
func (g *background) makeAhead() {
	g.mu.Lock()
	start := g.want
	if start < 0 || g.stopped || g.q.failure() != nil {
		g.mu.Unlock()
		return
	}
	g.want, g.busy = -1, true
	g.mu.Unlock()
	var s *segment
	err := g.q.syncNewSegments() // as in roll, earlier names must be durable first
	if err == nil {
		s, err = g.q.createSegment(start, true)
	}
	if err != nil {
		g.q.opts.Logger.Warn("making a segment ahead", "file", g.q.pathOf(start), "err", err)
	} else {
		g.readyStart(s)
	}
	g.mu.Lock()
	g.ready, g.busy = s, false
	g.idle.Broadcast()
	g.mu.Unlock()
}

// readyStart faults in the first pages of a prepared segment.
func (g *background) readyStart(s *segment) {
	n := min(g.q.opts.Populate, g.q.opts.SegmentSize)
	if n == 0 {
		return
	}
	if g.q.mayZero() {
		_ = g.writeZeros(s, 0, n) // a failure only costs speed
	}
	g.populateSegment(s, 0, n)
	s.readied = n
}

// populate prepares the pages that will be written next.
func (g *background) populate() {
	if g.q.opts.Populate == 0 || !g.q.opts.Ahead {
		return
	}
	for g.populateSome() {
	}
}

// populateSome prepares one piece. Where it may, it creates the pages by writing zeros. A fault would read ahead in much
// larger pages; see zeroWrite.
func (g *background) populateSome() bool {
	q := g.q
	if q.mayZero() {
		return g.zeroSome(q.opts.Populate, min(g.populatePart(), zeroWrite))
	}
	end := q.written.Load()
	s := q.find(end)
	if s == nil {
		return false
	}
	from := max(end, min(g.readied.Load(), s.end()))
	to := min(from+populatePiece, end+q.opts.Populate, s.end())
	if from >= to || to < s.end() && to-from < g.populatePart() {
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
	if !g.q.mayZero() || ahead == 0 {
		return
	}
	for g.zeroSome(ahead, min(ahead/4, zerosAtOnce)) {
	}
}

// zeroSome zeroes up to n bytes, in whole pages that no append has reached. It stays inside the segment and within ahead
// bytes of the end. A failure only costs speed.
func (g *background) zeroSome(ahead, n int64) bool {
	q := g.q
	g.mu.Lock()
	end := q.written.Load()
	s := q.find(end)
	if s == nil {
		g.mu.Unlock()
		return false
	}
	pos := max(end, g.readied.Load()) - s.start
	pos += -pos & (PageSize - 1)
	n = min(n-pos%max(n, 1), q.opts.SegmentSize-pos) // aligned writes get larger pages
	g.zeroing = !g.held && n > 0 && s.start+pos+n <= end+ahead
	g.mu.Unlock()
	if !g.zeroing { // only this goroutine sets it
		return false
	}
	err := g.writeZeros(s, pos, n)
	// Map pages that were zeroed a while ago. A fault near the last page would keep the kernel reading ahead.
	if lag := q.opts.Populate / 4; err == nil && lag > 0 && s.start+pos-lag >= end {
		g.populateSegment(s, pos-lag, n)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if err == nil {
		g.advanceReadied(s.start + pos + n)
	}
	g.zeroing = false
	g.idle.Broadcast()
	return err == nil
}

// writeZeros writes n zero bytes to s at pos.
func (g *background) writeZeros(s *segment, pos, n int64) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	if h.shared {
		return ErrReadOnly
	}
	if g.zeros == nil {
		g.zeros = make([]byte, min(zeroWrite, g.q.opts.SegmentSize))
	}
	err = writeZeros(h.file, pos, pos+n, g.zeros)
	if err != nil {
		g.q.opts.Logger.Debug("writing zeros ahead", "file", s.name, "offset", pos, "err", err)
	}
	return err
}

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
