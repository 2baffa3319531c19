package assembly

import (
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Contents are the figures of rocketstore.Stats that may need the disk.
type Contents struct {
	Timers                           int64
	OldestTimer, TimerLag, OldestJob time.Duration
	Jobs, Queues, Messages           int64
	Disk                             mappedfile.Usage
	Stale                            bool
}

// statsTimeout is how long [Store.Contents] waits for the disk.
const statsTimeout = 2 * time.Second

// Contents returns the present figures, or stale ones if the disk hangs.
func (s *Store) Contents() Contents { return s.census.run(s.countContents) }

// countContents returns the figures that may need the disk, or a lock whose holder does.
func (s *Store) countContents() (stats Contents) {
	if usage, err := s.retention.Usage(); err == nil {
		stats.Disk = usage
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	if s.closed.Load() {
		return stats
	}
	timers, err := s.timers.Stats()
	if err != nil && !s.closed.Load() {
		s.opts.Logger.Warn("timers not counted", "err", err)
	}
	stats.Timers, stats.OldestTimer, stats.TimerLag = timers.Waiting, timers.Age, timers.Lag
	stats.Jobs, stats.OldestJob = s.jobs.Stats()
	for q := range s.queues.All() {
		first, end := s.Visible(q)
		if !names.OfStore(q.Topic()) && !s.removals.IsDeleted(q) {
			stats.Queues, stats.Messages = stats.Queues+1, stats.Messages+end-first
		}
	}
	return stats
}

// census runs one count at a time in a goroutine, so that a hung disk blocks that goroutine and no caller.
type census struct {
	mu      sync.Mutex
	running chan struct{} // closed when the count has ended; nil between counts
	last    Contents
}

// run returns the result of a count that began during the call, or else the last result, marked as stale.
func (c *census) run(count func() Contents) Contents {
	timeout := time.After(statsTimeout)
	stale := false
	for round, own := 0, false; round < 2 && !own && !stale; round++ {
		var ended <-chan struct{}
		ended, own = c.start(count)
		select {
		case <-ended:
		case <-timeout:
			stale = true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	stats := c.last
	stats.Stale = stale
	return stats
}

// start begins a count unless one is running, and reports whether it did.
func (c *census) start(count func() Contents) (ended <-chan struct{}, own bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running != nil {
		return c.running, false
	}
	c.running = make(chan struct{})
	go func() {
		stats := count()
		c.mu.Lock()
		defer c.mu.Unlock()
		close(c.running)
		c.last, c.running = stats, nil
	}()
	return c.running, true
}
