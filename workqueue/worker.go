package workqueue

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/write"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
)

// worker is one goroutine of Run. It takes one job at a time, so that no job waits behind a slow handler.
type worker struct {
	*runner
	request jobs.Request
	room    []jobs.Delivery

	finisher *write.Finisher // of the handlers' contexts

	jobMu   sync.Mutex
	cancel  context.CancelCauseFunc // of the context for its present or next job
	running context.Context         // of the handler, while that runs
	task    task
	late    *lateHandler // or nil
}

// troublePause is the time after which a worker asks again for a job that it could not get.
const troublePause = 100 * time.Millisecond

// roomPause is the time after which a job comes again whose handler has found the store full.
const roomPause = 5 * time.Second

func (r *runner) startWorker() {
	w := &worker{runner: r, request: r.queue.request}
	w.request.Max, w.request.Handler = 1, jobs.NewHandler(w.request.Invisible, w.interrupt)
	r.workers.Go(w.work)
}

func (w *worker) work() {
	unwatch := context.AfterFunc(w.handling, func() { w.interrupt(errStopping) }) // cheaper than making each job's context a child
	defer unwatch()
	values, finisher := w.queue.core.Service.Store.Room().Finishing(context.WithoutCancel(w.handling), w.queue.topic)
	w.finisher = finisher
	for {
		err := w.workOnce(values)
		switch {
		case w.taking.Err() != nil:
			return
		case err == nil, errors.Is(err, jobs.ErrSkipped): // the store has logged the damage
		case errors.Is(err, rocketstore.ErrClosed):
			w.stopFor(err)
			return
		default:
			w.complain(slog.LevelWarn, "a work queue hands out no jobs now; its workers keep asking", err)
			sleep(w.taking, troublePause)
		}
	}
}

func (w *worker) interrupt(why error) {
	w.jobMu.Lock()
	if w.cancel != nil {
		w.cancel(why)
	}
	w.jobMu.Unlock()
	w.noticeEnd()
}

// noticeEnd begins to watch the handler if its context has ended.
func (w *worker) noticeEnd() {
	w.jobMu.Lock()
	defer w.jobMu.Unlock()
	if w.running != nil && w.running.Err() != nil && w.late == nil {
		w.late = w.queue.late.add(w.runner, w.task, context.Cause(w.running))
	}
}

// beginCall reports false if the job is lost already. Its key may then be with another worker.
func (w *worker) beginCall(ctx context.Context, t task) bool {
	w.jobMu.Lock()
	defer w.jobMu.Unlock()
	w.running, w.task = ctx, t
	if ctx.Err() == nil {
		return true
	}
	if errors.Is(context.Cause(ctx), ErrExpired) {
		return false
	}
	w.late = w.queue.late.add(w.runner, t, context.Cause(ctx))
	return true
}

func (w *worker) endCall() {
	w.jobMu.Lock()
	late := w.late
	w.running, w.task, w.late = nil, task{}, nil
	w.jobMu.Unlock()
	if late == nil {
		return
	}
	if wasStuck := w.queue.late.remove(late); wasStuck {
		w.queue.logger.Warn("a stuck handler has returned", "job", late.id.String())
	}
}

// awaitKey waits for a late handler that has the key of a job. It reports false if that handler is stuck.
func (w *worker) awaitKey(t task) bool {
	for {
		holder, stuck := w.queue.late.holderOf(t, w.queue.core.Order())
		if holder == nil || stuck {
			return holder == nil
		}
		<-holder.over
	}
}

// workOnce waits for a job, and handles it.
func (w *worker) workOnce(parent context.Context) error {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	w.jobMu.Lock()
	w.cancel = cancel
	w.jobMu.Unlock()
	w.request.Handler.Answered.Store(false)
	got, err := w.queue.core.Receive(w.taking, &w.request, w.room)
	if err != nil {
		return err
	}
	job, receipt := new(Job), got[0].Ticket()
	job.set(&got[0], string(receipt[:]))
	clear(got)
	w.room = got
	if keyIsFree := w.awaitKey(taskOf(job)); keyIsFree {
		w.handle(ctx, job)
	} else {
		w.checkAnswer(job, job.Postpone(w.handling, w.request.Invisible))
	}
	return nil
}

var errGoexit = errors.New("the handler has called runtime.Goexit")

// handle calls the handler and settles the job, however the handler ends.
func (w *worker) handle(ctx context.Context, job *Job) {
	t := taskOf(job)
	var result error
	returned := false
	defer func() {
		w.endCall()
		switch value := recover(); {
		case value != nil:
			result = fmt.Errorf("panic: %v", value)
			w.queue.logger.Error("the handler of a job has panicked", "job", job.ID().String(), "panic", value, "stack", string(debug.Stack()))
		case !returned:
			result = errGoexit
			defer w.startWorker() // this goroutine ends
		}
		w.settle(job, t.attempt, result)
	}()
	if w.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, w.Timeout)
		defer cancel()
		unwatch := context.AfterFunc(ctx, w.noticeEnd)
		defer unwatch()
	}
	if held := w.beginCall(ctx, t); held {
		result = w.handler(ctx, job)
	} else {
		result = context.Cause(ctx)
	}
	returned = true
}

// settle turns the result of a handler into the answer for its job.
func (w *worker) settle(job *Job, attempt int, result error) {
	var err error
	lackedRoom := w.finisher.TakeRefusal()
	switch {
	case w.request.Handler.Answered.Load(): // the handler has settled the job itself
	case result == nil:
		err = job.Ack(w.handling)
	case w.handling.Err() != nil:
		err = job.Release(w.handling)
	case lackedRoom:
		w.complain(slog.LevelError, "a handler's put has found no room, so its job comes again; raise the limit if jobs add more than they free", result)
		err = job.Postpone(w.handling, roomPause)
	default:
		err = job.Fail(w.handling, result, min(w.Backoff(attempt), maxDuration))
		if err == nil && attempt >= w.queue.core.MaxAttempts() {
			w.queue.logger.Warn("a job has failed its last attempt, and is a dead letter", "job", job.ID().String(), "err", result)
		}
	}
	w.checkAnswer(job, err)
}

// checkAnswer lets a job come again whose answer has failed.
func (w *worker) checkAnswer(job *Job, err error) {
	if err == nil {
		return
	}
	job.lease.Leave()
	if !errors.Is(err, ErrExpired) { // which means that the handler has settled the job, or was interrupted
		w.complain(slog.LevelWarn, "the result of a job is not stored, so the job may come again", err)
	}
}
