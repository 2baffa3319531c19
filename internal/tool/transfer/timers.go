package transfer

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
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

// WaitingTimer returns the record's timer, if the record is in the timer topic and is known to wait.
func (r *Record) WaitingTimer() (timerindex.Timer, bool) {
	if string(r.Topic) != names.TimerTopic || r.timer != TimerWaiting {
		return timerindex.Timer{}, false
	}
	t, ok := timerindex.Parse(&r.Record)
	return t, ok && !t.Recall
}

// dropOrigin removes the property that holds a physical offset of the old store. All other bytes stay as they are.
func (r *Record) dropOrigin() {
	for list := r.Properties; len(list) > 0; {
		name, _, rest := timerindex.CutProperty(list)
		if string(name) == timerindex.PropertyOrigin {
			r.Properties = slices.Concat(r.Properties[:len(r.Properties)-len(list)], rest)
			r.Size = int32(r.EncodedSize())
			return
		}
		list = rest
	}
}
