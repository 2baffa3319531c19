package assembly

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/recovery"
)

// Close is rocketstore.Store.Close.
func (s *Store) Close(ctx context.Context) error {
	c := &s.shutdown
	c.once.Do(func() {
		c.done = make(chan struct{})
		go func() { // a system call on a hung disk cannot be interrupted, so the caller must not make it
			defer close(c.done)
			c.err = s.close(ctx)
		}()
	})
	defer badnews.Flush(s.opts.Logger)
	if !grace.Wait(ctx, c.done, s.activity) {
		return fmt.Errorf("the store is not closed yet: it has made no progress for %v; check its disk: %w", grace.Period, ctx.Err())
	}
	return c.err
}

// shutdown is the one run of [Store.close].
type shutdown struct {
	once      sync.Once
	done      chan struct{}
	err       error       // set before done is closed
	uploading atomic.Bool // only the bucket is awaited
}

// activity is the store's [grace.Progress].
func (s *Store) activity() int64 {
	if s.shutdown.uploading.Load() { // the upload gives up by itself, and the store must still close cleanly then
		s.steps.Add()
	}
	return s.log.Queue().Written() + s.log.Flushed() + s.dispatch.Offset.Load() + s.queues.Activity() + s.steps.Count()
}

// close does the work of Close. The caller's context limits only the upload.
func (s *Store) close(caller context.Context) error {
	s.closing.Lock()
	defer s.closing.Unlock()
	ctx := s.steps.Context(caller)
	if !s.Mode().OnlyReads() {
		s.dispatch.SetLimit(NoDispatchLimit)
	}
	if s.Mode() == Writer && s.stop != nil && !s.closed.Load() {
		s.retention.CatchUp(ctx)
	}
	unrecorded := s.jobs.Close(ctx)
	if s.closed.Swap(true) {
		return nil
	}
	if s.Mode().OnlyReads() {
		return errors.Join(s.release(), s.home.Close())
	}
	err := s.finishFiles(ctx)
	s.finishBackup(caller)
	err = errors.Join(err, s.release())
	if err == nil {
		err = recovery.MarkClosed(s.fsys)
	}
	return errors.Join(unrecorded, err, s.home.Close())
}

// finishFiles stops the background work, and makes all files complete and durable.
func (s *Store) finishFiles(ctx context.Context) error {
	end, err := derive.FinishLog(s.log)
	if err == nil {
		err = s.dispatch.Wait(ctx, end)
	}
	s.stopBackground()
	if at := s.dispatch.Offset.Load(); err == nil && at < end { // a replica's feed ends inside a record or a batch
		err = s.cutTornFeed(at)
	}
	if err == nil {
		err = s.closeEnds()
	}
	if err == nil {
		err = s.recordCleanStop(ctx)
	}
	if err == nil {
		err = s.compactor.ApplyRemovals(ctx)
		s.timers.Export(ctx) // last, because a full disk needs its room for the other files
	}
	return err
}

// finishBackup uploads the rest. The uploader logs a failure.
func (s *Store) finishBackup(ctx context.Context) {
	if s.backup == nil {
		return
	}
	s.shutdown.uploading.Store(true)
	defer s.shutdown.uploading.Store(false)
	uploaded := func() int64 { return s.backup.Status().Uploaded }
	_ = grace.Do(ctx, uploaded, func(ctx context.Context) error {
		s.backup.Finish(ctx)
		return nil
	})
}

// cutTornFeed ends the log before an unfinished record or batch. A failure while zeroing a batch would leave good records
// after zeros, which looks like damage. So its segment is replaced in one step.
func (s *Store) cutTornFeed(at int64) error {
	if _, err := s.log.Peek(at); err == nil {
		return s.log.TruncateLive(at, 0)
	}
	return s.log.Truncate(at, 0)
}

// Abandon is rocketstore.Store.Abandon.
func (s *Store) Abandon() error {
	defer badnews.Flush(s.opts.Logger)
	s.closing.Lock()
	defer s.closing.Unlock()
	s.jobs.Stop()
	if s.closed.Swap(true) {
		return nil
	}
	s.stopBackground()
	if s.backup != nil {
		s.backup.Detach()
	}
	s.kept.Close()
	errs := []error{s.compactor.Close(), s.tiered.Close(), s.log.Abandon(), s.queues.Abandon()}
	if s.index != nil {
		errs = append(errs, s.index.Close())
	}
	if s.tx != nil {
		errs = append(errs, s.tx.States.Abandon(), s.tx.Redo.Abandon())
	}
	return errors.Join(append(errs, s.home.Close())...)
}

// stopBackground stops the store's goroutines and waits for them.
func (s *Store) stopBackground() {
	if s.stop != nil {
		s.stop()
	}
	s.groups.Throttle.Announce() // paused cursors end
	s.background.Wait()
	_ = s.retention.Do(context.Background(), func() error { return nil }) // a running Expire ends at its next step
	s.dispatch.Close()
	s.steps.Add()
}

// release closes the open files. The lock stays until the call that has set s.closed closes s.home.
func (s *Store) release() error {
	if s.backup != nil {
		s.backup.Detach()
	}
	if s.kept != nil {
		s.kept.Close()
	}
	errs := []error{s.tiered.Close()}
	if s.compactor != nil {
		errs = append(errs, s.compactor.Close())
	}
	parts := recovery.Parts{Log: s.log, Queues: s.queues, Index: s.index, Tx: s.tx}
	errs = append(errs, parts.Close())
	return errors.Join(errs...)
}
