package timer

import (
	"context"
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// takeover is what the service knows of the deliveries that RocketMQ has made in the store.
type takeover struct {
	foreign timerindex.Progress // of a checkpoint that RocketMQ wrote
	unknown bool                // neither a checkpoint nor a done list tells all the progress
	lost    bool                // see timerindex.LostCheckpoint
	adopted bool                // the index reflects those deliveries
}

// readForeign reads how far RocketMQ has come, if it was the last to deliver the store's timers.
func (s *Service) readForeign() error {
	c, err := timerlog.ReadCheckpoint(s.opts.FS)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		s.opts.Logger.Warn("the timers' checkpoint is damaged; the log decides which timers were delivered", "err", err)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if timerindex.MayUseRocksDB(c, s.opts.FS) {
		s.foreign, s.unknown = timerindex.Progress{}, true
		return nil
	}
	if p := timerindex.ProgressOf(c); err == nil && !c.Own && p != s.foreign {
		s.foreign, s.adopted = p, false
	}
	s.lost = timerindex.LostCheckpoint(c, s.opts.FS)
	s.unknown = s.foreign.Enqueued == 0 && timerindex.LacksProgress(c, s.source)
	return nil
}

// adopt ends the timers that RocketMQ has delivered. The index has read the log up to a physical offset.
func (s *Service) adopt(ctx context.Context, upTo int64) error {
	t := s.evidence(ctx, upTo)
	if s.opts.Hold { // a tool or a copy should not read the whole log
		t.Search = nil
	}
	adopted, unsure, err := s.index.TakeOver(s.source, t)
	if adopted.Enqueued > 0 {
		s.unlisted.Progress = adopted
	}
	if unsure || err != nil {
		return err
	}
	_, end := s.store.Reader().Bounds()
	next, _ := s.index.Position()
	s.adopted = next >= s.foreign.Enqueued || upTo >= end
	if n := s.index.CountDespite(s.foreign); n > 0 && !t.Copy {
		s.opts.Logger.Warn("the timers' checkpoint is ahead of the log; the timers without a delivery still wait", "file", timerlog.CheckpointFile, "timers", n)
	}
	return nil
}

// evidence returns what shows RocketMQ's deliveries up to a physical offset.
func (s *Service) evidence(ctx context.Context, upTo int64) timerindex.Takeover {
	return timerindex.Takeover{
		Progress: s.foreign, Lacking: s.unknown, Lost: s.lost, Copy: s.opts.Copies(), Now: s.store.Now(),
		LastStoreTime: func() (int64, error) { return s.opts.LastStoreTime, nil },
		Search:        func(from int64, yield func(*commitlog.Record) bool) error { return s.search(ctx, from, upTo, yield) },
	}
}

// search yields the intact records between two physical offsets.
func (s *Service) search(ctx context.Context, from, upTo int64, yield func(*commitlog.Record) bool) error {
	s.opts.Logger.Info("the timers' checkpoint may lack deliveries; searching the log for them", "from", from, "to", upTo)
	rd := s.store.Reader()
	log := rd.NewReader(from)
	defer log.Close()
	for more := true; more && log.Offset() < upTo && ctx.Err() == nil; {
		r, err := log.Next()
		if more = r != nil; more {
			err = log.Guard(func() error {
				more = yield(r)
				return nil
			})
		} else if more = reader.IsGone(err); more {
			at := log.Offset()
			next := at - at%rd.SegmentSize() + rd.SegmentSize()
			if h, failure := rd.Peek(at); failure == nil && errors.Is(err, commitlog.ErrCRC) {
				next = at + int64(h.Size)
			}
			s.opts.Logger.Warn("the search passes over damage; timed messages that were delivered there may arrive again", "to", next, "err", err)
			log.SeekTo(next)
			continue
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// lacksProgress reports whether the store copies a log without learning which timers its master has delivered.
func (s *Service) lacksProgress() bool { return s.unknown && s.followsMaster() }

// followsMaster reports whether the store copies a log, and leaves the deliveries to that log's master.
func (s *Service) followsMaster() bool { return s.opts.Hold && s.opts.Copies() }

// needsForeignFiles reports whether RocketMQ's own files may know more than the done lists. They must stay as they are then.
func (s *Service) needsForeignFiles() bool {
	cannotList := s.opts.Hold && s.foreign.Enqueued > 0 // a service that holds its timers does not put that progress in a done list
	return s.hasUnlisted() || !s.adopted || s.lacksProgress() || cannotList
}
