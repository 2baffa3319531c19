package dispatch

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

const (
	// A stream is at least streamRecords records that arrived less than streamGap apart on average.
	streamRecords = 64
	streamGap     = 10 * time.Microsecond
	// streamBytes count as one record if the records are longer. A writer of long records that has run out of prepared
	// pages is slower than streamGap, and would lose the help of dispatch when it needs it most.
	streamBytes = 1500
	// streamRest is how long dispatch lets a stream run ahead.
	streamRest = time.Millisecond
	// Without followers, dispatch also rests behind records that are less than briskGap apart. Each would otherwise wake
	// a thread. BenchmarkSteadyPuts in package bench shows the gain.
	briskGap  = time.Millisecond
	briskRest = 4 * time.Millisecond
)

// pacer lets dispatch follow a fast stream of puts in large steps. Close behind the writer, dispatch would occupy a
// processor and take away the cache lines that the writer needs next. BenchmarkStore in package bench shows the gain.
type pacer struct {
	since   time.Time // start of the current measurement
	count   int64     // records dispatched before it
	offset  int64     // physical offset reached before it
	timer   *time.Timer
	hurried chan struct{}
	chore   func() (more bool) // prepares pages of the log; done before a pause
	brisk   bool               // the last measurement was between streamGap and briskGap
	seen    int64              // records dispatched up to the last round
	yields  bool               // see giveWay

	followers atomic.Int32 // see follow
}

func newPacer(chore func() bool) *pacer {
	return &pacer{timer: time.NewTimer(streamRest), hurried: make(chan struct{}, 1), chore: chore}
}

// rest does a piece of the chore if the latest records form a stream, and pauses if records come fast and the chore is done.
// dispatched is the number of all records so far, offset their end in the log.
//
// The chore ends with the stream. Puts that catch up after a short stall look like one, and finishing the chore for them would
// take a processor for so long that they stall again.
func (p *pacer) rest(dispatched, offset int64) {
	several := dispatched > p.seen+1
	p.seen = dispatched
	stream := p.measure(dispatched, offset)
	switch {
	case stream && p.chore(): // no pause, because the next round continues the chore
	case stream:
		p.pause(streamRest)
	case p.brisk && p.followers.Load() == 0:
		p.pause(briskRest)
	case p.brisk:
		p.yields = several
	}
}

// giveWay lets a group of writers run before dispatch, so that dispatch and its readers work during the next sync.
func (p *pacer) giveWay() {
	if p.yields {
		p.yields = false
		runtime.Gosched()
	}
}

func (p *pacer) pause(d time.Duration) {
	p.timer.Reset(d)
	select {
	case <-p.timer.C:
	case <-p.hurried:
	}
}

// follow registers a reader that wants each record at once, until it calls leave. Any goroutine may call it.
func (p *pacer) follow() (leave func()) {
	p.followers.Add(1)
	p.hurry()
	return func() { p.followers.Add(-1) }
}

// measure reports whether the records since the last measurement form a stream.
func (p *pacer) measure(dispatched, offset int64) bool {
	n := max(dispatched-p.count, (offset-p.offset)/streamBytes)
	if n < streamRecords {
		return false
	}
	now := time.Now()
	took := now.Sub(p.since)
	p.since, p.count, p.offset = now, dispatched, offset
	gap := took / time.Duration(n)
	p.brisk = streamGap <= gap && gap < briskGap // a stream could use up its prepared pages during the longer rest
	return took > 0 && gap < streamGap
}

// hurry ends the current or the next pause, because a reader is waiting. Any goroutine may call it.
func (p *pacer) hurry() { wait.Signal(p.hurried) }
