package rocketstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/recovery"
)

// Close waits for dispatch, syncs all files, writes the checkpoint, removes the abort file and releases the lock.
// If ctx ends first or a sync fails, the abort file stays and the next Open recovers. A second call does nothing.
//
// With [Options].Backup it also uploads the rest, for at most 20 seconds. A failed upload is logged, and is not an error of Close.
func (s *Store) Close(ctx context.Context) error {
	s.closing.Lock()
	defer s.closing.Unlock()
	if !s.opts.ReadOnly {
		s.dispatch.SetLimit(NoDispatchLimit)
	}
	if s.jobs.Close(ctx); s.closed.Swap(true) {
		return nil
	}
	if s.opts.ReadOnly {
		return s.release()
	}
	end, err := derive.FinishLog(s.log)
	if err == nil {
		err = s.dispatch.Wait(ctx, end)
	}
	s.stopBackground()
	if at := s.dispatch.Offset.Load(); err == nil && at < end { // a replica's feed ends inside a record or a batch
		err = s.cutTornFeed(at)
	}
	if err == nil && s.endsPostponed {
		err = s.writeEnds()
	}
	if err == nil {
		err = s.recordCleanStop(ctx)
	}
	if err == nil {
		err = s.compactor.ApplyRemovals(ctx)
		s.timers.Export(ctx) // last, because a full disk needs its room for the other files
	}
	if s.backup != nil {
		s.backup.Finish(ctx)
	}
	err = errors.Join(err, s.release())
	if err == nil {
		err = recovery.MarkClosed(s.fsys)
	}
	return errors.Join(err, s.unlock())
}

// cutTornFeed ends the log before an unfinished record or batch. A failure while zeroing a batch would leave good records
// after zeros, which looks like damage. So its segment is replaced in one step.
func (s *Store) cutTornFeed(at int64) error {
	if _, err := s.log.Peek(at); err == nil {
		return s.log.TruncateLive(at, 0)
	}
	return s.log.Truncate(at, 0)
}

// Abandon stops the store as if its process had died: nothing is synced, and the abort file stays.
// Use it to test recovery, or after the disk has failed.
func (s *Store) Abandon() error {
	s.closing.Lock()
	defer s.closing.Unlock()
	if s.jobs.Stop(); s.closed.Swap(true) {
		return nil
	}
	if s.stopBackground(); s.backup != nil {
		s.backup.Detach()
	}
	errs := []error{s.compactor.Close(), s.tiered.Close(), s.log.Abandon(), s.queues.Abandon()}
	if s.index != nil {
		errs = append(errs, s.index.Abandon())
	}
	if s.tx != nil {
		errs = append(errs, s.tx.States.Abandon(), s.tx.Redo.Abandon())
	}
	return errors.Join(append(errs, s.unlock())...)
}

// stopBackground stops the store's goroutines and waits for them.
func (s *Store) stopBackground() {
	if s.stop != nil {
		s.stop()
	}
	s.groups.Gate.Announce() // paused cursors end
	s.background.Wait()
	_ = s.retention.Do(context.Background(), func() error { return nil }) // a running Expire ends at its next step
	s.dispatch.Close()
}

// release closes the open files. If the background never started, it also calls unlock.
func (s *Store) release() error {
	if s.backup != nil {
		s.backup.Detach()
	}
	errs := []error{s.tiered.Close()}
	if s.compactor != nil {
		errs = append(errs, s.compactor.Close())
	}
	parts := recovery.Parts{Log: s.log, Queues: s.queues, Index: s.index, Tx: s.tx}
	errs = append(errs, parts.Close())
	if s.stop == nil {
		errs = append(errs, s.unlock())
	}
	return errors.Join(errs...)
}

// unlock releases the lock, and closes the file layer unless the options provided it.
func (s *Store) unlock() (err error) {
	if s.lock != nil {
		if err = s.lock.Close(); err != nil {
			err = fmt.Errorf("unlock: %w", err)
		}
		s.lock = nil
	}
	if s.ownFS != nil {
		err = errors.Join(err, s.ownFS.Close())
		s.ownFS = nil
	}
	return err
}
