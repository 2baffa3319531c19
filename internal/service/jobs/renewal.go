package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
)

// Limits of a renewal, in ms.
const (
	maxRenewal = 3 * 60 * 60 * 1000
	lastChance = 1000 // for an answer that was under way when the holder left
)

// ErrInDoubt is the cause of a holder's end if the worker may or may not have its jobs. They keep their deadlines.
var ErrInDoubt = errors.New("the connection to the worker is lost")

// renew moves the deadlines of the jobs that have a holder. The caller has the group exclusively.
func (g *Group) renew(ctx context.Context) error {
	now := g.Store.Now()
	var ending []*board.Job
	for j := range g.Renewed {
		if !keepsRenewal(j, now) {
			g.EndRenewal(j)
			continue
		}
		g.keepActive() // its holder may leave at any time
		holderHasLeft := j.Taker.Holder.Err() != nil
		endsSoon := j.Deadline-now < j.Taker.Invisible/3
		if holderHasLeft || endsSoon {
			ending = append(ending, j)
		}
	}
	slices.SortFunc(ending, board.ComparePositions)
	return g.editEach(ctx, ending, func(e *Edit, j *board.Job) {
		switch {
		case !j.IsRenewed(): // its handler has left it during an earlier edit
		case j.Taker.Holder.Err() == nil:
			e.Record(j, j.Until(now+j.Taker.Invisible))
		default:
			e.Record(j, j.Until(min(j.Deadline, now+lastChance)))
			e.Then(func() { g.EndRenewal(j) })
		}
	})
}

func keepsRenewal(j *board.Job, now int64) bool {
	if !j.IsRenewed() || !board.Leased.Has(j.State) {
		return false
	}
	if j.HasHandler() {
		return true
	}
	return now-j.Since < maxRenewal && !errors.Is(context.Cause(j.Taker.Holder), ErrInDoubt)
}

// A handler is a function of this process that works on one job. The service knows that it lives, so its job
// never runs out of time: not while the disk is slow or full, and not when the clock jumps. The ticks renew the deadline in the log, as
// for any holder, but that only says when the job comes again after a crash. If the deadline arrives first, it moves in memory.
//
// When anything but the handler's own answer ends the lease, the service interrupts the handler.

// Handler stands for one goroutine that calls handlers. Before it asks for another job, it must settle or leave the last one.
type Handler board.Taker

// NewHandler returns a handler whose jobs are renewed by an invisible time. interrupt must not block.
func NewHandler(invisible time.Duration, interrupt func(why error)) *Handler {
	return &Handler{Holder: context.Background(), Invisible: millis(invisible), Interrupt: func(why error) { interrupt(cmp.Or(why, errTaken)) }}
}

// The causes of an interruption.
var (
	errTaken       = fmt.Errorf("%w: a reset, a trim or a deletion has taken the job", ErrExpired)
	errQueueClosed = fmt.Errorf("%w: the work queue is closed", ErrExpired)
	ErrCancelled   = fmt.Errorf("%w: %w", ErrExpired, errWasCancelled)

	errWasCancelled = errors.New("the job was cancelled")
)

// setAnswering tells whether the worker is ending its lease. The caller holds Group.mu.
func (l Lease) setAnswering(answering bool) {
	if j := l.job; j.Lease == l.number && j.HasHandler() {
		j.Taker.Answering = answering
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
	if l.job.Lease == l.number {
		l.setAnswering(false)
		l.job.Taker = nil
		l.freeKey()
	}
}
