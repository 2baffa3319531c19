package rocketstore

import (
	"context"
	"fmt"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service/compactor"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// loneRole is a store that decides by itself.
type loneRole struct{ store *Store }

func newLoneRole(s *Store) role { return loneRole{s} }

func (r loneRole) waitDurable(ctx context.Context, offset int64) error {
	s := r.store
	if err := s.log.WaitDurable(ctx, offset); err != nil || !s.writer.IsCopy() {
		return err
	}
	end, err := r.copiedEnd(offset)
	if err != nil {
		return err
	}
	return s.log.WaitDurable(ctx, end-1)
}

// copiedEnd returns the end of the record at a physical offset, or of its batch. A replica must read it from the log,
// because its appends end anywhere.
func (r loneRole) copiedEnd(offset int64) (int64, error) {
	s := r.store
	if err := s.log.Queue().Commit(); err != nil {
		return 0, err
	}
	s.cuts.RLock()
	defer s.cuts.RUnlock()
	dispatched := s.dispatch.Offset.Load()
	if offset < dispatched {
		return dispatched, nil
	}
	records := s.log.NewReader(offset)
	defer records.Close()
	first, err := records.Next()
	if err != nil {
		return 0, err
	}
	if first != nil {
		span, err := batchlog.Around(s.log, s.queues.Lookup(names.BatchTopic, batchlog.HeadQueue), dispatched, records.Offset())
		if err != nil || span.State != batchlog.Unfinished {
			return max(records.Offset(), span.End), err
		}
	}
	return 0, fmt.Errorf("%w: %w; append the rest first", mappedfile.ErrOutOfRange, write.ErrTornFeed)
}

func (r loneRole) loadTable(t config.Table) error {
	_, err := config.Load[mappedfile.File](r.store.fsys, t)
	return err
}

func (r loneRole) saveTable(t config.Table) error {
	return r.store.saveState(func() error { return config.SaveChanges[mappedfile.File](r.store.fsys, t) })
}

func (r loneRole) membership() *compactor.Membership { return nil }

func (r loneRole) brokerGroup() offsite.BrokerGroup { return nil }

func (r loneRole) shareOffsets() error { return nil }

func (r loneRole) sharesTables() bool { return len(r.store.opts.Tables) > 0 }

func (r loneRole) choosesSizes() bool { return true }

func (r loneRole) allowExpiry(int64) error { return nil }

func (r loneRole) configure(w *write.Writer) {
	w.Encoder.MaxRun, w.Encoder.MaxBatch = r.store.shape.segment-commitlog.BlankSize, batchlog.MaxBytes
}

func (r loneRole) leads() bool { return true }

func (r loneRole) checkDir(fsys mappedfile.FS) error {
	if isMember, _ := safefile.Exists(fsys, MemberFile); isMember {
		return ErrMember
	}
	return nil
}

func (r loneRole) start(ctx context.Context) {
	s := r.store
	s.jobs.Begin(ctx)
	s.background.Go(func() { s.services.lead(ctx) })
	if s.opts.HoldDelayed { // otherwise delivery saves the progress
		s.background.Go(func() { s.progress.SaveChanges(ctx, s.saveProgress, s.opts.Logger) })
	}
}
