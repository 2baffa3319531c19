package rocketstore

import (
	"context"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Stats holds the sizes and counters of a store, for health pages and metrics.
type Stats struct {
	// Timers counts the timed messages that wait.
	Timers int64
	// OldestTimer is how long ago the oldest of them was put, or rolled by retention.
	OldestTimer time.Duration
	// TimerLag is how long the earliest timer is overdue, including those of work queues. It stays near 0 while delivery keeps up.
	TimerLag time.Duration
	// Jobs counts the jobs in flight, of all work queues and of RocketMQ's POP. It includes those whose retry is not due yet,
	// but not the messages that wait behind a key: those count as unread.
	Jobs int64
	// OldestJob is how long ago the oldest of them was handed out.
	OldestJob time.Duration
	// Queues counts the queues, without those in which the store keeps its own records and waiting messages.
	Queues int64
	// Messages counts the readable messages in those queues, consumed or not. It is the sum of their Max minus Min, so it
	// includes offsets whose messages were lost.
	Messages int64
	// Disk is the result of [Store.DiskSpace], or zero where that is unknown.
	Disk mappedfile.Usage
	// Stale reports that the fields above could not be read in time. They are then those of an earlier call, or zero.
	// The fields below are always current.
	Stale bool

	// LogBytes is the length of the log, from its first byte to the end of its last record.
	LogBytes int64
	// LogEnd is the physical offset after the last record. It grows with each stored byte, so its rate is the throughput.
	LogEnd int64
	// Segments counts the files of the log.
	Segments int64
	// Unsynced is how many bytes of the log are not on this machine's disk yet.
	Unsynced int64
	// Undispatched is how many bytes of the log are not in queues and index yet.
	Undispatched int64
	// Records counts the records that were stored and dispatched since Open, including the store's own.
	Records int64
	// Syncs counts the syncs of the log since Open.
	Syncs int64
	// Backup describes the upload of [Options].Backup.
	Backup BackupStats `json:",omitzero"`
}

// BackupStats describes a continuous backup.
type BackupStats struct {
	// Active reports that the store uploads. It is false for a follower in a group.
	Active bool
	// Uploaded is the physical offset up to which the bucket is known to hold the log.
	Uploaded int64
	// Behind is how many bytes of the log follow Uploaded.
	Behind int64
	// Lag is the time since the bucket last held everything. It stays near one interval or below while the upload keeps up.
	Lag time.Duration
	// Failures counts the failed rounds of the upload since Open.
	Failures int64
	// Missed counts the bytes of the log that were found deleted before their upload, since Open.
	Missed int64
	// Incomplete reports that bytes were missed, that the bucket has lost some that the store no longer has, or that
	// the store's tiered storage was not found.
	Incomplete bool
	// Warning says what is wrong: a failure, a lag of six intervals and at least a minute, an incomplete backup, or another writer.
	// For a day, it also reports a log that has gone back or changed since its upload, or an emptied bucket. It is empty if all is well.
	Warning string
}

const (
	statsPatience = time.Second     // how long Stats waits for the dispatch of earlier puts
	statsTimeout  = 2 * time.Second // how long it then waits for the figures that may need the disk
)

// Stats returns the present figures, or zeros after Close. It logs what it cannot read. It does not hold up puts, and
// its cost grows with the number of queues and jobs. On a hung disk it returns after about three seconds; see [Stats].Stale.
func (s *Store) Stats() Stats {
	ctx, cancel := context.WithTimeout(context.Background(), statsPatience)
	defer cancel()
	_ = s.waitReadable(ctx)
	if s.closed.Load() { // a stalled store has figures too
		return Stats{}
	}
	stats := s.census.run(s.countContents)
	files := s.log.Queue().Stats()
	start, _ := s.log.Bounds()
	end := max(start, s.log.Queue().Written())
	stats.LogBytes, stats.LogEnd, stats.Segments, stats.Syncs = end-start, end, int64(files.Segments), files.Syncs
	stats.Unsynced, stats.Undispatched = max(0, end-s.log.Flushed()), max(0, end-s.dispatch.Offset.Load())
	stats.Records = s.dispatch.Records.Load()
	if s.backup != nil {
		if stats.Backup = BackupStats(s.backup.Status()); stats.Backup.Active {
			stats.Backup.Behind = max(0, end-max(start, stats.Backup.Uploaded))
		}
	}
	return stats
}

// countContents returns the figures that may need the disk, or a lock whose holder does.
func (s *Store) countContents() (stats Stats) {
	if usage, err := s.DiskSpace(); err == nil {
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
		first, end := s.visible(q)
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
	last    Stats
}

// run returns the result of a count that began during the call, or else the last result, marked as stale.
func (c *census) run(count func() Stats) Stats {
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
func (c *census) start(count func() Stats) (ended <-chan struct{}, own bool) {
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
