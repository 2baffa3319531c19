package rocketstore

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/reader"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Err returns the reason why the store refuses all puts, or nil. A put may fail although Err is nil, for example when
// the log finds no room for its next file.
//
// An error that matches [ErrDiskFull] usually ends when there is room again. A failed sync lasts until the store is
// opened again. So does the removal of the log file in use, which the store notices within two seconds.
func (s *Store) Err() error {
	if err := s.log.Queue().Err(); err != nil {
		return err
	}
	return s.checkAcceptsPuts()
}

// Stats describes what a store has yet to deliver.
type Stats struct {
	// Timers counts the timed messages that wait.
	Timers int64
	// OldestTimer is how long ago the oldest of them was put, or rolled by retention.
	OldestTimer time.Duration
	// TimerLag is how long the earliest timer is overdue, including those of work queues. It stays near 0 while delivery keeps up.
	TimerLag time.Duration
	// Jobs counts the jobs in flight, of all work queues and of RocketMQ's POP. It includes those whose retry is not due yet.
	Jobs int64
	// OldestJob is how long ago the oldest of them was handed out.
	OldestJob time.Duration
}

// statsPatience is how long Stats waits for the dispatch of earlier puts.
const statsPatience = time.Second

// Stats returns the present figures, or zeros after Close. It logs what it cannot read.
func (s *Store) Stats() (stats Stats) {
	ctx, cancel := context.WithTimeout(context.Background(), statsPatience)
	defer cancel()
	if _ = s.waitReadable(ctx); s.closed.Load() { // a stalled store has figures too
		return stats
	}
	s.feed.cuts.RLock()
	defer s.feed.cuts.RUnlock()
	timers, err := s.timers.Stats()
	if err != nil && !s.closed.Load() {
		s.opts.Logger.Warn("timers not counted", "err", err)
	}
	stats.Timers, stats.OldestTimer, stats.TimerLag = timers.Waiting, timers.Age, timers.Lag
	stats.Jobs, stats.OldestJob = s.jobs.Stats()
	return stats
}

// watchEvery is the interval at which the store looks for its newest log files.
const watchEvery = 2 * time.Second

// watchLog makes the log refuse puts once another program has removed a file that they go to.
func (s *Store) watchLog(ctx context.Context) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for _, from := s.log.Bounds(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		_, end := s.log.Bounds()
		if s.log.Queue().VerifyFiles(from) != nil {
			return // the log has reported it
		}
		from = end
	}
}

// checkAcceptsPuts is checkWritable plus the limit of [Retention].RefuseRatio.
func (s *Store) checkAcceptsPuts() error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	if full := s.retention.full.Load(); full != nil {
		return full
	}
	return nil
}

func (s *Store) checkOpenForWriting() error {
	switch {
	case s.closed.Load():
		return ErrClosed
	case s.opts.ReadOnly:
		return mappedfile.ErrReadOnly
	}
	return nil
}

// checkWritable returns an error if the store is closed or read-only, or dispatch is stalled.
func (s *Store) checkWritable() error {
	if err := s.checkOpenForWriting(); err != nil {
		return err
	}
	if s.dispatch.failure.Load() == nil {
		return nil
	}
	if err := s.dispatch.stillStalled(); err != nil {
		return fmt.Errorf("puts are refused: %w", err)
	}
	return nil
}

// ErrClosed is returned by a closed store.
var ErrClosed = mappedfile.ErrClosed

// Errors to test for with errors.Is.
var (
	// ErrMessageIllegal matches the error for a message that cannot be stored.
	ErrMessageIllegal = commitlog.ErrMessageIllegal
	// ErrSyncTimeout reports that a message is stored, but its sync did not finish in time.
	ErrSyncTimeout = commitlog.ErrSyncTimeout
	// ErrCorrupt matches every error about damaged bytes on disk.
	ErrCorrupt = mappedfile.ErrCorrupt
	// ErrNotMended reports damage in a member of a group while another member may have a sound copy. The reader has not
	// passed the message. The error does not match ErrCorrupt.
	ErrNotMended = reader.ErrNotMended
	// ErrLocked reports that another writer has the directory.
	ErrLocked = mappedfile.ErrLocked
	// ErrMember reports that a directory cannot be written alone, because it belongs to a group.
	ErrMember = errors.New("the directory belongs to a member of a broker group (" + MemberFile +
		"): start it with its peers, or take it out of the group with `storectl members recover`")
	// ErrDiskFull matches the operating system's errors for a full disk, and [*DiskFullError].
	ErrDiskFull error = syscall.ENOSPC
)
