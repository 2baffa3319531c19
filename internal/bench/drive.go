package bench

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/histogram"
	"github.com/rocketstore/rocketstore/internal/bench/system"
)

// timing says how a run is divided. If interval is positive, report receives the figures of each interval when it ends.
type timing struct {
	length, interval time.Duration
	report           func(Result)
}

// tally adds up what a case has done.
type tally struct {
	times          histogram.Times // of the steps
	took           time.Duration
	cpu, behind    time.Duration // behind is the longest time for Run.Settle
	syncs, written int64
}

func (t *tally) add(o *tally) {
	t.times.Merge(&o.times)
	t.took, t.cpu, t.behind = t.took+o.took, t.cpu+o.cpu, max(t.behind, o.behind)
	t.syncs, t.written = t.syncs+o.syncs, t.written+o.written
}

// lasting allows steps for a time from the first call, and at least one step.
func lasting(ctx context.Context, length time.Duration) func(begun int64) bool {
	start := sync.OnceValue(time.Now)
	return func(begun int64) bool {
		inTime := time.Since(start()) < length || begun == 0
		return inTime && ctx.Err() == nil
	}
}

// Drive runs steps until more returns false. It calls more before each step with the number of steps started so far. The
// figures cover the time from the call to the end of the last step and of the work that it started.
func (r *Run) Drive(more func(begun int64) bool) (Result, error) {
	t, err := r.drive(more, timing{})
	return r.result(t), err
}

func (r *Run) drive(more func(begun int64) bool, t timing) (*tally, error) {
	if r.writers == nil { // they are large, and a collection would disturb the next turn
		r.writers = make([]writerTimes, max(r.Writers, 1))
	}
	m := &meter{run: r, timing: t}
	errs := make([]error, len(r.writers))
	var begun atomic.Int64
	var failed atomic.Bool
	next := func() bool { return !failed.Load() && more(begun.Add(1)-1) }
	syncs, before := r.syncs(), system.Read(r.disk)
	stop := m.start()
	var all sync.WaitGroup
	for w := range r.writers {
		all.Go(func() {
			errs[w] = r.steps(w, next, m.counter(w))
			if errs[w] != nil {
				failed.Store(true)
			}
		})
	}
	all.Wait()
	err := cmp.Or(errs...)
	if err == nil && r.Finish != nil {
		err = r.Finish()
	}
	end := time.Now()
	m.total.syncs = r.syncs() - syncs
	if err == nil && r.Settle != nil {
		err = r.Settle()
	}
	after := system.Read(r.disk)
	stop(end)
	m.total.cpu, m.total.written, m.total.behind = after.Own-before.Own, after.Written-before.Written, after.At.Sub(end)
	return &m.total, err
}

func (r *Run) syncs() int64 {
	if r.Syncs == nil {
		return 0
	}
	return r.Syncs()
}

// steps runs the steps of one writer, and passes the time of each to done.
func (r *Run) steps(writer int, more func() bool, done func(time.Duration)) error {
	if r.stream != nil {
		return r.stream(more, done)
	}
	start, last := time.Now(), time.Duration(0)
	for more() {
		if err := r.Step(writer); err != nil {
			return err
		}
		now := time.Since(start)
		done(now - last)
		last = now
	}
	return nil
}

// writerTimes holds the steps of one writer in the present interval.
type writerTimes struct {
	mu    sync.Mutex
	times histogram.Times
}

// meter collects the times of all writers. A step belongs to the interval in which it ends. A goroutine of its own closes
// the intervals, so that a stall of all writers shows as intervals without steps.
type meter struct {
	timing
	run   *Run
	began time.Time
	total tally // of the closed intervals
}

// counter returns the function that counts a writer's step. Only a run with intervals pays for the lock.
func (m *meter) counter(writer int) func(time.Duration) {
	w := &m.run.writers[writer]
	if m.interval <= 0 {
		return w.times.Add
	}
	return func(d time.Duration) {
		w.mu.Lock()
		w.times.Add(d)
		w.mu.Unlock()
	}
}

// start begins the first interval, and stop closes the last one.
func (m *meter) start() (stop func(end time.Time)) {
	m.began = time.Now()
	ended := make(chan struct{})
	var clock sync.WaitGroup
	if m.interval > 0 {
		clock.Go(func() { m.closeIntervals(ended) })
	}
	return func(end time.Time) {
		close(ended)
		clock.Wait()
		m.closeInterval(max(end.Sub(m.began), m.total.took))
	}
}

// closeIntervals leaves the last interval open, so that the steps after the end of the run make no tiny one.
func (m *meter) closeIntervals(ended <-chan struct{}) {
	for {
		end := m.total.took.Round(m.interval) + m.interval
		if end > m.length-m.interval/2 {
			return
		}
		select {
		case <-ended:
			return
		case <-time.After(end - time.Since(m.began)):
			m.closeInterval(time.Since(m.began))
		}
	}
}

func (m *meter) closeInterval(end time.Duration) {
	part := tally{took: end - m.total.took}
	for i := range m.run.writers {
		w := &m.run.writers[i]
		w.mu.Lock()
		part.times.Merge(&w.times)
		w.times = histogram.Times{}
		w.mu.Unlock()
	}
	m.total.times.Merge(&part.times)
	m.total.took = end
	if m.interval > 0 {
		res := m.run.result(&part)
		res.End, res.SyncsCounted = end.Seconds(), false
		m.report(res)
	}
}
