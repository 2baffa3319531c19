package timer

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"time"

	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/timerlog"
)

const (
	exportEvery = 5 * time.Second
	// exportShare makes a slow export rarer, so that it takes at most one part in so many of the time.
	exportShare = 50
	// exportLasts is how long an export serves without a change, in ms. RocketMQ skips slots that are a week old.
	exportLasts = 60 * 60 * 1000

	newCacheFile = timerindex.CacheFile + ".tmp"
)

// exportMark tells one exported state from another. The zero value matches none, even if the clock shows 1970.
type exportMark struct {
	timer, doneList, period int64
	set                     bool
}

// exportChanges exports the state after changes, until ctx ends.
func (s *Service) exportChanges(ctx context.Context) {
	for pause, failing := exportEvery, false; wait.For(ctx, pause); {
		err := s.updateSwept(ctx, func() error { return s.listEnded(ctx) })
		began := time.Now()
		if err == nil {
			err = s.export(ctx)
		}
		if !failing && ctx.Err() == nil {
			s.logExport(err)
		}
		pause, failing = max(exportEvery, exportShare*time.Since(began)), err != nil
	}
}

// Export writes RocketMQ's timer files and the cache of the index. The store needs neither, so a failure is only logged.
// It frees the index, so the service must not be delivering.
func (s *Service) Export(ctx context.Context) {
	if !s.unused() {
		s.logExport(errors.Join(s.export(ctx), s.Restore())) // the index goes after a failure too
	}
}

func (s *Service) logExport(err error) {
	if err != nil {
		s.opts.Logger.Warn("the timer files are not up to date; RocketMQ would deliver some timed messages again", "err", err)
	}
}

func (s *Service) export(ctx context.Context) error {
	var state *timerlog.State
	var mark exportMark
	var cacheErr error
	cached := false
	err := s.updateSwept(ctx, func() error {
		if s.store.Reader().Dispatched() < s.written {
			if err := s.store.WaitReadable(ctx); err != nil || s.store.Reader().Dispatched() < s.written {
				return err
			}
		}
		if err := s.catchUp(ctx); err != nil {
			return err
		}
		mark.timer, mark.doneList = s.index.Position()
		mark.period, mark.set = s.store.Now()/exportLasts, true
		if mark != s.exported && !s.needsForeignFiles() {
			// Timers without a done list wait again if damage takes the deletion of their topic, so the old cache stays.
			state, cached = s.state(ctx), len(s.dropped) == 0
			if cached {
				cacheErr = s.writeCache()
			}
		}
		return nil
	})
	if state == nil {
		return err
	}
	if err = s.opts.Sync(); err == nil && cached && cacheErr == nil {
		cacheErr = s.opts.FS.Rename(newCacheFile, timerindex.CacheFile)
	}
	if err != nil || cacheErr != nil {
		_ = s.opts.FS.Remove(newCacheFile) // it may not exist
	}
	if err == nil {
		err = s.writeFiles(state)
	}
	if err = errors.Join(err, cacheErr); err != nil {
		return err
	}
	return s.update(ctx, func() error {
		s.exported = mark
		return nil
	})
}

// writeFiles writes RocketMQ's files. Without a wheel, the checkpoint sends RocketMQ to the first waiting timer.
func (s *Service) writeFiles(state *timerlog.State) error {
	if s.needsWheel(state) {
		return timerlog.Write(s.opts.FS, *state)
	}
	return timerlog.WriteCheckpoint(s.opts.FS, timerlog.Checkpoint{
		ReadTime: min(timerindex.OutOf(state.Now+1), state.Earliest), QueueOffset: state.First, MasterQueueOffset: state.First, Own: true,
	})
}

// needsWheel reports whether an export includes wheel and timer log. Only a directory gets them, because they would take 137 MiB
// of a store in memory.
func (s *Service) needsWheel(state *timerlog.State) bool {
	if _, directory := s.opts.FS.(io.Closer); !directory {
		return false
	}
	timersWait := state.First < state.End
	return timersWait || !s.hasUnusedWheel()
}

// hasUnusedWheel reports whether RocketMQ has made a wheel, but no timer log. Nothing then shows which length it wants for those
// files, and it would not start with another. So they are not made until a timer waits.
func (s *Service) hasUnusedWheel() bool {
	files, err := timerlog.Files(s.opts.FS)
	wheel, _ := safefile.Exists(s.opts.FS, timerlog.WheelFile) // a write reports the failure
	return err == nil && len(files) == 0 && wheel
}

// state returns the present state. It may be read without the turn.
func (s *Service) state(ctx context.Context) *timerlog.State {
	src := s.store.Reader().Source()
	defer src.Release()
	state := s.index.State(ctx, src, s.store.Now())
	waiting := state.Waiting
	state.Waiting = func(yield func(timerlog.Timer, error) bool) {
		defer src.Release()
		waiting(yield)
	}
	return &state
}

// writeCache needs no sync, because the cache has a checksum.
func (s *Service) writeCache() error {
	f, err := s.opts.FS.OpenFile(newCacheFile, os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	if err = f.Truncate(0); err == nil {
		err = s.index.WriteCache(io.NewOffsetWriter(f, 0), s.source)
	}
	return errors.Join(err, f.Close())
}

// readCache returns the cached index, or an empty one.
func (s *Service) readCache() (index *timerindex.Index) {
	f, err := s.opts.FS.OpenFile(timerindex.CacheFile, os.O_RDONLY, 0)
	if err == nil {
		start, _ := s.store.Reader().Bounds()
		index, err = timerindex.ReadCache(io.NewSectionReader(f, 0, math.MaxInt64), s.source, start)
		_ = f.Close() // nothing was written
	}
	if err == nil {
		return index
	}
	if !errors.Is(err, fs.ErrNotExist) {
		s.opts.Logger.Info("reading all timers from the log", "cause", err)
	}
	return timerindex.New()
}
