package mappedfile

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// background is a queue's goroutine. It reserves blocks and creates segments ahead of time, faults pages in and commits staged bytes. It runs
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
	busy    bool     // a segment is being created or given blocks
	ready   *segment // created, but not yet in use

	wake chan struct{}
	quit chan struct{}
	done chan struct{}

	// Everything before readied is prepared or left to the appends; zeroing continues there. An append that ends past
	// readied first waits for zeroing to stop and advances readied, so that no zeros overwrite it. Both fields are stored
	// under mu.
	readied atomic.Int64
	zeroing bool
	held    bool // zeroing is paused

	populatedAt int64 // the goroutine only: the queue's end at the last call of populate

	unprepared unprepared
	zeroTime   time.Duration // guarded by mu: the longest that zeroing a piece took lately

	syncLength atomic.Int64 // moving average, in bytes; see noteSync
	helpedUpTo atomic.Int64 // until the appends get there, a caller of Queue.Populate prepares the pages
	unmapped   atomic.Int64 // where unmapBehind continues
}

// newBackground returns nil if the options need no background work.
func newBackground(q *Queue) *background {
	hasWork := q.opts.Ahead || q.opts.Mode == Staged
	if q.opts.ReadOnly || !hasWork {
		return nil
	}
	g := &background{q: q, want: -1, wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{})}
	g.idle.L = &g.mu
	g.populatedAt = -q.opts.Populate // the first call prepares all that has blocks
	g.unprepared.publish()
	return g
}

// request wakes the goroutine. With Options.Ahead, that creates the segment at start, unless start is negative.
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
	wait.Signal(g.wake)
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
	return s
}

// cancelSegment cancels a pending request and returns the prepared segment, if any.
func (g *background) cancelSegment() *segment {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.busy || g.zeroing {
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
	for g.zeroing {
		g.idle.Wait()
	}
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
			g.reserveLead()
			g.makeAhead()
			g.populate()
			g.zeroAhead()
			g.settleEarly()
		}
	}
}

func (g *background) commit() {
	if err := g.q.Commit(); err != nil && !errors.Is(err, g.q.failure()) {
		g.q.opts.Logger.Error("committing staged bytes", "file", g.q.dir, "err", err)
	}
}

// mayTakeDisk reports whether blocks may be reserved before they are needed. The caller holds mu.
func (g *background) mayTakeDisk() bool {
	return g.q.opts.Ahead && !g.stopped && g.q.failure() == nil && !g.q.scarce.Load()
}

// makeAhead creates the requested segment. After a failure, roll tries again and reports the error.
func (g *background) makeAhead() {
	g.mu.Lock()
	start := g.want
	if start < 0 || !g.mayTakeDisk() {
		g.mu.Unlock()
		return
	}
	g.want, g.busy = -1, true
	g.mu.Unlock()
	s, err := g.q.createIfRoom(start)
	if err != nil {
		g.q.opts.Logger.Warn("making a segment ahead", "file", g.q.pathOf(start), "err", err)
	}
	g.mu.Lock()
	g.ready, g.busy = s, false
	g.idle.Broadcast()
	g.mu.Unlock()
}

// createIfRoom durably creates the segment at start. It returns nil if the disk is known to have no room for it.
func (q *Queue) createIfRoom(start int64) (*segment, error) {
	if err := q.syncNewSegments(); err != nil { // as in roll, earlier names must be durable first
		return nil, err
	}
	if free, known := q.freeBytes(nil); known && free < q.FirstBlocks() {
		return nil, nil // the attempt would fill the disk for a moment
	}
	return q.createSegment(start, true)
}
