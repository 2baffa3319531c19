package transfer

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// TimerState is the state of a record in the timer topic. It is empty if only the rest of the input can tell.
type TimerState string

// The states of a timer. A finished one was delivered, cancelled or written again.
const (
	TimerWaiting  TimerState = "waiting"
	TimerFinished TimerState = "finished"
)

// findFinishedTimers finds the timers that a later record of the input delivers, recalls or rolls. An export cannot mark
// those that end after it has written them.
func (s *Spool) findFinishedTimers(ctx context.Context) error {
	var timers timerindex.Stream
	for r, err := range s.All() {
		if err = cmp.Or(ctx.Err(), err); err != nil {
			return err
		}
		timers.Add(r.Number, &r.Record, r.timer == TimerWaiting)
	}
	s.finishedTimers = timers.Finished()
	return nil
}

// timerQueue returns the one queue of the timer topic.
func timerQueue() names.Queue { return names.Queue{Topic: names.TimerTopic} }

// trackTimedID makes the new timer queue begin after the timer to which a record's job refers. The id of a timed job holds that queue
// offset, so no new job can get an old id.
func (s *Spool) trackTimedID(r *Record) {
	pass := func(at int64) {
		if at >= s.first[timerQueue()] && derive.InRange(at) && derive.InRange(2*at) { // the queue must have room after it
			s.first[timerQueue()] = at + 1
		}
	}
	if string(r.Topic) == names.TimerTopic {
		pass(r.QueueOffset)
	}
	for _, name := range []string{reserved.JobID, reserved.JobOriginal} {
		if id := jobid.ParseTimed(string(message.Lookup(r.Properties, name))); id.IsTimed() {
			pass(jobid.TimedOffset(id.Offset))
		}
	}
}

// WaitingTimer returns the record's timer, if the record is in the timer topic and is known to wait.
func (r *Record) WaitingTimer() (timerindex.Timer, bool) {
	if string(r.Topic) != names.TimerTopic || r.timer != TimerWaiting {
		return timerindex.Timer{}, false
	}
	t, ok := timerindex.Parse(&r.Record)
	return t, ok && !t.Recall
}

// dropProperty removes a property. All other bytes stay as they are.
func (r *Record) dropProperty(unwanted string) {
	for list := r.Properties; len(list) > 0; {
		name, _, rest := timerindex.CutProperty(list)
		if string(name) == unwanted {
			r.Properties = slices.Concat(r.Properties[:len(r.Properties)-len(list)], rest)
			r.Size = int32(r.EncodedSize())
			return
		}
		list = rest
	}
}
