package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	popstate "github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/workqueue"
)

// usesHandles reports whether the workers of a history use Run, Fail, Postpone, TryReceive and Resume, and an operator changes single jobs.
func usesHandles(seed uint64) bool { return seed%31 == 3 && !pops(seed) || usesNames(seed) }

func handleOperations() []operation {
	return []operation{
		{"work with handles", 24, (*world).work},
		{"settle by a handle", 8, (*world).settleAny},
		{"run a handler", 6, func(w *world) { w.runHandler(false) }},
		{"cancel a job", 10, (*world).cancelJob},
		{"retry a job now", 10, (*world).retryNow},
		{"change a job into a fault", 4, func(w *world) {
			w.arm(pick(w, alive, alive, killed, powerCut))
			pick(w, w.cancelJob, w.retryNow)()
		}},
		{"list jobs", 6, (*world).checkLists},
	}
}

func (j *job) id() workqueue.ID {
	if id := jobid.Stated(j.record); id.IsTimed() { // acceptTimed has compared it with the timer
		return workqueue.ID(id)
	}
	return workqueue.ID{QueueID: j.QueueID, Offset: j.QueueOffset}
}

func receiptsOf(got []*workqueue.Job) (list []*receipt) {
	for _, j := range got {
		list = append(list, &receipt{lease: j, Message: j.Message, Attempt: j.Attempt})
	}
	return list
}

// tryingQueue waits for jobs only after TryReceive has found none.
type tryingQueue struct{ localQueue }

func (q tryingQueue) take(ctx context.Context, n int) ([]*receipt, error) {
	if got, err := q.TryReceive(ctx, n); len(got) > 0 || err != nil {
		return receiptsOf(got), err
	}
	list, err := q.localQueue.take(ctx, n)
	for _, h := range list {
		h.missed = true
	}
	return list, err
}

// checkHandle judges what a handed job says about itself. It was received after the log had reached a physical offset.
func (w *world) checkHandle(c *crew, j *job, h *receipt, others []*receipt, before int64) {
	got, ok := h.lease.(*workqueue.Job)
	if !ok || j.mayBeGone() {
		return
	}
	w.checkName(c, j, got, others, w.now())
	isNew := j.handouts == 1 && !j.mayBeReserved && j.PhysicalOffset < before
	mayWait := c.hasOrder() || c.releases // for its key, or for a rate
	isBlanked := w.model.sent[j.Flag].erased && got.LastError == stars(got.LastError)
	switch {
	case h.missed && isNew && !mayWait && w.unharmed():
		fail("TryReceive misses the job #%d of %s", j.Flag, c.name)
	case got.LastError != "" && !isBlanked && !strings.HasPrefix(got.LastError, fmt.Sprintf("#%d ", j.Flag)):
		fail("the job #%d has the error %q", j.Flag, got.LastError)
	case w.mayLackRoomForHistory(j):
	case got.ID() != j.id():
		fail("the job #%d has the id %v, want %v", j.Flag, got.ID(), j.id())
	case j.failed != 0 && got.LastError != j.lastError:
		fail("the job #%d of %s has the error %q, want %q", j.Flag, c.name, got.LastError, j.lastError)
	}
}

// mayLackRoomForHistory reports whether a copy of a job may have lost its id or its error.
func (w *world) mayLackRoomForHistory(j *job) bool {
	const room = 400
	return int64(j.Size)+room > w.shape.SegmentSize || len(j.Properties)+room > math.MaxInt16
}

// resume replaces the job of a receipt by the one that its text stands for in the open queue.
func (w *world) resume(c *crew, h *receipt) error {
	old := h.lease.(*workqueue.Job)
	again, err := c.local().Resume(w.ctx, old.Receipt)
	if err != nil {
		return err
	}
	if !h.state.erratic() && (again.Message.Flag != old.Message.Flag || again.Attempt != old.Attempt) {
		fail("the receipt of #%d, attempt %d gives #%d, attempt %d", old.Message.Flag, old.Attempt, again.Message.Flag, again.Attempt)
	}
	h.lease = again
	return nil
}

func (c *crew) local() *workqueue.Queue {
	if q, ok := c.queue.(tryingQueue); ok {
		return q.Queue
	}
	return c.queue.(localQueue).Queue
}

// failJob is Retry with a text that no other failure has.
func (w *world) failJob(h *receipt, after time.Duration) error {
	j, text := h.state, fmt.Sprintf("#%d at line %d", h.state.Flag, len(w.trace))
	err := h.lease.(*workqueue.Job).Fail(w.stopping, errors.New(text), after)
	switch {
	case err == nil:
		j.lastError, j.failed = text, inMemory
	case !errors.Is(err, workqueue.ErrExpired):
		j.failed = 0
	}
	return err
}

// handlingQueue takes one job through Run. Its handler has the job until stop is called.
type handlingQueue struct {
	localQueue
	grace  time.Duration   // of Run, which has been told to end
	ctx    context.Context // of the handler
	result error           // the same, unless that context has ended
	stop   func()
}

func (q *handlingQueue) take(ctx context.Context, _ int) ([]*receipt, error) {
	running, cancel := context.WithCancel(ctx)
	got, leave, done := make(chan *workqueue.Job), make(chan struct{}), make(chan error, 1)
	go func() {
		defer cancel()
		done <- q.Run(running, &workqueue.RunOptions{Grace: q.grace}, func(ctx context.Context, j *workqueue.Job) error {
			cancel()
			q.ctx = ctx
			got <- j
			<-leave
			return cmp.Or(ctx.Err(), q.result)
		})
	}()
	select {
	case err := <-done:
		return nil, cmp.Or(err, ctx.Err())
	case j := <-got:
		q.stop = func() {
			close(leave)
			<-done //nolint:errcheck // Run fails only if the store has died
			q.stop = func() {}
		}
		return receiptsOf([]*workqueue.Job{j}), nil
	}
}

// runHandler lets a handler have a job for seconds, which is longer than some invisible times. Nobody else may get the job meanwhile.
// A handler that follows up puts a message with its context. If that finds no room, its job must use no attempt.
func (w *world) runHandler(followsUp bool) {
	c := pick(w, w.model.crews...)
	if !w.openQueue(c) {
		return
	}
	plain, handling := c.queue, &handlingQueue{localQueue: localQueue{c.local()}, grace: time.Nanosecond, stop: func() {}}
	if followsUp {
		handling.grace = time.Hour
	}
	defer func() { handling.stop() }()
	c.queue = handling
	got := w.receive(c, 1)
	c.queue = plain
	if len(got) == 0 {
		return
	}
	h, j := got[0], got[0].state
	latest := j.latest
	h.until, j.deadline, j.latest = math.MaxInt64, math.MaxInt64, math.MaxInt64
	time.Sleep(3 * time.Second)
	w.receive(c, 3)
	j.deadline, j.latest = 0, max(latest, w.now()+c.Invisible.Milliseconds())
	if followsUp {
		w.followUp(handling, h)
	} else {
		w.useReceipt(c, h, pick(w, "Ack", "AckIn", "Fail", "Extend"), time.Second)
	}
	handling.stop()
	j.latest = max(j.latest, w.now()+c.Invisible.Milliseconds())
	if !h.ended { // Run has released it, if it could
		j.current, h.unsure = 0, true
	}
}

// drawJob returns any job of a group with an open queue, once the model has seen all records. It prefers those that were handed out.
func (w *world) drawJob() (c *crew, j *job, ok bool) {
	c, _, ok = w.drawCrew()
	if !ok || !w.openQueue(c) {
		return nil, nil, false
	}
	w.settle()
	all := w.model.jobsOf(c)
	open := slices.DeleteFunc(slices.Clone(all), func(j *job) bool { return !j.touched() || j.acked != 0 })
	if len(open) > 0 && !w.oneIn(3) {
		all = open
	}
	if len(all) == 0 || !w.healthy() {
		return nil, nil, false
	}
	return c, pick(w, all...), true
}

func (m *model) hasLetter(c *crew, j *job) bool {
	return slices.ContainsFunc(m.lettersOf(c), func(r *record) bool { return r.Flag == j.Flag })
}

// isKnown reports whether the store must know a job by its id, or else whether it must not.
func (w *world) isKnown(c *crew, j *job) (must, mustNot bool) {
	mayRun := j.replaced != 0 && j.keyTakenUntil > w.now()
	if j.erratic() || mayRun || !w.unharmed() || w.inDeletion() || w.mayLackRoomForHistory(j) {
		return false, false
	}
	isDead := w.model.hasLetter(c, j)
	return j.isPending() || isDead, j.finished() && !isDead
}

func (w *world) cancelJob() {
	c, j, ok := w.drawJob()
	if !ok {
		return
	}
	w.cancelWith(c, j, func() error { return c.local().Cancel(w.ctx, j.id()) })
}

func (w *world) cancelWith(c *crew, j *job, cancel func() error) {
	_, mustNot := w.isKnown(c, j)
	err := cancel()
	w.say("%s: Cancel #%d: %v", c.name, j.Flag, err)
	isMissing := errors.Is(err, rocketstore.ErrNotFound)
	if !isMissing { // retention may take its message at once
		c.mayCancel(j)
	}
	w.observe()
	if isMissing {
		if must, _ := w.isKnown(c, j); must {
			fail("Cancel does not find the job #%d of %s", j.Flag, c.name)
		}
		return
	}
	cancelled := w.ok("Cancel", err)
	switch must, _ := w.isKnown(c, j); {
	case !cancelled, j.excused, w.mayLackRoomForHistory(j): // another record may have the job's number, or lack its id
	case mustNot:
		fail("Cancel finds the finished job #%d of %s", j.Flag, c.name)
	case must && w.model.hasLetter(c, j):
		fail("Cancel leaves the dead letter #%d of %s", j.Flag, c.name)
	default:
		j.acked = fact(w.model.end)
	}
}

// mayCancel records that a call may have cancelled a job.
func (c *crew) mayCancel(j *job) {
	for _, h := range c.held {
		h.unsure = h.unsure || h.state == j
	}
	j.cancelledUnread = j.cancelledUnread || j.taken == 0 || j.erratic()
	j.mayBeAcked, j.mayBeReserved, j.keyTakenUntil = true, true, j.latest
}

func (w *world) retryNow() {
	c, j, ok := w.drawJob()
	if !ok || w.mayLackRoomForHistory(j) {
		return
	}
	began, changedAt, waits := w.now(), j.changedAt, false
	_, mustNot := w.isKnown(c, j)
	var refusal error
	w.say("%s: the job is #%d", c.name, j.Flag)
	done := w.changeGroup(c, "RetryNow", groupChange{kind: popstate.MarkLetterRedriven}, func() error {
		err := c.local().RetryNow(w.ctx, j.id())
		if errors.Is(err, rocketstore.ErrNotFound) || errors.Is(err, workqueue.ErrNotWaiting) {
			refusal, err = err, nil
		}
		waits = refusal == nil
		return err
	})
	switch must, _ := w.isKnown(c, j); {
	case must && (errors.Is(refusal, rocketstore.ErrNotFound) || refusal != nil && w.model.hasLetter(c, j)):
		fail("RetryNow refuses the job #%d of %s: %v", j.Flag, c.name, refusal)
	case mustNot && done && !errors.Is(refusal, rocketstore.ErrNotFound):
		fail("RetryNow finds the finished job #%d of %s", j.Flag, c.name)
	case !waits, j.changedAt != changedAt:
	case done && j.current != 0 && w.now() == began:
		j.deadline, j.current = min(j.deadline, began), inMemory
	default:
		j.current = 0
	}
}

// checkLists compares the lists of a queue with the group's status and with the model's jobs.
func (w *world) checkLists() {
	c, _, ok := w.drawJob()
	if !ok {
		return
	}
	end, listed, counts := w.model.end, map[workqueue.ID]bool{}, [4]int64{}
	for _, state := range []workqueue.State{workqueue.Unread, workqueue.Running, workqueue.Retrying, workqueue.Dead} {
		for info, err := range c.local().List(w.ctx, state) {
			if !w.ok("List", err) {
				return
			}
			listed[info.ID] = true
			counts[state]++
		}
	}
	status, err := w.store.ConsumerGroup(c.name).Status(w.ctx, jobTopic)
	w.observe()
	if !w.ok("Status", err) || !w.unharmed() || w.model.end != end || w.model.skipped || w.inDeletion() {
		return
	}
	for _, j := range w.model.jobsOf(c) {
		// A queue that has lost its files after retention may give the offset of a deleted job to a new one.
		idIsReused := slices.ContainsFunc(w.model.jobsOf(c), func(later *job) bool { return later.id() == j.id() && later.PhysicalOffset > j.PhysicalOffset })
		if must, mustNot := w.isKnown(c, j); must && !listed[j.id()] || mustNot && listed[j.id()] && !idIsReused {
			fail("the lists of %s have the job #%d: %v", c.name, j.Flag, listed[j.id()])
		}
	}
	if w.model.troubles > 0 { // a gap counts as unread
		counts[workqueue.Unread] = status.Unread
	}
	if counts != [4]int64{status.Unread, status.InFlight, status.Retrying, status.DeadLetters} {
		fail("the lists of %s have %v jobs, but its status is %+v", c.name, counts, status)
	}
}
