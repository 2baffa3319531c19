package assembly

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Err is rocketstore.Store.Err.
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

// CheckAcceptsPuts returns an error if an ordinary put must be refused. Work that makes room or completes a pending
// message needs only checkWritable.
func (s *Store) CheckAcceptsPuts() error {
	if err := s.checkRefuseRatio(); err != nil {
		return err
	}
	if err := s.reserve.Admit(); err != nil && !s.Mode().isMember() { // a group decides by its majority
		return s.retention.Explain(err)
	}
	return nil
}

// checkRefuseRatio is checkWritable plus the limit of rocketstore.Retention.RefuseRatio.
func (s *Store) checkRefuseRatio() error {
	if err := s.CheckWritable(); err != nil {
		return err
	}
	if full := s.retention.Full(); full != nil {
		return full
	}
	return nil
}

// CheckOpenForWriting returns an error if the store is closed or read-only.
func (s *Store) CheckOpenForWriting() error {
	switch {
	case s.closed.Load():
		return mappedfile.ErrClosed
	case s.Mode().OnlyReads():
		return mappedfile.ErrReadOnly
	}
	return nil
}

// CheckWritable returns an error if the store is closed or read-only, or dispatch is stalled.
func (s *Store) CheckWritable() error {
	if err := s.CheckOpenForWriting(); err != nil {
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

// saveState runs a save that can be repeated. On a full disk it may use the reserve.
//
// The comment of internal/engine/reserve explains how a store gets out of a full disk.
func (s *Store) saveState(save func() error) error {
	defer s.steps.Add()
	return s.reserve.Do(reserve.State, save)
}
