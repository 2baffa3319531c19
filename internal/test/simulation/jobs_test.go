package simulation

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/workqueue"
)

// receipt is a job in the hands of a worker.
type receipt struct {
	lease
	Message *message.Message
	Attempt int
	state   *job
	until   int64 // ms
	leased  fact  // Lease has confirmed it
	inRun   bool  // of SameKey
	ended   bool
	missed  bool // by TryReceive
	undone  bool // its attempt counts only if a crash has taken the undo
	unsure  bool // a call has failed, or the clock has been past its time
}

// openQueue reports whether a group has an open queue now.
func (w *world) openQueue(c *crew) bool {
	if c.queue != nil {
		return true
	}
	if c.jobs == nil {
		c.jobs = map[*record]*job{}
	}
	c.Invisible = pick(w, 300*time.Millisecond, 2*time.Second, 30*time.Second, 30*time.Second, 40*day)
	w.say("%s opens, invisible for %v, may expire %t", c.name, c.Invisible, c.MayExpire)
	opened := w.ok("workqueue.Open", c.open(w.store))
	hasSaved := opened && w.unharmed() && (w.group == nil || w.disk.space().inLife == plenty) // a group has no reserve
	c.remembers = c.remembers || hasSaved
	if hasSaved && c.mayHold() && !c.protected {
		w.observe()
		c.protected = w.unharmed() && !w.inDeletion()
	}
	return opened
}

// closeQueue closes a work queue, which must then repeat nothing.
func (w *world) closeQueue() {
	c := pick(w, w.model.crews...)
	if c.queue == nil {
		return
	}
	w.say("%s closes", c.name)
	closed := w.ok("Queue.Close", c.queue.Close(w.stopping))
	w.settle()
	if closed && w.healthy() {
		for _, j := range c.jobs {
			j.secure(w.model.end)
		}
	}
	c.queue = nil
	c.forget(w.model.end)
	if c.hasOrder() && !c.pops && c.opened%3 == 0 { // the next opening asks for the order again
		c.remembers = false
		w.okOrUnknown("DropOrder", c.name, w.store.ConsumerGroup(c.name).DropOrder(w.ctx, jobTopic))
	}
}

// secureJobs records that a store without faults has written all that it knows about jobs.
func (w *world) secureJobs() {
	if w.unharmed() {
		w.model.eachJob(func(j *job) { j.secure(w.model.end) })
	}
}

// work receives some jobs, and settles some of them at once.
func (w *world) work() {
	c := pick(w, w.model.crews...)
	if !w.openQueue(c) {
		return
	}
	if c.pops && w.oneIn(6) {
		w.holdJobs(c)
	}
	for range 1 + w.rng.IntN(3) {
		for _, h := range w.receive(c, pick(w, 1, 1, 3, 10)) {
			if w.oneIn(2) {
				w.settleJob(c, h)
			}
		}
	}
}

// receive waits a moment for jobs, and judges what it gets.
func (w *world) receive(c *crew, n int) (got []*receipt) {
	if c.pops {
		time.Sleep(time.Millisecond) // receipts differ by their time
	}
	lifted := w.liftLimits(c)
	w.settle()
	if !lifted || !w.healthy() {
		return nil
	}
	began, end, patience := w.now(), w.model.end, 120*time.Millisecond
	due := w.dueJob(c, began, end)
	if due != nil && w.opts.Retention.Every > 0 {
		patience = 3 * time.Second // a queue waits while retention deletes its next message
	}
	if due != nil && w.hasLimit() {
		patience = 11 * time.Second // past the limit, it also waits for a pass
	}
	ctx, cancel := context.WithTimeout(w.ctx, patience)
	defer cancel()
	list, err := c.queue.take(ctx, n)
	now, durable := w.now(), w.endLikePut()
	for _, j := range w.model.jobsOf(c) {
		j.mayBeReserved = j.mayBeReserved || !w.healthy() || w.faulty && !w.model.serves(j.record) // a fault may leave its unit
	}
	if _, leases := c.queue.(*leasingQueue); leases && err != nil && !w.healthy() {
		w.mayHaveLeased(c)
	}
	if ctx.Err() != nil && err != nil {
		w.settle()
		if due != nil && w.unharmed() {
			if j := w.dueJob(c, began, end); j != nil {
				fail("%s does not get the job #%d at %d after %d handouts", c.name, j.Flag, j.PhysicalOffset, j.handouts)
			}
		}
		return nil
	}
	w.ok("Receive", err)
	c.receiving = true
	w.observe()
	c.receiving = false
	// A write may wait for deletion, after the invisible time has begun.
	stalled := (w.opts.Retention.MaxBytes > 0 || w.hasLimit()) && now-began >= 100
	for _, handed := range list {
		m := handed.Message
		j := w.model.jobFor(c, m.Flag, m.Body, m.Properties)
		w.say("%s gets #%d, attempt %d", c.name, m.Flag, handed.Attempt)
		j.handouts++
		if !j.erratic() {
			if w.model.isRemoved(c, j, end) {
				fail("%s gets the removed job #%d", c.name, j.Flag)
			}
			w.checkHandout(c, j, handed, got, now)
			w.checkPriority(c, j, end)
			w.checkHandle(c, j, handed, got, end)
			w.secureEarlierAcks(c, j, durable)
		}
		if j.taken == 0 || j.mayBeAcked {
			j.taken, j.mayBeAcked = inMemory, false
		}
		if local, ok := handed.lease.(*workqueue.Job); ok {
			j.receipt = local.Receipt
		}
		j.attempt, j.current, j.overtook = handed.Attempt, inMemory, false
		j.deadline = now + c.Invisible.Milliseconds()
		j.latest = max(j.latest, j.deadline)
		handed.state, handed.until, handed.unsure = j, j.deadline, stalled
		got = append(got, handed)
		if stalled {
			j.deadline = 0
		}
	}
	c.held = append(c.held, got...)
	return got
}

// mayBeTooLarge reports whether a job's record may leave no room for the properties and the topic of a copy.
func (w *world) mayBeTooLarge(j *job) bool {
	const room = 200
	return j.excused || int64(j.Size)+room > w.shape.SegmentSize || len(j.Properties)+room > math.MaxInt16
}

func (w *world) checkHandout(c *crew, j *job, got *receipt, before []*receipt, now int64) {
	switch {
	case got.Message.Topic != jobTopic || got.Message.QueueID != j.QueueID:
		fail("the job #%d names %s/%d", j.Flag, got.Message.Topic, got.Message.QueueID)
	case j.finished():
		fail("the finished job #%d of %s comes again", j.Flag, c.name)
	case got.Attempt < 1 || got.Attempt > j.handouts+j.unanswered || got.Attempt > c.MaxAttempts && !w.mayBeTooLarge(j):
		fail("the job #%d of %s has the attempt %d at its handout %d", j.Flag, c.name, got.Attempt, j.handouts)
	case j.mayBeGone():
		return
	case j.current != 0 && now < j.deadline:
		fail("the job #%d of %s comes again %d ms early", j.Flag, c.name, j.deadline-now)
	case j.current != 0 && got.Attempt != j.attempt+1:
		fail("the job #%d of %s has the attempt %d after %d", j.Flag, c.name, got.Attempt, j.attempt)
	}
	w.checkOrder(c, j, before)
}

// dueJob returns a job before a physical offset that a worker must get at a time, or nil.
func (w *world) dueJob(c *crew, now, before int64) *job {
	blocked := map[orderKey]bool{}
	for _, j := range c.jobs {
		if j.keyTakenUntil > now || j.isPending() && w.model.awaitsReplaced(c, j, now) {
			blocked[c.keyOf(j)] = true
		}
		if c.hasOrder() && (j.erratic() || !j.finished()) && j.dueAt() > now {
			blocked[c.keyOf(j)] = true
			if j.erratic() {
				return nil // its copy may have lost its key
			}
		}
	}
	delete(blocked, orderKey{})
	crowded := w.mayBeCrowded(c)
	for _, j := range w.model.jobsOf(c) {
		if crowded && j.taken == 0 || j.isPending() && w.model.awaitsReplaced(c, j, now) {
			continue
		}
		if j.isPending() && j.dueAt() <= now && j.PhysicalOffset < before && !blocked[c.keyOf(j)] {
			return j
		}
	}
	return nil
}

// dueAt returns the time in ms from which an open job must come again.
func (j *job) dueAt() int64 {
	if j.current != 0 && j.deadline != 0 && !j.erratic() {
		return j.deadline
	}
	return j.latest
}

// passDeadlines records the times that are over, before the clock jumps. The store may have acted on them.
func (w *world) passDeadlines() {
	for _, c := range w.model.crews {
		for _, h := range c.held {
			h.unsure = h.unsure || h.until <= w.now()
		}
	}
	w.model.eachJob(func(j *job) {
		if j.touched() && j.deadline <= w.now() {
			j.deadline, j.latest = 0, max(j.latest, w.now()+time.Second.Milliseconds())
		}
	})
}

// settleAny uses a receipt, which is usually valid.
func (w *world) settleAny() {
	c := pick(w, w.model.crews...)
	if !w.oneIn(4) {
		c.held = slices.DeleteFunc(c.held, func(h *receipt) bool { return h.ended || h.until <= w.now() })
	}
	if len(c.held) > 0 {
		w.settleJob(c, pick(w, c.held...))
	}
}

// settleJob calls one method of a job, and judges the answer.
func (w *world) settleJob(c *crew, h *receipt) {
	way := pick(w, "Ack", "Ack", "AckIn", "AckIn", "Retry", "Retry", "Extend", "Reject")
	if c.pops {
		way = pick(w, "Ack", "Ack", "Extend", "Extend", "Reject")
		if !w.openQueue(c) {
			return
		}
		if !h.unsure && w.oneIn(8) {
			w.undo(c, h)
			return
		}
	} else if c.releases && w.oneIn(8) {
		w.release(c, h, 0)
		return
	} else if c.handles && w.oneIn(5) {
		w.release(c, h, pick(w, 0, 100*time.Millisecond, time.Minute))
		return
	} else if c.handles && w.oneIn(3) {
		way = "Fail"
	}
	w.useReceipt(c, h, way, pick(w, 0, 0, 100*time.Millisecond, 3*time.Second, time.Minute, 400*day))
}

func (w *world) useReceipt(c *crew, h *receipt, way string, d time.Duration) {
	w.settle()
	j, now := h.state, w.now()
	overtakes := c.pops && c.Ordered && slices.ContainsFunc(w.model.jobsOf(c), func(e *job) bool {
		return e.QueueID == j.QueueID && e.age() < j.age() && e.touched() && !e.finished() && !e.overtook
	})
	stopping := w.stopping
	if c.pops { // its context is that of a request, with which it first looks for the job
		stopping = w.ctx
	}
	recording := w.recording
	if j.replaced != 0 { // the log has it as finished already, and may have lost its message
		recording = func(_ string, call func() error) error { return call() }
	}
	var err error
	if c.resumes {
		if !w.openQueue(c) {
			return
		}
		err = w.resume(c, h)
	}
	switch {
	case err != nil:
	case way == "Ack":
		err = h.Ack(stopping)
	case way == "AckIn":
		err = w.ackIn(c, h)
	case way == "Retry":
		err = recording(way, func() error { return h.Retry(stopping, d) })
	case way == "Fail":
		err = recording(way, func() error { return w.failJob(h, d) })
	case way == "Extend":
		err = recording(way, func() error { return h.Extend(w.ctx, d) })
	case way == "Reject":
		err = recording(way, func() error { return h.Reject(w.ctx) })
	}
	w.say("%s: %s #%d, %v: %v", c.name, way, j.Flag, d, err)
	switch expired := errors.Is(err, workqueue.ErrExpired); {
	case err == nil && (h.ended || h.until <= now):
		fail("%s accepts an expired receipt", way)
	case expired && !h.ended && !h.unsure && h.until > w.now() && !j.mayBeGone() && !j.erratic() && w.healthy():
		fail("%s refuses a valid receipt: %v", way, err)
	case expired, errors.Is(err, rocketstore.ErrDuplicate), errors.Is(err, rocketstore.ErrMessageIllegal) && (way == "AckIn" || w.mayBeTooLarge(j)):
		return
	}
	j.mayBeAcked, j.mayBeRejected = j.mayBeAcked || way == "Ack", j.mayBeRejected || way == "Reject"
	if way == "Retry" || way == "Fail" || way == "Extend" {
		j.deadline, j.current = now+d.Milliseconds(), inMemory
		if h.undone {
			j.current = 0
		}
		j.latest, h.until = max(j.latest, w.now()+d.Milliseconds()), w.now()+d.Milliseconds()
	}
	if j.replaced != 0 {
		j.keyTakenUntil = j.latest
	}
	w.catchUp()
	if !w.ok(way, err) {
		j.dropped = j.dropped || overtakes && way == "Ack"
		j.current, h.unsure, h.until = 0, true, j.latest
		return
	}
	h.ended = way != "Extend"
	if h.ended && j.replaced != 0 && !j.mayBeAcked {
		j.keyTakenUntil = 0
	}
	if way == "Ack" {
		w.observe()
		j.acked, j.overtook, j.ackedUnharmed = cmp.Or(j.acked, inMemory), overtakes, w.unharmed()
		if overtakes {
			j.acked, j.dropped = 0, true
		}
	} else {
		w.settle()
		if w.unharmed() {
			j.secure(w.model.end)
			if way == "Reject" && j.letter != nil && !j.erratic() && string(j.letter.Topic) != cmp.Or(c.DeadLetters, names.DeadLetterPrefix+c.name) {
				fail("the dead letter #%d lies in %s", j.Flag, j.letter.Topic)
			}
			if (way == "Reject" || way == "AckIn") && j.isPending() {
				fail("the job #%d is open after %s", j.Flag, way)
			}
		}
	}
}

// ackIn finishes a job in a batch, which its condition may refuse.
func (w *world) ackIn(c *crew, h *receipt) error {
	b, result := w.drawBatch(), w.newMessage(plain, queue{rareTopic, 2})
	result.batch, b.messages, b.job = b, append(b.messages, result), h.lease
	if w.oneIn(4) {
		b.ids = []string{pick(w, batchIDs...)}
	}
	if name := w.model.sent[h.state.Flag].nameIn(c); slices.Contains(jobNames, name) && c.queue != nil && w.oneIn(2) {
		w.addNamed(b, jobName{c, name})
	}
	var results []rocketstore.PutResult
	err := w.recording("AckIn", func() (err error) {
		results, err = w.commit(w.store, b)
		return err
	})
	if err == nil && h.state.finished() && !h.state.erratic() && h.state.replaced == 0 {
		fail("the job #%d has a result, although it was finished", h.state.Flag)
	}
	if !errors.Is(err, workqueue.ErrExpired) {
		h.state.results = append(h.state.results, b)
		w.answeredBatch(b, results, err)
	}
	return err
}

// countJobs compares the running store's number of jobs with the model's.
func (w *world) countJobs() {
	w.sync()
	var least, most int64
	w.model.eachJob(func(j *job) {
		if j.isPending() && !j.repeats && j.current != 0 && j.deadline > w.now() {
			least++
		}
		if j.erratic() {
			most += math.MaxInt32
		} else if j.touched() && (!j.finished() || j.replaced != 0) && j.PhysicalOffset >= w.model.deletedAt(jobTopic) {
			most++
		}
	})
	if got := w.store.Stats().Jobs; w.unharmed() && (got < least || got > most) {
		fail("Stats counts %d jobs, want %d to %d", got, least, most)
	}
}

// drainJobs acknowledges all that is left. Then no job may be pending.
func (w *world) drainJobs() {
	for _, c := range w.model.crews {
		for more := c.jobs != nil && w.openQueue(c); more; {
			got := w.receive(c, 100)
			for _, h := range got {
				w.useReceipt(c, h, "Ack", 0)
			}
			more = len(got) > 0
		}
		for _, j := range w.model.jobsOf(c) {
			if j.isPending() {
				fail("the job #%d of %s is lost", j.Flag, c.name)
			}
		}
	}
	w.countJobs()
}
