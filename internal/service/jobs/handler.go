package jobs

import (
	"errors"
	"fmt"
)

// A handler is a function of this process that works on one job; see Request.Interrupt. The service knows that it lives, so its job
// never runs out of time: not while the disk is slow or full, and not when the clock jumps. The ticks renew the deadline in the log, as
// for any holder, but that only says when the job comes again after a crash. If the deadline arrives first, it moves in memory.
//
// When anything but the handler's own answer ends the lease, the service interrupts the handler.

// The causes of an interruption.
var (
	errTaken       = fmt.Errorf("%w: a reset, a trim or a deletion has taken the job", ErrExpired)
	errQueueClosed = fmt.Errorf("%w: the work queue is closed", ErrExpired)
	errCancelled   = fmt.Errorf("%w: %w", ErrExpired, errWasCancelled)

	errWasCancelled = errors.New("the job was cancelled")
)

func (j *job) hasHandler() bool { return j.taker != nil && j.taker.interrupt != nil }

// interruptHandler takes a job from its handler, if it has one. The deadline counts from then on.
func (j *job) interruptHandler(why error) {
	if !j.hasHandler() {
		return
	}
	if !j.taker.answering {
		j.taker.interrupt(why)
	}
	j.taker = nil
}

func (g *group) interruptHandlers(why error) {
	for _, j := range g.timeline {
		j.interruptHandler(why)
	}
}

// setAnswering tells whether the worker is ending its lease. The caller holds group.mu.
func (l Lease) setAnswering(answering bool) {
	if j := l.job; j.lease == l.number && j.hasHandler() {
		j.taker.answering = answering
	}
}

func setAnswering(leases []Lease, answering bool) {
	for _, l := range leases {
		l.setAnswering(answering)
	}
}

// Leave tells that a handler has returned, although its answer has failed. The job comes again when its time is over.
func (l Lease) Leave() {
	l.group.mu.Lock()
	defer l.group.mu.Unlock()
	if l.job.lease == l.number {
		l.job.taker = nil
		l.freeKey()
	}
}
