package simulation

import (
	"errors"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/service/jobs"
)

// fillsWithJobs reports whether a history ends with a store that is full of jobs.
func fillsWithJobs(seed uint64) bool { return seed%2 == 0 && !isOlder(seed) && !isUniform(seed) }

// fullStoreOperations returns the last steps of those histories, in order.
func fullStoreOperations() []operation {
	followUp := func(w *world) { w.runHandler(true) }
	return []operation{
		{name: "fill the store with jobs", run: (*world).fillWithJobs},
		{name: "a handler follows up", run: followUp},
		{name: "a fault waits", run: func(w *world) { w.arm(pick(w, alive, killed, powerCut)) }},
		{name: "a handler follows up", run: followUp},
		{name: "all jobs fail", run: (*world).failAll},
		{name: "the store drains", run: (*world).checkDrains},
	}
}

// fillWithJobs puts jobs until a limit refuses one.
func (w *world) fillWithJobs() {
	if !w.hasLimit() {
		w.stop(alive)
		w.open()
	}
	if !w.openQueue(w.model.crews[0]) || !w.hasLimit() {
		return
	}
	w.bounded = w.disk.space().peak <= w.opts.Retention.MaxDisk
	for n := 0; n < 60 && w.putAsLarge(w.drawMessageTo(plain, pick(w, queues[:4]...))) == nil; n++ {
	}
}

// followUp lets a handler put another job, and return the result.
func (w *world) followUp(q *handlingQueue, h *receipt) {
	w.settle()
	j, m, wasFull := h.state, w.drawMessageTo(plain, queues[0]), w.store.Err() != nil
	m.waited, w.write.followsUp = w.waits(m), true
	res, err := w.store.Put(q.ctx, m.Message)
	if q.ctx.Err() == nil || err == nil { // the job may have expired
		w.answered(m, res, err)
	}
	refused, isSure := errors.Is(err, rocketstore.ErrDiskFull), q.ctx.Err() == nil && !h.unsure
	w.say("#%d gets #%d as its follow-up: full %t, refused %t", j.Flag, m.Flag, wasFull, refused)
	if refused {
		q.result = err
	}
	j.mayBeAcked = j.mayBeAcked || !refused
	q.stop()
	w.settle()
	j.latest = max(j.latest, w.now()+(5*time.Second).Milliseconds())
	if refused && isSure && w.unharmed() {
		j.attempt, j.current, h.ended = j.attempt-1, inMemory, true
	}
}

// failAll is an outage of what the workers call. No limit may refuse their answers.
func (w *world) failAll() {
	for _, c := range w.model.crews {
		if c.jobs == nil || !w.hasLimit() || !w.openQueue(c) {
			continue
		}
		for _, h := range w.receive(c, 100) {
			w.useReceipt(c, h, "Fail", pick(w, 0, time.Minute))
		}
	}
	w.checkBound()
}

// checkBound checks that the work on jobs has kept the directory within one and a half times MaxDisk.
func (w *world) checkBound() {
	if peak, limit := w.disk.space().peak, w.opts.Retention.MaxDisk; w.bounded && peak > limit*3/2 {
		fail("jobs have taken the store to %d bytes, and MaxDisk is %d: %v", peak, limit, w.usage())
	} else if w.bounded {
		w.say("the jobs are within the bound of MaxDisk")
	}
}

// mayBeCrowded reports whether a group may have to finish some jobs before it reads on, because the store is past its limit.
func (w *world) mayBeCrowded(c *crew) bool {
	open := 0
	for _, j := range c.jobs {
		if j.touched() && (j.erratic() || !j.finished()) {
			open++
		}
	}
	return w.hasLimit() && open >= jobs.MostWhenCrowded
}

// checkDrains ends the faults, and leaves the limit as it is. Workers must then finish each job, without any trim.
// After that, puts must work again, unless pending records fill the limit or may not be kept.
func (w *world) checkDrains() {
	w.endFaults()
	if !w.hasLimit() {
		return
	}
	w.disk.locked(func() { w.disk.room.lent = true }) // a limit needs a disk that is larger
	wasFull := w.store.Err() != nil
	w.outwaitJobs()
	w.drainJobs()
	w.checkBound()
	w.say("all jobs are finished: full %t, kept files %t", wasFull, !w.forbidsKept)
	w.disk.useTools(false)
	w.awaitProgress(true)
	w.say("puts work again: full %t", wasFull)
}
