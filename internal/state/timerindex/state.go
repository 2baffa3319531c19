package timerindex

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/timerlog"
)

// State returns what [timerlog.Write] needs. Its iterator uses ctx and src, but no longer the index. It leaves damaged timers out.
func (x *Index) State(ctx context.Context, src state.Source, now int64) timerlog.State {
	state := timerlog.State{Now: now, Earliest: x.Earliest(), First: x.nextTimer, End: x.nextTimer}
	if state.Earliest != Never {
		state.Earliest = OutOf(state.Earliest)
	}
	waiting := x.Waiting(Any)
	for state.First = range waiting.All() {
		break
	}
	state.Newest, _ = describe(src, state.End-1) // without it, RocketMQ repeats more but loses nothing
	state.Waiting = func(yield func(timerlog.Timer, error) bool) {
		for at := range waiting.All() {
			t, err := describe(src, at)
			if err == nil || errors.Is(err, mappedfile.ErrCorrupt) {
				err = ctx.Err()
			}
			if t.Size <= 0 && err == nil { // deleted or damaged
				continue
			}
			if !yield(t, err) {
				return
			}
		}
	}
	return state
}

func describe(src state.Source, at int64) (timerlog.Timer, error) {
	r, err := src.Record(names.TimerTopic, 0, at)
	if r == nil {
		return timerlog.Timer{}, err
	}
	t, _ := Parse(r)
	return timerlog.Timer{QueueOffset: at, PhysicalOffset: r.PhysicalOffset, Size: r.Size, TopicHash: message.HashMore(0, t.Topic), Out: t.Out}, nil
}
