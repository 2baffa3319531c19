package bench

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/bench/histogram"
)

// timing says how long a case runs.
type timing struct {
	ramp, length time.Duration
	// If interval is positive, report receives the figures of each interval when it ends.
	interval time.Duration
	report   func(Result)
}

// defaultRamp returns the time for which a case runs before it is measured.
func defaultRamp(length time.Duration) time.Duration { return min(length/10, 2*time.Second) }

// measure opens a case in an empty directory, runs it and closes it. The ramp comes first, and is not measured.
func (c *Case) measure(ctx context.Context, dir string, t timing) (res Result, err error) {
	r, err := c.Open(ctx, dir)
	if why, ok := errors.AsType[refusal](err); ok {
		return Result{Name: c.Name, Refused: string(why)}, nil
	}
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if t.ramp > 0 {
		_, err := c.Drive(r, lasting(ctx, t.ramp))
		if err != nil {
			return Result{}, err
		}
	}
	return c.drive(r, lasting(ctx, t.length), t)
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
func (c *Case) Drive(r *Run, more func(begun int64) bool) (Result, error) {
	return c.drive(r, more, timing{})
}

func (c *Case) drive(r *Run, more func(begun int64) bool, t timing) (Result, error) {
	m := &meter{c: c, run: r, timing: t, writers: make([]writerTimes, max(c.Writers, 1))}
	errs := make([]error, len(m.writers))
	syncs := int64(0)
	if r.Syncs != nil {
		syncs = r.Syncs()
	}
	var begun atomic.Int64
	var failed atomic.Bool
	next := func() bool { return !failed.Load() && more(begun.Add(1)-1) }
	stop := m.start()
	var all sync.WaitGroup
	for w := range m.writers {
		all.Go(func() {
			errs[w] = r.steps(w, next, m.counter(w))
			if errs[w] != nil {
				failed.Store(true)
			}
		})
	}
	all.Wait()
	if r.Finish != nil {
		errs = append(errs, r.Finish())
	}
	res := stop()
	res.Note = r.remark
	if r.Syncs != nil && res.Ops > 0 {
		res.Syncs, res.SyncsCounted = float64(r.Syncs()-syncs)/float64(res.Ops), true
	}
	return res, errors.Join(errs...)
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
	c       *Case
	run     *Run
	writers []writerTimes
	began   time.Time
	closed  time.Duration   // the end of the last interval
	total   histogram.Times // of the closed intervals
}

// counter returns the function that counts a writer's step. Only a run with intervals pays for the lock.
func (m *meter) counter(writer int) func(time.Duration) {
	w := &m.writers[writer]
	if m.interval <= 0 {
		return w.times.Add
	}
	return func(d time.Duration) {
		w.mu.Lock()
		w.times.Add(d)
		w.mu.Unlock()
	}
}

// start begins the first interval. stop closes the last one, and returns the figures of all.
func (m *meter) start() (stop func() Result) {
	m.began = time.Now()
	ended := make(chan struct{})
	var clock sync.WaitGroup
	if m.interval > 0 {
		clock.Go(func() { m.closeIntervals(ended) })
	}
	return func() Result {
		close(ended)
		clock.Wait()
		m.closeInterval()
		return m.c.result(m.run, &m.total, m.closed)
	}
}

// closeIntervals leaves the last interval open, so that the steps after the end of the run make no tiny one.
func (m *meter) closeIntervals(ended <-chan struct{}) {
	for {
		end := m.closed.Round(m.interval) + m.interval
		if end > m.length-m.interval/2 {
			return
		}
		select {
		case <-ended:
			return
		case <-time.After(end - time.Since(m.began)):
			m.closeInterval()
		}
	}
}

func (m *meter) closeInterval() {
	var steps histogram.Times
	end := time.Since(m.began)
	for i := range m.writers {
		w := &m.writers[i]
		w.mu.Lock()
		steps.Merge(&w.times)
		w.times = histogram.Times{}
		w.mu.Unlock()
	}
	m.total.Merge(&steps)
	if m.interval > 0 {
		res := m.c.result(m.run, &steps, end-m.closed)
		res.End = end.Seconds()
		m.report(res)
	}
	m.closed = end
}
