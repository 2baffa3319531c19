package workqueue

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/message"
)

// A handler is late from the end of its context until it returns, and stuck if that takes longer than patience. Go cannot stop it.
// Starting another worker would let stuck handlers pile up, and freeing its key would let two of them work for one customer.
// So it keeps both, and Run makes it known.
//
// After a timeout the handler still has its job, and the job has the key. After a cancellation, a reset or a change of leader,
// the store no longer knows the handler. Then the worker that gets the key's next job holds that back; see worker.awaitKey.

// patience is the time that a handler has to notice the end of its context.
const patience = 5 * time.Second

// task is what a worker notes of its job, because the handler may change the fields of that.
type task struct {
	id         ID
	attempt    int
	queueID    int32
	properties message.Properties
}

func taskOf(job *Job) task {
	return task{job.ID(), job.Attempt, job.Message.QueueID, job.Message.Properties}
}

// sharesKey reports whether an order keeps two jobs from running at once.
func (t task) sharesKey(other task, order board.Order) bool {
	if order == board.Unordered || t.queueID != other.queueID {
		return false
	}
	if order.IsByQueue() {
		return true
	}
	key, _ := t.properties.Get(message.PropertyOrderKey)
	otherKey, _ := other.properties.Get(message.PropertyOrderKey)
	return key != "" && key == otherKey
}

// lateHandler is one late call of a handler.
type lateHandler struct {
	task
	runner *runner
	cause  error // of the end of its context
	alarm  *time.Timer
	stuck  bool          // guarded by lateHandlers.mu
	over   chan struct{} // closed once it has returned or is stuck
}

// lateHandlers holds the late handlers of all calls of Run on one queue.
type lateHandlers struct {
	count atomic.Int32 // len(all), which each job reads without mu
	mu    sync.Mutex
	all   []*lateHandler
}

// add begins to watch a handler. It does not block.
func (l *lateHandlers) add(r *runner, t task, cause error) *lateHandler {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := &lateHandler{task: t, runner: r, cause: cause, over: make(chan struct{})}
	h.alarm = time.AfterFunc(patience, func() {
		if stuck := l.markStuck(h); stuck > 0 {
			r.reportStuck(h, stuck)
		}
	})
	l.all = append(l.all, h)
	l.count.Add(1)
	return h
}

// markStuck returns how many handlers of the same Run are stuck now, or 0 if this one has just returned.
func (l *lateHandlers) markStuck(h *lateHandler) (stuck int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.all, h) {
		return 0
	}
	h.stuck = true
	close(h.over)
	for _, other := range l.all {
		if other.stuck && other.runner == h.runner {
			stuck++
		}
	}
	return stuck
}

// remove follows the return of a handler.
func (l *lateHandlers) remove(h *lateHandler) (wasStuck bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h.alarm.Stop()
	l.all = slices.DeleteFunc(l.all, func(other *lateHandler) bool { return other == h })
	l.count.Add(-1)
	if !h.stuck {
		close(h.over)
	}
	return h.stuck
}

// holderOf returns a late handler that has the key of a job, or nil.
func (l *lateHandlers) holderOf(t task, order board.Order) (holder *lateHandler, stuck bool) {
	if l.count.Load() == 0 {
		return nil, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.all {
		if h.sharesKey(t, order) {
			return h, h.stuck
		}
	}
	return nil, false
}

// stuck returns the handlers that are stuck.
func (l *lateHandlers) stuck() []*lateHandler {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.all), func(h *lateHandler) bool { return !h.stuck })
}

// describe makes the entry of a list say that its handler is stuck.
func (h *lateHandler) describe(info *Info) {
	info.Stuck, info.LastError = true, fmt.Sprintf("the handler is stuck: it ignores the end of its context (%v)", h.cause)
}

// reportStuck logs a handler that has just become stuck, as one of several.
func (r *runner) reportStuck(h *lateHandler, stuck int) {
	logger := r.queue.logger
	logger.Error("the handler of a job is stuck, and keeps its worker; pass its context to the calls that it makes",
		"job", h.id.String(), "attempt", h.attempt, "cause", h.cause, "waited", patience)
	if r.isStopping() {
		r.reportWait(h)
	} else if stuck == r.Workers {
		logger.Error("all workers are stuck, so no job runs until a handler returns or the program restarts", "workers", r.Workers)
	}
}

// reportWaits logs the handlers that were stuck before Run began to stop.
func (r *runner) reportWaits() {
	for _, h := range r.queue.late.stuck() {
		if h.runner == r {
			r.reportWait(h)
		}
	}
}

func (r *runner) reportWait(h *lateHandler) {
	r.queue.logger.Error("the stop of a work queue waits for a stuck handler; if you kill the program, no job is lost", "job", h.id.String())
}
