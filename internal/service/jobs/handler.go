package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// A handler is a function of this process that works on one job. The service knows that it lives, so its job
// never runs out of time: not while the disk is slow or full, and not when the clock jumps. The ticks renew the deadline in the log, as
// for any holder, but that only says when the job comes again after a crash. If the deadline arrives first, it moves in memory.
//
// When anything but the handler's own answer ends the lease, the service interrupts the handler.

// Handler stands for one goroutine that calls handlers. Before it asks for another job, it must settle or leave the last one.
type Handler taker

// NewHandler returns a handler whose jobs are renewed by an invisible time. interrupt must not block.
func NewHandler(invisible time.Duration, interrupt func(why error)) *Handler {
	return &Handler{holder: context.Background(), invisible: millis(invisible), interrupt: interrupt}
}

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
	j.taker.answering = false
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

// Leave tells that a handler has returned, although its answer has failed. If the job is still open, it comes again when its time is over.
func (l Lease) Leave() {
	l.group.mu.Lock()
	defer l.group.mu.Unlock()
	if l.job.lease == l.number {
		l.setAnswering(false)
		l.job.taker = nil
		l.freeKey()
	}
}
