package timer

import (
	"context"
	"errors"
	"io/fs"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// takeover is what the service knows of the deliveries that RocketMQ has made in the store.
type takeover struct {
	foreign timerindex.Progress // of a checkpoint that RocketMQ wrote
	unknown bool                // neither a checkpoint nor a done list tells of any progress
	adopted bool                // the index reflects those deliveries
}

// readForeign reads how far RocketMQ has come, if it was the last to deliver the store's timers.
func (s *Service) readForeign() error {
	c, err := timerlog.ReadCheckpoint(s.opts.FS)
	if errors.Is(err, mappedfile.ErrCorrupt) {
		s.opts.Logger.Warn("the timers' checkpoint is damaged; timed messages that RocketMQ has delivered may arrive again", "err", err)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if p := (timerindex.Progress{ReadTime: c.ReadTime, Enqueued: c.QueueOffset}); err == nil && !c.Own && p != s.foreign {
		s.foreign, s.adopted = p, false
	}
	s.unknown = !c.Own && s.foreign.Enqueued == 0 && s.store.Reader().Queue(names.TimerDoneTopic, 0) == nil
	return nil
}

// adopt ends the timers that RocketMQ has delivered. The index has read the log up to a physical offset.
func (s *Service) adopt(ctx context.Context, upTo int64) error {
	// A delivery leaves a record, so a checkpoint counts only up to the log's last second. It may be damaged, or the log may
	// have lost its end.
	proven := s.foreign
	if !s.opts.Copies() {
		proven.ReadTime = min(proven.ReadTime, timerindex.OutOf(s.opts.LastStoreTime+1))
	}
	if s.index.Adopt(proven) {
		s.unlisted.Progress = proven
	}
	if s.index.WaitsDespite(s.foreign) || s.unknown && s.index.Earliest() <= s.store.Now() {
		if s.opts.Hold {
			return nil // a tool or a copy should not read the whole log
		}
		if err := s.findDeliveries(ctx, upTo); err != nil {
			return err
		}
	}
	_, end := s.store.Reader().Bounds()
	next, _ := s.index.Position()
	s.adopted = next >= s.foreign.Enqueued || upTo >= end
	return nil
}

// findDeliveries searches the log for the delivered copies of timers. It serves stores whose checkpoint is lost or was
// never copied, and those in which RocketMQ 5.5 keeps its progress in RocksDB.
func (s *Service) findDeliveries(ctx context.Context, upTo int64) error {
	rd := s.store.Reader()
	from, _ := rd.Bounds()
	first, _ := s.source.Bounds(names.TimerTopic, 0)
	if r, _ := s.source.Record(names.TimerTopic, 0, first); r != nil {
		from = r.PhysicalOffset
	}
	s.opts.Logger.Info("the timers have no reliable checkpoint; searching the log for those that were delivered", "from", from, "to", upTo)
	log := rd.NewReader(from)
	defer log.Close()
	var readErr error
	err := s.index.EndDelivered(s.source, func(yield func(*commitlog.Record) bool) {
		for more := true; more && readErr == nil && log.Offset() < upTo && ctx.Err() == nil; {
			var r *commitlog.Record
			if r, readErr = log.Next(); r == nil {
				return
			}
			readErr = log.Guard(func() error {
				more = string(r.Topic) == names.TimerTopic || yield(r)
				return nil
			})
		}
	})
	if reader.IsGone(readErr) {
		s.opts.Logger.Warn("the search has stopped; timed messages that were delivered later may arrive again", "err", readErr)
		readErr = nil
	}
	return errors.Join(err, readErr, ctx.Err())
}

// lacksProgress reports whether the store copies a log without learning which timers its master has delivered.
func (s *Service) lacksProgress() bool { return s.unknown && s.opts.Hold && s.opts.Copies() }

// needsForeignFiles reports whether RocketMQ's own files may know more than the done lists. They must stay as they are then.
func (s *Service) needsForeignFiles() bool {
	return s.hasUnnoted() || !s.adopted || s.lacksProgress() || s.opts.Hold && s.foreign.Enqueued > 0
}
