package timerindex

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// Reached is how far RocketMQ has come.
type Reached struct {
	Progress
	// Inferred means that the progress comes from the delivered copies in the log, because the checkpoint is missing or wrong.
	Inferred bool
}

// Explain describes an inferred progress, for a warning about the checkpoint.
func (r Reached) Explain(formatTime func(ms int64) string) string {
	return "the file is missing or wrong; the log shows that all timers before " + formatTime(r.ReadTime) + " were delivered, and later deliveries may repeat"
}

// TakeOverAndInfer is [Index.TakeOver] that also returns a progress for [Index.WriteWheel]. t must have a Search.
func (x *Index) TakeOverAndInfer(src state.Source, t Takeover) (Reached, error) {
	var readTime, lastTime int64
	watched := t
	watched.LastStoreTime = func() (_ int64, err error) {
		lastTime, err = t.LastStoreTime()
		return lastTime, err
	}
	watched.Search = func(from int64, yield func(*commitlog.Record) bool) error {
		return t.Search(from, func(r *commitlog.Record) bool {
			delivered, ok := Delivered(r)
			if !ok {
				return true
			}
			readTime = max(readTime, OutOf(delivered.Due)+second)
			return yield(r)
		})
	}
	before := x.Waiting(Any).Len()
	_, _, err := x.TakeOver(src, watched)
	reached := Reached{Progress: t.Progress}
	if t.Enqueued == 0 && x.Waiting(Any).Len() < before {
		_, end := src.Bounds(names.TimerTopic, 0)
		reached = Reached{Progress{ReadTime: readTime, Enqueued: end}, true}
	}
	if x.WaitsDespite(reached.Progress) { // the read time stops at the first timer without a copy, so nothing is lost
		reached.ReadTime, reached.Inferred = min(OutOf(x.Earliest()), max(readTime, OutOf(lastTime+1))), true
	}
	return reached, err
}

// WriteWheel replaces the timer log, the wheel and their checkpoint. It keeps RocketMQ's progress, and the shape and the data
// version of the old checkpoint. now is in ms.
func (x *Index) WriteWheel(ctx context.Context, src state.Source, to mappedfile.FS, old timerlog.Checkpoint, p Progress, now int64) error {
	wheel := x.State(ctx, src, now)
	if p.Enqueued > 0 {
		wheel = carry(wheel, x.pastFinished(p))
	}
	old.Carried = !old.Own
	if err := timerlog.WriteCheckpoint(to, old); err != nil { // Write keeps what it finds there
		return err
	}
	return timerlog.Write(to, wheel)
}

// pastFinished moves a progress that lags to the end of the queue. RocketMQ would otherwise read finished timers again.
func (x *Index) pastFinished(p Progress) Progress {
	next := p.Enqueued
	for at := range x.Waiting(Any).Within(next, x.nextTimer) {
		if at == next {
			next++
		}
	}
	if next >= x.nextTimer {
		return p
	}
	p.Enqueued = x.nextTimer
	if x.WaitsDespite(p) {
		p.ReadTime = OutOf(x.Earliest())
	}
	return p
}

// carry returns the state as of RocketMQ's progress, so that the new checkpoint ends the same timers as the old one.
func carry(s timerlog.State, p Progress) timerlog.State {
	all, end := s.Waiting, min(s.End, p.Enqueued)
	s.Carried, s.Now, s.Earliest, s.First, s.End = true, p.ReadTime, p.ReadTime, min(s.First, end), end
	s.Waiting = func(yield func(timerlog.Timer, error) bool) {
		for t, err := range all {
			t.Out = max(t.Out, p.ReadTime)
			pastEnd := err == nil && t.QueueOffset >= end
			if pastEnd || !yield(t, err) {
				return
			}
		}
	}
	return s
}
