package pending

import (
	"cmp"
	"math"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// visit yields the items of one record of the second pass.
func (l *lister) visit(r *inspect.LogRecord) error {
	switch {
	case l.transactions[r.PhysicalOffset]:
		it := l.Origin(r)
		it.Kind, it.Group = Transaction, property(r, message.PropertyProducerGroup)
		return l.emit(it, r)
	case !r.SysFlag.Queued(), r.PhysicalOffset >= l.end:
	case string(r.Topic) == names.ScheduleTopic:
		if !l.delayFinished(&r.Record) {
			return l.emitTimed(Delay, l.delayDue(r), r)
		}
	case string(r.Topic) == names.TimerTopic:
		if t, ok := timerindex.Parse(&r.Record); ok && l.timerFinished != nil && !l.timerFinished(&r.Record) && !t.Recall && !t.IsRevive() {
			return l.emitTimed(Timer, t.Due, r)
		}
	case names.OfGroup(r.Topic):
		if it := l.Origin(r); it.Kind == Dead || l.retryWaits(it.Group, r) {
			if err := l.emitTimed(it.Kind, r.StoreTimestamp, r); err != nil {
				return err
			}
		}
		return l.visitPopped(r)
	case len(l.popped[string(r.Topic)]) == 0:
	case r.SysFlag.Has(message.FlagInnerBatch):
		for _, m := range l.dir.Messages(&inspect.Filter{}, r) {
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
func (l *lister) emitTimed(kind string, due int64, r *inspect.LogRecord) error {
	it := l.Origin(r)
	if it.Kind = cmp.Or(it.Kind, kind); it.Kind != Dead {
		it.Due = due
	}
	return l.emit(it, r)
}

func (s *state) delayDue(r *inspect.LogRecord) int64 {
	if s.deriver == nil {
		return 0
	}
	if due, ok := s.deriver.KnownDue(&r.Record); ok {
		return due
	}
	return s.deriver.Levels.DeliverAt(int(r.QueueID)+1, r.StoreTimestamp)
}

// retryWaits reports whether a group has yet to fetch a record of its retry topic.
func (s *state) retryWaits(group string, r *inspect.LogRecord) bool {
	next, _ := s.Offsets.At(string(r.Topic), group, r.QueueID)
	job, done := s.jobs.At(string(r.Topic), group, r.QueueID, r.QueueOffset)
	return r.QueueOffset >= next && job == nil && !done && !pops.IsParked(&r.Record)
}

// isRemoved reports whether a trim or the deletion of a topic has ended an item.
func (l *lister) isRemoved(it *Item, r *inspect.LogRecord) (bool, error) {
	if _, removed := l.removals.RemovalOf(&r.Record); removed || r.Archive != "" || !names.OfGroup(r.Topic) && it.Kind != Unacknowledged {
		return removed, nil
	}
	if poppedTopic(string(r.Topic), it.Group) != "" && r.PhysicalOffset < l.removals.DeletedAt(it.Topic) {
		return true, nil
	}
	start, err := l.queueStart(r)
	return r.PhysicalOffset < start, err
}

// never is the start of a deleted queue.
const never = math.MaxInt64

// queueStart returns the physical offset before which the records of r's queue are void. RocketMQ deletes a topic without a
// trace in the log, and begins at queue offset 0 if it is used again.
func (l *lister) queueStart(r *inspect.LogRecord) (int64, error) {
	k := names.Queue{Topic: string(r.Topic), ID: r.QueueID}
	start, known := l.starts[k]
	if known {
		return start, nil
	}
	u, ok, err := l.dir.UnitAt(k.Topic, k.ID, 0)
	if err != nil {
		return 0, err
	}
	if ok && u.Valid() && !u.IsFiller() {
		if first, found, _ := l.dir.RecordAt(u.PhysicalOffset, ignore); found && string(first.Topic) == k.Topic && first.QueueOffset == 0 {
			start = u.PhysicalOffset // a damaged unit must not hide messages
		}
	} else if l.Lacks(k.Topic) {
		files, err := l.dir.QueueFiles(inspect.QueueFilter{Topic: k.Topic})
		if err != nil {
			return 0, err
		}
		if len(files) == 0 {
			start = never
		}
	}
	l.starts[k] = start
	return start, nil
}
