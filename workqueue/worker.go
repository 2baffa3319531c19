package workqueue

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
)

// worker is one goroutine of Run. It takes one job at a time, so that no job waits behind a slow handler.
type worker struct {
	*runner
	request jobs.Request
	room    []jobs.Delivery

	cancelMu sync.Mutex
	cancel   context.CancelCauseFunc // of the context for its present or next job
}

// troublePause is the time after which a worker asks again for a job that it could not get.
const troublePause = 100 * time.Millisecond

func (r *runner) startWorker() {
	w := &worker{runner: r, request: r.queue.request}
	w.request.Max, w.request.Handler = 1, jobs.NewHandler(w.request.Invisible, w.interrupt)
	r.workers.Go(w.work)
}

func (w *worker) work() {
	unwatch := context.AfterFunc(w.handling, func() { w.interrupt(errStopping) }) // cheaper than making each job's context a child
	defer unwatch()
	for values := context.WithoutCancel(w.handling); ; {
		err := w.workOnce(values)
		switch {
		case w.taking.Err() != nil:
			return
		case err == nil, errors.Is(err, jobs.ErrSkipped): // the store has logged the damage
		case errors.Is(err, rocketstore.ErrClosed):
			w.stopFor(err)
			return
		default:
			w.complain("a work queue hands out no jobs now; its workers keep asking", err)
			sleep(w.taking, troublePause)
		}
	}
}

func (w *worker) interrupt(why error) {
	w.cancelMu.Lock()
	defer w.cancelMu.Unlock()
	if w.cancel != nil {
		w.cancel(why)
	}
}

// workOnce waits for a job, and handles it.
func (w *worker) workOnce(parent context.Context) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	w.cancelMu.Lock()
	w.cancel = cancel
	w.cancelMu.Unlock()
	got, err := w.queue.core.Receive(w.taking, &w.request, w.room)
	if err != nil {
		return err
	}
	job, receipt := new(Job), got[0].Ticket()
	job.set(&got[0], string(receipt[:]))
	clear(got)
	w.room = got
	w.handle(ctx, job)
	return nil
}

var errGoexit = errors.New("the handler has called runtime.Goexit")

// handle calls the handler and settles the job, however the handler ends.
func (w *worker) handle(ctx context.Context, job *Job) {
	attempt := job.Attempt // the handler may change the fields of its job
	var result error
	returned := false
	defer func() {
		switch value := recover(); {
		case value != nil:
			result = fmt.Errorf("panic: %v", value)
			w.queue.logger.Error("the handler of a job has panicked", "job", job.ID().String(), "panic", value, "stack", string(debug.Stack()))
		case !returned:
			result = errGoexit
			defer w.startWorker() // this goroutine ends
		}
		w.settle(job, attempt, result)
	}()
	if w.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, w.Timeout)
		defer cancel()
	}
	result = w.handler(ctx, job)
	returned = true
}

// settle turns the result of a handler into the answer for its job.
func (w *worker) settle(job *Job, attempt int, result error) {
	var err error
	switch {
	case result == nil:
		err = job.Ack(w.handling)
	case w.handling.Err() != nil:
		err = job.Release(w.handling)
	default:
		err = job.Fail(w.handling, result, min(w.Backoff(attempt), maxDuration))
		if err == nil && attempt >= w.queue.attempts {
			w.queue.logger.Warn("a job has failed its last attempt, and is a dead letter", "job", job.ID().String(), "err", result)
		}
	}
	if err == nil {
		return
	}
	job.lease.Leave()
	if !errors.Is(err, ErrExpired) { // which means that the handler has settled the job, or was interrupted
		w.complain("the result of a job is not stored, so the job may come again", err)
	}
}
