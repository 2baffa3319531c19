package ages

// Series returns the position and store time of the first readable record from one position up to another, or the position to
// if there is none. Positions may be queue offsets or physical offsets.
type Series func(from, to int64) (at, time int64, err error)

// effort says how closely a walk looks.
type effort struct {
	samples int64
	// The time between two samples is a leap if it is more than this part of their distance from the time of interest.
	leap uint64
}

var (
	quick    = effort{samples: 32, leap: 2}
	bulky    = effort{samples: 32, leap: 16} // each sample may cost a read from the disk
	thorough = effort{samples: 2048, leap: 64}
)

const (
	closer = 64  // multiplies the samples once they show a wrong clock
	few    = 256 // positions, which are all read
)

type point struct{ at, time int64 }

// walk visits some records of a series in their order, among them the first and the last.
type walk struct {
	series Series
	effort
	pivot  int64                 // the time of interest
	wanted func(time int64) bool // a record with such a time is visited right after the one before it; may be nil
	visit  func(point) bool      // false ends the walk

	last        point // visited
	steppedBack bool
	stopped     bool
	err         error
}

func (w *walk) run(from, to int64) error {
	stride := (to-from-1)/w.samples + 1
	if to-from <= few {
		stride = 1
	}
	first, ok := w.read(from, to)
	if !ok {
		return w.err
	}
	w.last = first
	for w.accept(first); !w.stopped; {
		unread := w.last.at + min(stride, to-w.last.at)
		next, ok := w.read(unread, to)
		if !ok {
			w.bisect(unread, nil)
			break
		}
		w.bisect(unread, &next)
		w.accept(next)
	}
	return w.err
}

// bisect visits records between the last one and a position, until they are in line with the next one. That is nil at the end.
func (w *walk) bisect(to int64, next *point) {
	for !w.stopped && w.last.at+1 < to {
		if next != nil && !w.outOfLine(next.time) {
			return
		}
		middle := w.last.at + 1 + (to-w.last.at-1)/2
		p, ok := w.read(middle, to)
		if !ok {
			to = middle
			continue
		}
		w.bisect(middle, &p)
		w.accept(p)
	}
}

// outOfLine reports whether the records between the last one and one with a time need a look.
func (w *walk) outOfLine(time int64) bool {
	stepsBack := time < w.last.time
	leaps := distance(w.last.time, time) > distance(time, w.pivot)/w.leap
	if stepsBack || leaps {
		return true
	}
	return w.wanted != nil && w.wanted(time)
}

func (w *walk) read(from, to int64) (p point, ok bool) {
	if from >= to {
		return p, false
	}
	p.at, p.time, w.err = w.series(from, to)
	w.stopped = w.err != nil
	return p, !w.stopped && p.at < to
}

func (w *walk) accept(p point) {
	if !w.stopped {
		w.steppedBack = w.steppedBack || p.time < w.last.time
		w.stopped = !w.visit(p)
		w.last = p
	}
}
