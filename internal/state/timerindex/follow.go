package timerindex

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// CatchUp reads the new records before a physical offset, in the order of the log. It returns the errors of the done lists that
// it had to skip, whose timers wait again. A damaged timer counts as waiting. After an error it may be called again.
func (x *Index) CatchUp(ctx context.Context, src state.Source, upTo int64) (skipped []error, err error) {
	firstTimer, _ := src.Bounds(names.TimerTopic, 0)
	x.trim(firstTimer)
	first, end := src.Bounds(names.TimerDoneTopic, 0)
	x.awaiting.listLost = x.awaiting.listLost || first > x.nextDoneList
	for x.nextDoneList = max(x.nextDoneList, first); x.nextDoneList < end; x.nextDoneList++ {
		r, err := src.Record(names.TimerDoneTopic, 0, x.nextDoneList)
		if r != nil && r.PhysicalOffset >= upTo {
			break
		}
		if r != nil {
			err = x.readDoneList(ctx, src, r)
		}
		if r == nil || err != nil {
			x.awaiting.listLost = true
		}
		if errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, ErrDoneList) {
			skipped = append(skipped, err)
		} else if err != nil {
			return skipped, err
		}
	}
	if err := x.readTimers(ctx, src, upTo); err != nil {
		return skipped, err
	}
	if err := x.endByOrigin(src); err != nil {
		return skipped, err
	}
	return skipped, x.carryOut(src)
}

// trim forgets the timers before a queue offset, because their records are deleted.
func (x *Index) trim(first int64) {
	if first <= x.first {
		return
	}
	for at := range x.Waiting(Any).Within(0, first) {
		x.End(at)
	}
	x.rolled = slices.DeleteFunc(x.rolled, func(run rolledRun) bool { return run.To <= first })
	x.first, x.nextTimer = first, max(x.nextTimer, first)
}

// EndUnkept ends the timers before a queue offset that lie in the gaps between kept ones.
func (x *Index) EndUnkept(src state.Source, before int64) {
	for at := range x.Waiting(Any).Within(0, before) {
		if state.SkipGap(src, names.TimerTopic, 0, at) != at {
			x.End(at)
		}
	}
}

func (x *Index) readDoneList(ctx context.Context, src state.Source, r *commitlog.Record) error {
	if err := x.doneList.Decode(r.Body); err != nil {
		return err
	}
	if err := x.readTimers(ctx, src, r.PhysicalOffset); err != nil {
		return err
	}
	x.Adopt(x.doneList.Progress)
	for _, at := range x.doneList.Done {
		x.End(at)
	}
	if x.awaiting.listLost {
		return x.endByOrigin(src)
	}
	x.awaiting = awaiting{}
	return nil
}

func (x *Index) readTimers(ctx context.Context, src state.Source, upTo int64) error {
	for _, end := src.Bounds(names.TimerTopic, 0); x.nextTimer < end; x.nextTimer++ {
		if x.nextTimer = state.SkipGap(src, names.TimerTopic, 0, x.nextTimer); x.nextTimer >= end {
			break
		}
		if x.nextTimer%blockSize == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		r, err := src.Record(names.TimerTopic, 0, x.nextTimer)
		switch {
		case errors.Is(err, mappedfile.ErrCorrupt):
			x.add(x.nextTimer, &Timer{})
		case err != nil:
			return err
		case r != nil && r.PhysicalOffset >= upTo:
			return nil
		case r != nil:
			x.readTimer(x.nextTimer, r)
		}
	}
	return nil
}

func (x *Index) readTimer(at int64, r *commitlog.Record) {
	t, ok := Parse(r)
	if !ok {
		return
	}
	if t.endsByName() {
		x.orders.add(&t, at, r.PhysicalOffset)
	} else if t.Origin >= 0 && !t.IsRevive() {
		x.awaiting.add(at)
	}
	if t.Recall {
		return
	}
	x.add(at, &t)
	if t.Origin >= 0 {
		x.addRolled(at, t.Origin)
	}
}

// Adopt ends the timers that RocketMQ has delivered, and reports whether there were any.
func (x *Index) Adopt(p Progress) (ended bool) {
	if p.Enqueued <= 0 {
		return false
	}
	for at := range x.dueWithin(1, p.ReadTime) {
		if at < p.Enqueued {
			x.End(at)
			ended = true
		}
	}
	return ended
}

// WaitsDespite reports whether [Index.Adopt] would end a timer.
func (x *Index) WaitsDespite(p Progress) bool {
	for at := range x.dueWithin(1, p.ReadTime) {
		if at < p.Enqueued {
			return true
		}
	}
	return false
}

// CountDespite returns how many timers [Index.Adopt] would end.
func (x *Index) CountDespite(p Progress) (n int64) {
	for at := range x.dueWithin(1, p.ReadTime) {
		if at < p.Enqueued {
			n++
		}
	}
	return n
}

// timerAt reads the timer at a queue offset. It returns false if the record is gone, damaged or no timer.
func timerAt(src state.Source, at int64) (t Timer, ok bool, err error) {
	r, err := state.Intact(src, names.TimerTopic, 0, at)
	if r != nil {
		t, ok = Parse(r)
	}
	return t, ok, err
}
