package timerindex

import (
	"slices"

	"github.com/rocketstore/rocketstore/internal/state"
)

// rolledRun is a range of consecutive rolled timers with rising origins. Releases up to v0.5.0 rolled timers in the order
// of the log, so runs are long, and a search within one reads the records instead of memory.
type rolledRun struct {
	From, To  int64 // queue offsets
	Low, High int64 // the first and the last origin
}

// maxOriginGap ends a run, so that few runs span any one origin. It is in bytes of the log.
const maxOriginGap = 16 << 20

func (x *Index) addRolled(at, origin int64) {
	if n := len(x.rolled); n > 0 {
		if run := &x.rolled[n-1]; run.To == at && run.High < origin && origin-run.High < maxOriginGap {
			run.To, run.High = at+1, origin
			return
		}
	}
	x.rolled = append(x.rolled, rolledRun{at, at + 1, origin, origin})
}

// FindRolled returns the queue offset of the waiting timer whose first record was at a physical offset, or -1.
func (x *Index) FindRolled(src state.Source, origin int64) (int64, error) {
	for _, run := range slices.Backward(x.rolled) {
		if origin < run.Low || origin > run.High {
			continue
		}
		if at, err := searchOrigin(src, max(run.From, x.first), run.To, origin); err != nil || x.Waits(at) {
			return at, err
		}
	}
	return -1, nil
}

// searchOrigin is a binary search between two queue offsets. At an unreadable record it tries both halves.
func searchOrigin(src state.Source, from, to, origin int64) (int64, error) {
	if from >= to {
		return -1, nil
	}
	middle := from + (to-from)/2
	t, ok, err := timerAt(src, middle)
	found := ok && t.Origin == origin
	if found || err != nil {
		return middle, err
	}
	if !ok || t.Origin < origin {
		if at, err := searchOrigin(src, middle+1, to, origin); ok || at >= 0 {
			return at, err
		}
	}
	return searchOrigin(src, from, middle, origin)
}
