package rocketstore

import "time"

const (
	// A stream is at least streamRecords records that arrived less than streamGap apart on average.
	streamRecords = 64
	streamGap     = 10 * time.Microsecond
	// streamRest is how long dispatch lets a stream run ahead.
	streamRest = time.Millisecond
)

// pacer lets dispatch follow a fast stream of puts in large steps. Close behind the writer, dispatch would occupy a
// processor and take away the cache lines that the writer needs next. BenchmarkStore in package bench shows the gain.
type pacer struct {
	since   time.Time // start of the current measurement
	count   int64     // records dispatched before it
	timer   *time.Timer
	hurried chan struct{}
	chore   func() (more bool) // done before a pause
}

func newPacer(chore func() bool) pacer {
	return pacer{timer: time.NewTimer(0), hurried: make(chan struct{}, 1), chore: chore}
}

// rest pauses if the latest records form a stream and the chore is finished. dispatched is the number of all records
// so far.
func (p *pacer) rest(dispatched int64) {
	n := dispatched - p.count
	if n < streamRecords {
		return
	}
	now := time.Now()
	took := now.Sub(p.since)
	p.since, p.count = now, dispatched
	if took <= 0 || took >= time.Duration(n)*streamGap || p.chore() {
		return
	}
	p.timer.Reset(streamRest)
	select {
	case <-p.timer.C:
	case <-p.hurried:
	}
}

// hurry ends the current or the next pause, because a reader is waiting. Any goroutine may call it.
func (p *pacer) hurry() {
	select {
	case p.hurried <- struct{}{}:
	default:
	}
}
