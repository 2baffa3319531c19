package halves

import (
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Undo finds the transactions that are open again after a cut. Call Add for each record that goes.
type Undo struct {
	lowest int64           // the lowest number that a cut op message names, minus math.MaxInt64
	wanted map[string]bool // by key: the cut has a later copy, or gives the transaction up. False if it has the original too.
	// A give-up without a key does not name its half message, but the next op message does.
	awaitsOp bool
	givenUp  []int64
}

// Add takes in a record that is cut.
func (u *Undo) Add(r *commitlog.Record) {
	for number := range Ended(r) {
		u.lowest = min(u.lowest, number-math.MaxInt64)
		if u.awaitsOp {
			u.givenUp, u.awaitsOp = append(u.givenUp, number), false
		}
	}
	key, isLater := "", true
	switch {
	case Is(r):
		h := Of(r)
		key, isLater = h.Key, h.Checks > 0 || h.First >= 0
	case string(r.Topic) == names.GiveUpTopic: // RocketMQ 4 writes no op message for it
		if key = KeyOfOutcome(r); key == NoKey {
			u.awaitsOp = true
			return
		}
	default:
		return
	}
	if u.wanted == nil {
		u.wanted = map[string]bool{}
	}
	if _, seen := u.wanted[key]; !seen {
		u.wanted[key] = isLater
	}
}

// Lowest returns the number of the first half message that is open again after a cut at a physical offset, or math.MaxInt64.
// It also counts the transactions of which no half message stays.
func (u *Undo) Lowest(src state.Source, at int64) (lowest int64, gone int, _ error) {
	lowest = u.lowest + math.MaxInt64
	for _, wanted := range u.wanted {
		if wanted {
			gone++
		}
	}
	if gone+len(u.givenUp) == 0 {
		return lowest, 0, nil
	}
	first, end := src.Bounds(names.HalfTopic, 0)
	for number := end - 1; number >= first && gone > 0; number-- {
		r, err := state.Intact(src, names.HalfTopic, 0, number)
		if err != nil {
			return 0, 0, err
		}
		if r == nil || r.PhysicalOffset >= at {
			continue
		}
		if key := Of(r).Key; u.wanted[key] {
			lowest, gone, u.wanted[key] = min(lowest, number), gone-1, false
		}
	}
	for _, number := range u.givenUp {
		if number < first || first == end || state.SkipGap(src, names.HalfTopic, 0, number) != number {
			gone++
		}
	}
	return lowest, gone, nil
}
