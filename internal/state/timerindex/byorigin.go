package timerindex

import (
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// awaiting spans the rolls and recalls of rocketstore that were read since the last done list. Normally the next list ends their timers.
type awaiting struct {
	from, to int64 // queue offsets
	listLost bool
}

func (a *awaiting) add(at int64) {
	if a.from == a.to {
		a.from = at
	}
	a.to = at + 1
}

// endByOrigin ends the timers whose rolls and recalls have lost their done list.
func (x *Index) endByOrigin(src state.Source) error {
	for ; x.awaiting.from < x.awaiting.to; x.awaiting.from++ {
		later, ok, err := timerAt(src, x.awaiting.from)
		if ok && later.Origin >= 0 && !later.IsRevive() {
			err = x.endEarlier(src, &later, x.awaiting.from)
		}
		if err != nil {
			return err
		}
	}
	x.awaiting = awaiting{}
	return nil
}

// endEarlier ends the timers before a queue offset that have the origin of a roll or a recall.
func (x *Index) endEarlier(src state.Source, later *Timer, before int64) error {
	var o orders
	var named []int64
	o.add(later, before, 0)
	if err := x.eachNamed(src, &o, func(at int64, _ *Timer, _ order) { named = append(named, at) }); err != nil {
		return err
	}
	for _, at := range named {
		r, err := state.Intact(src, names.TimerTopic, 0, at)
		if err != nil {
			return err
		}
		if r == nil || at >= before {
			continue
		}
		if t, _ := Parse(r); t.FirstRecord(r) == later.Origin {
			x.End(at)
		}
	}
	return nil
}
