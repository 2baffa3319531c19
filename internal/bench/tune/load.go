package tune

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/histogram"
)

// pacedLoad runs puts on a schedule that does not wait for them, and counts each latency from when the put was due.
// A stall therefore shows in every put that was due during it, as it does for producers that do not know of each other.
// Each put goes to the next free writer.
type pacedLoad struct {
	Writers int                    // at least 1
	Length  time.Duration          // puts are due from 0 until Length
	Grace   time.Duration          // how long after Length a late put may still begin
	Gap     func() time.Duration   // from one put to the next; never called concurrently
	Put     func(writer int) error // writers are numbered from 0
	Sleep   func(time.Duration)    // such as [Timer.Sleep]; never called concurrently
}

// loadOutcome is what became of the puts that were due.
type loadOutcome struct {
	Times  histogram.Times // of all of them; an unsent put counts until the end of the run
	Unsent int64
}

// longestSleep bounds the time until a run notices that its context has ended.
const longestSleep = 50 * time.Millisecond

// schedule belongs to the writer whose turn it is.
type schedule struct {
	*pacedLoad
	start time.Time
	due   time.Duration // of the next put
}

// Run follows the schedule. It stops at the first error of a put, or when ctx ends.
func (l *pacedLoad) Run(ctx context.Context) (*loadOutcome, error) {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	times := make([]histogram.Times, l.Writers)
	turn := make(chan *schedule, 1)
	start := time.Now()
	turn <- &schedule{pacedLoad: l, start: start}
	var all sync.WaitGroup
	for w := range l.Writers {
		all.Go(func() {
			for {
				s := <-turn
				due, ok := s.next(running)
				turn <- s
				if !ok {
					return
				}
				if err := l.Put(w); err != nil {
					stop(err)
				}
				times[w].Add(time.Since(start) - due)
			}
		})
	}
	all.Wait()
	var out loadOutcome
	for s, end := <-turn, time.Since(start); s.due < l.Length && running.Err() == nil; s.due += l.Gap() {
		out.Times.Add(end - s.due)
		out.Unsent++
	}
	for w := range times {
		out.Times.Merge(&times[w])
	}
	return &out, cmp.Or(ctx.Err(), context.Cause(running))
}

// next waits until a put is due. It returns false at the end of the run.
func (s *schedule) next(ctx context.Context) (due time.Duration, ok bool) {
	for ctx.Err() == nil {
		switch now, until := time.Since(s.start), min(s.due, s.Length); {
		case now < until:
			s.Sleep(min(until-now, longestSleep))
		case s.due >= s.Length || now > s.Length+s.Grace:
			return 0, false
		default:
			due = s.due
			s.due += s.Gap()
			return due, true
		}
	}
	return 0, false
}
