package pending

import (
	"cmp"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/consumption"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// visit yields the items of one record of the second pass.
func (l *lister) visit(r *read.LogRecord) error {
	switch {
	case l.transactions[r.PhysicalOffset] != nil:
		return l.emit(transactionItem(l.transactions[r.PhysicalOffset], r), r)
	case !r.SysFlag.Queued(), r.PhysicalOffset >= l.end:
	case string(r.Topic) == names.ScheduleTopic:
		if !l.delayFinished(&r.Record) && !l.jobs.HasEnded(&r.Record) {
			return l.emitTimed(Delay, l.delayDue(r), r)
		}
	case string(r.Topic) == names.TimerTopic:
		t, ok := timerindex.Parse(&r.Record)
		waits := ok && l.timerFinished != nil && !l.timerFinished(&r.Record)
		if waits && !t.Recall && !t.IsRevive() {
			return l.emitTimed(Timer, t.Due, r)
		}
	case names.OfGroup(r.Topic):
		it := l.Origin(r)
		if s, _ := consumption.StandingOf(&r.Record, it.Group, &l.Offsets, l.jobs); s == consumption.Dead || s == consumption.Unread {
			if err := l.emitTimed(it.Kind, r.StoreTimestamp, r); err != nil {
				return err
			}
		}
		return l.visitPopped(r)
	case len(l.popped[string(r.Topic)]) == 0:
	case r.SysFlag.Has(message.FlagInnerBatch):
		for _, m := range find.Messages(l.dir, &find.Filter{}, r) {
			if err := l.visitPopped(&m); err != nil {
				return err
			}
		}
	default:
		return l.visitPopped(r)
	}
	return nil
}

// emitTimed yields a message with a due time. One that is bound for a group's own topic is a retry or a dead letter.
func (l *lister) emitTimed(kind string, due int64, r *read.LogRecord) error {
	it := l.Origin(r)
	if it.Kind = cmp.Or(it.Kind, kind); it.Kind != Dead {
		it.Due = due
	}
	return l.emit(it, r)
}

func (s *state) delayDue(r *read.LogRecord) int64 {
	if s.deriver == nil {
		return 0
	}
	if due, ok := s.deriver.KnownDue(&r.Record); ok {
		return due
	}
	return s.deriver.Levels.DeliverAt(int(r.QueueID)+1, r.StoreTimestamp)
}

// isRemoved reports whether a trim or the deletion of a topic has ended an item.
func (l *lister) isRemoved(it *Item, r *read.LogRecord) bool {
	if _, removed := l.removals.RemovalOf(&r.Record); removed {
		return true
	}
	ofConsumers := names.OfGroup(r.Topic) || it.Kind == Unacknowledged
	if r.Archive != "" || !ofConsumers {
		return false
	}
	if poppedTopic(string(r.Topic), it.Group) != "" && r.PhysicalOffset < l.removals.DeletedAt(it.Topic) {
		return true
	}
	return l.deleted(&r.Record)
}
