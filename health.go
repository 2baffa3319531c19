package rocketstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Err returns the reason why the store refuses all puts, or nil. A put may fail although Err is nil, for example the
// first one that finds the disk full.
//
// An error that matches [ErrDiskFull] ends when there is room again. If retention cannot make room, it says why, and what to do.
// A segment that cannot be mapped is reported until a put succeeds. A failed sync lasts until the store is opened again.
// So does the removal of the log file in use, which the store notices within two seconds.
// A closed store returns [ErrClosed], and a read-only one mappedfile.ErrReadOnly.
//
// Err never waits for the disk. A disk that hangs has not failed: it shows in [Stats].Unsynced. In a group, Err describes
// only this member's store, whether it leads or not.
func (s *Store) Err() error {
	if err := s.log.Queue().Err(); err != nil {
		return err
	}
	err := cmp.Or(s.checkRefuseRatio(), s.reserve.Err())
	return cmp.Or(s.retention.Explain(err), s.retention.Size.Err(), s.writer.MappingErr())
}

// watchEvery is the interval at which the store looks for its newest log files.
const watchEvery = 2 * time.Second

// watchLog makes the log refuse puts once another program has removed a file that they go to. It also notices when a full
// disk has room again.
func (s *Store) watchLog(ctx context.Context) {
	_, from := s.log.Bounds()
	for wait.For(ctx, watchEvery) {
		s.reserve.Check()
		_, end := s.log.Bounds()
		if s.log.Queue().VerifyFiles(from) != nil {
			return // the log has reported it
		}
		from = end
	}
}

// checkAcceptsPuts returns an error if an ordinary put must be refused. Work that makes room or completes a pending
// message needs only checkWritable.
func (s *Store) checkAcceptsPuts() error {
	if err := s.checkRefuseRatio(); err != nil {
		return err
	}
	if err := s.reserve.Admit(); err != nil && s.writer.Propose == nil { // a group decides by its majority
		return s.retention.Explain(err)
	}
	return nil
}

// checkRefuseRatio is checkWritable plus the limit of [Retention].RefuseRatio.
func (s *Store) checkRefuseRatio() error {
	if err := s.checkWritable(); err != nil {
		return err
	}
	if full := s.retention.Full(); full != nil {
		return (*DiskFullError)(full)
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
	if !s.dispatch.Stalled() {
		return nil
	}
	if err := s.dispatch.StillStalled(); err != nil {
		return fmt.Errorf("puts are refused: %w", err)
	}
	return nil
}
