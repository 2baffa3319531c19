package simulation

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/workqueue"
)

// confirm follows a call that is durable under any sync policy, and has written a record after a physical offset. It returns the
// offset up to which the log is safe.
func (w *world) confirm(after int64) int64 {
	if w.group != nil { // its members have what the log has
		_, end := w.store.Bounds()
		return end
	}
	durable := durableEndOf(w.store)
	if durable <= after {
		fail("a durable call returns, but the log is synced only up to %d, where its record begins at the earliest", durable)
	}
	w.model.synced(durable)
	return durable
}

// isValid reports whether the store must accept a receipt.
func (h *receipt) isValid(now int64) bool { return !h.ended && !h.unsure && h.until > now }

func (c *crew) isWithWorker(j *job, now int64) bool {
	return slices.ContainsFunc(c.held, func(h *receipt) bool { return h.state == j && h.isValid(now) })
}

// leasingQueue takes jobs through Lease. It waits only after NoWait has found none.
type leasingQueue struct {
	localQueue
	world   *world
	options workqueue.LeaseOptions
	end     int64 // from confirm
}

func (q *leasingQueue) take(ctx context.Context, n int) ([]*receipt, error) {
	o, before := q.options, q.world.model.end
	got, err := q.Lease(ctx, n, &o)
	isMissed := o.NoWait && len(got) == 0 && err == nil
	if isMissed {
		o.NoWait = false
		got, err = q.Lease(ctx, n, &o)
	}
	if err == nil {
		q.end = q.world.confirm(before)
	}
	list := receiptsOf(got)
	for _, h := range list {
		h.missed, h.inRun = isMissed, o.SameKey
	}
	return list, err
}

// leaseJobs receives jobs that must stay invisible, and whose receipts must work, whatever happens to the process.
func (w *world) leaseJobs() {
	c := pick(w, w.model.crews...)
	if !w.openQueue(c) {
		return
	}
	leasing := &leasingQueue{localQueue: localQueue{c.local()}, world: w, options: workqueue.LeaseOptions{
		Invisible: pick(w, 0, 300*time.Millisecond, 2*time.Second, time.Minute, 40*day), SameKey: w.oneIn(2), NoWait: w.oneIn(2),
	}}
	w.say("%s: %+v", c.name, leasing.options)
	plain, invisible := c.queue, c.Invisible
	c.queue, c.Invisible = leasing, cmp.Or(leasing.options.Invisible, invisible)
	defer func() { c.queue, c.Invisible = plain, invisible }()
	for _, h := range w.receive(c, pick(w, 1, 3, 10)) {
		h.state.secure(leasing.end)
		h.leased = h.state.current
	}
}

// mayHaveLeased follows a Lease that has met a fault. The log may have the attempts, although no worker has got them.
func (w *world) mayHaveLeased(c *crew) {
	for _, j := range w.model.jobsOf(c) {
		if isHidden := j.current != 0 && j.deadline > w.now(); !isHidden || j.erratic() {
			j.unanswered, j.current, j.latest = j.unanswered+1, 0, max(j.latest, w.now()+c.Invisible.Milliseconds())
		}
	}
}

// ackReceipt gives the text of any receipt to Queue.Ack, often after its time.
func (w *world) ackReceipt() {
	c := pick(w, w.model.crews...)
	if len(c.held) == 0 || !w.openQueue(c) {
		return
	}
	h := pick(w, c.held[max(0, len(c.held)-pick(w, 3, 100)):]...)
	if left := h.until - w.now(); left > 0 && left < 3000 && w.oneIn(2) {
		w.sleep(time.Duration(left+pick[int64](w, 0, 1500)) * time.Millisecond)
	}
	w.settle()
	j, text := h.state, h.lease.(*workqueue.Job).Receipt
	// A release or a crash may repeat the number of an attempt. Once that is over, both receipts stand for it.
	isSuperseded := text != j.receipt && j.current != 0 && (j.attempt > h.Attempt || c.isWithWorker(j, w.now()))
	mustRefuse := !j.erratic() && (j.finished() && j.replaced == 0 || isSuperseded)
	before := w.model.end
	if j.replaced != 0 { // the log has it as finished already
		before = -1
	}
	err := c.local().Ack(w.stopping, text)
	w.say("%s: Queue.Ack #%d, attempt %d, late %t: %v", c.name, j.Flag, h.Attempt, h.until <= w.now(), err)
	if errors.Is(err, workqueue.ErrExpired) {
		w.observe()
		isOpen := text == j.receipt && !h.ended && !h.unsure && j.isPending() && !j.erratic() && j.unanswered == 0
		mayBeDead := h.Attempt >= c.MaxAttempts && h.until <= w.now()
		if isOpen && !mayBeDead && w.unharmed() && !w.mayLackRoomForHistory(j) {
			fail("Queue.Ack refuses the last receipt of #%d: %v", j.Flag, err)
		}
		return
	}
	j.mayBeAcked = true
	if err == nil {
		if mustRefuse {
			fail("Queue.Ack accepts an old receipt of #%d", j.Flag)
		}
		j.acked, j.keyTakenUntil = min(cmp.Or(j.acked, inMemory), fact(w.confirm(before))), 0
	}
	for _, other := range slices.DeleteFunc(slices.Clone(c.held), func(other *receipt) bool { return other.state != j }) {
		other.unsure = true
	}
	w.catchUp()
	if w.ok("Ack", err) && c.local().Ack(w.ctx, text) == nil && !j.erratic() {
		fail("Queue.Ack accepts the receipt of #%d twice", j.Flag)
	}
}
