package workqueue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"
)

// RunOptions configure [Queue.Run]. The zero value, and nil, mean the defaults below.
type RunOptions struct {
	// Workers is the number of handlers that run at once. Default 1.
	Workers int
	// Backoff returns the time from a failed attempt to the next one. The first attempt is 1. Workers call it at the same time.
	// Default: a second, doubled with each attempt up to an hour, less a random part of up to a half.
	Backoff func(attempt int) time.Duration
	// Timeout ends the context of a handler after this time. Default: none.
	Timeout time.Duration
	// Grace is how long the contexts of handlers live after that of Run has ended. Default 10 s.
	Grace time.Duration
}

// Run calls a handler for each job until ctx ends. It then takes no more jobs, waits for its handlers, and returns nil. It returns an
// error only for invalid options, and [rocketstore.ErrClosed] if the queue or the store closes first. It logs other trouble and goes on:
// after a damaged message, on a full disk, and while a member of a broker group does not lead.
//
// The handler's result settles the job, unless the handler has done that itself:
//
//	nil                       Ack
//	an error or a panic       Fail, with the time from Backoff
//	the same, in a full store Postpone, if a put or a batch with the handler's context has failed with ErrDiskFull
//	the same, after Grace     Release, so that a stop uses no attempt
//
// A put or a batch with the handler's context is part of finishing the job, so it is accepted a while longer at a limit on size.
//
// A job stays invisible for as long as its handler runs. The handler's context has the values of ctx. It ends after Timeout and after
// Grace, and when the job is cancelled or lost, for example at a change of leader. In those last cases, [context.Cause] matches
// [ErrExpired], and the handler's result does not count.
//
// Run cannot stop a handler that ignores its context. Five seconds after that has ended, the handler counts as stuck: Run logs an error
// with the job's id, and [Queue.List] shows it. It keeps its worker and its key, and a stop waits for it.
func (q *Queue) Run(ctx context.Context, o *RunOptions, handler func(ctx context.Context, job *Job) error) error {
	r, err := newRunner(q, cmp.Or(o, &RunOptions{}), handler)
	if err != nil {
		return fmt.Errorf("run a work queue: %w", err)
	}
	return r.run(ctx)
}

// runner is one call of Run.
type runner struct {
	RunOptions
	queue   *Queue
	handler func(context.Context, *Job) error

	taking   context.Context // of Run
	handling context.Context // ends Grace later
	workers  sync.WaitGroup

	mu           sync.Mutex
	closed       error  // with which a worker has ended early
	complaint    string // the last logged trouble
	complainedAt time.Time
}

// maxWorkers keeps a wrong number from taking all memory.
const maxWorkers = 100_000

func newRunner(q *Queue, o *RunOptions, handler func(context.Context, *Job) error) (*runner, error) {
	switch {
	case handler == nil:
		return nil, errors.New("the handler is nil")
	case o.Workers < 0 || o.Workers > maxWorkers:
		return nil, fmt.Errorf("Workers is %d, want 0 to %d", o.Workers, maxWorkers) //nolint:staticcheck // the name of a field
	case o.Timeout < 0 || o.Grace < 0:
		return nil, fmt.Errorf("Timeout is %v and Grace is %v, want 0 or more", o.Timeout, o.Grace) //nolint:staticcheck // the same
	}
	r := &runner{RunOptions: *o, queue: q, handler: handler}
	r.Workers, r.Grace = max(1, o.Workers), cmp.Or(o.Grace, 10*time.Second)
	if o.Backoff == nil {
		r.Backoff = defaultBackoff
	}
	return r, nil
}

func defaultBackoff(attempt int) time.Duration {
	const mostDoublings = 12 // which pass the hour
	longest := min(time.Hour, time.Second<<min(attempt-1, mostDoublings))
	return longest - rand.N(longest/2)
}

var errStopping = errors.New("the program is stopping, and the handler's grace is over")

func (r *runner) run(ctx context.Context) error {
	handling, endGrace := context.WithCancel(context.WithoutCancel(ctx))
	defer endGrace()
	r.taking, r.handling = ctx, handling
	unwatch := context.AfterFunc(ctx, func() {
		r.reportWaits()
		sleep(handling, r.Grace)
		endGrace()
	})
	defer unwatch()
	for range r.Workers {
		r.startWorker()
	}
	r.workers.Wait()
	return r.closed
}

// stopFor makes Run return an error.
func (r *runner) stopFor(err error) {
	r.mu.Lock()
	first := r.closed == nil
	r.closed = err
	r.mu.Unlock()
	if first {
		r.reportWaits()
	}
}

func (r *runner) isStopping() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed != nil || r.taking.Err() != nil
}

// complain logs trouble that Run outlasts, at most once a minute. Trouble that stays the same is logged once an hour, because a
// member of a broker group may follow for months.
func (r *runner) complain(level slog.Level, text string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pause := time.Minute
	if err.Error() == r.complaint {
		pause = time.Hour
	}
	if time.Since(r.complainedAt) >= pause {
		r.complaint, r.complainedAt = err.Error(), time.Now()
		r.queue.logger.Log(context.Background(), level, text, "err", err)
	}
}

// sleep returns after a time, or when ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
