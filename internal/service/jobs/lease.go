package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service/batches"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/message"
)

// Errors that package workqueue documents.
var (
	ErrExpired = errors.New("the job's receipt has expired")
	ErrInUse   = errors.New("the work queue is already open")
)

// Stored is a message as it was read from the log.
type Stored struct {
	Message        message.Message
	StoreTimestamp int64 // ms

	topic     string           // for Request.Check
	original  backlog.Original // not set by readBulk
	rank      rank             // not set by readBulk
	lastError string
}

// LastError returns the text of the job's last failure, or "".
func (s *Stored) LastError() string { return s.lastError }

// Delivery is one attempt at a job.
type Delivery struct {
	Lease
	Stored
	Attempt int

	source          pops.From
	since, deadline int64
	unread          *consumequeue.Queue // set if the round reads the message after it has released the lock
	unit            consumequeue.Unit
}

// Original describes the message in the topic, also if the job is a retry.
func (d *Delivery) Original() backlog.Original {
	if d.source == pops.FromTopic {
		return backlog.Original{QueueID: d.queueID, Offset: d.offset, StoreTime: d.StoreTimestamp}
	}
	return d.original
}

// Lease is the right to settle a job.
type Lease struct {
	queue   *Queue
	group   *group
	job     *job // may stand for another message once the lease has ended
	offset  int64
	number  uint32
	queueID int32
}

// check returns an error unless the lease holds. The caller holds group.mu.
func (l Lease) check(now int64) error {
	g, j := l.group, l.job
	var why error
	switch {
	case l.queue.open.Err() != nil:
		why = context.Cause(l.queue.open)
	case g.term.Err() != nil:
		why = context.Cause(g.term)
	case j.lease != l.number || !j.endsAfter(now):
		why = errLeaseOver
	case j.state == cancelled:
		why = errWasCancelled
	default:
		return nil
	}
	return g.expired(l.queueID, l.offset, why)
}

// admit waits until the jobs of some leases can be edited, and checks the leases at the time of the caller's request. The caller
// holds mu.
func (g *group) admit(ctx context.Context, now int64, leases ...Lease) error {
	for g.pauses > 0 || slices.ContainsFunc(leases, func(l Lease) bool { return l.job.claimed }) {
		if err := g.await(ctx); err != nil {
			return err
		}
	}
	for _, l := range leases {
		if err := l.check(now); err != nil {
			return err
		}
	}
	return nil
}

var (
	errNoLease   = errors.New("the job was not received from a work queue of this store")
	errLeaseOver = errors.New("its invisible time is over, it was settled or cancelled before, or a reset or trim has taken the job")
)

// settle is use for an answer, with which the worker ends the lease.
func (l Lease) settle(ctx context.Context, f func(*group, *job) error) error {
	return l.use(ctx, true, f)
}

// use calls f with group.mu held, if the lease holds. It then waits for the sync of what f has written.
func (l Lease) use(ctx context.Context, isAnswer bool, f func(*group, *job) error) error {
	written := int64(0)
	err := l.useLocked(ctx, isAnswer, func(g *group, j *job) error {
		before := g.written
		err := f(g, j)
		if g.written > before {
			written = g.written
		}
		return err
	})
	if err != nil || written == 0 {
		return err
	}
	return l.group.store.AwaitSync(ctx, written)
}

func (l Lease) useLocked(ctx context.Context, isAnswer bool, f func(*group, *job) error) error {
	if l.group == nil {
		return errNoLease
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := l.queue.applyResets(ctx); err != nil {
		return err
	}
	now := l.group.store.Now()
	l.group.lockSoon()
	defer l.group.mu.Unlock()
	if err := l.group.admit(ctx, now, l); err != nil {
		if isAnswer {
			l.freeKey()
		}
		return err
	}
	if isAnswer {
		l.setAnswering(true)
		defer l.setAnswering(false)
	}
	if l.job.state == refused {
		l.group.schedule(l.job, running, l.job.deadline)
	}
	return f(l.group, l.job)
}

// outlast gives an answer that must be recorded even after the end of ctx; see package grace.
func (l Lease) outlast(ctx context.Context, answer func(context.Context) error) error {
	if l.group == nil {
		return errNoLease
	}
	return grace.Do(ctx, l.group.Advancing, answer)
}

// Ack finishes the job. It writes only if the log knows the job, or if the order needs that.
func (l Lease) Ack(ctx context.Context) error { return l.outlast(ctx, l.ackWithRoom) }

func (l Lease) ackWithRoom(ctx context.Context) error {
	const pause, mostTries = 10 * time.Millisecond, 100
	err := l.ack(ctx)
	// Between a move and its deletion, retention has taken the room that it is about to free.
	for n := 0; n < mostTries && errors.Is(err, syscall.ENOSPC) && ctx.Err() == nil; n++ {
		deleting := l.group.fence.Load() > 0
		if deleting {
			time.Sleep(pause)
		}
		if again := l.ack(ctx); !errors.Is(again, ErrExpired) {
			err = again
		}
		if !deleting {
			break
		}
	}
	return err
}

func (l Lease) ack(ctx context.Context) error {
	return l.settle(ctx, func(g *group, j *job) error {
		if g.ackInMemory(j) {
			return nil
		}
		e, overtakes := g.newEdit(), g.overtakes(j)
		e.ack(j)
		err := e.commit(ctx)
		if errors.Is(err, syscall.ENOSPC) && !overtakes && leased.has(j.state) {
			g.schedule(j, refused, j.deadline)
		}
		return err
	})
}

// ackInMemory finishes a job unless that needs a record, and reports whether it has.
func (g *group) ackInMemory(j *job) bool {
	if j.logged != notLogged || g.overtakes(j) {
		return false
	}
	if j.line != nil {
		g.lines.ackLazily(j)
	}
	g.finishInMemory(j)
	return true
}

// ack finishes a job for its worker.
func (e *edit) ack(j *job) {
	overtakes := e.g.overtakes(j)
	e.finish(j)
	if overtakes {
		e.rememberOvertaker(j)
	}
}

// Retry ends the lease, and lets the job come again after a time. An exhausted job becomes a dead letter at once. cause may be nil.
func (l Lease) Retry(ctx context.Context, after time.Duration, cause error) error {
	lastError := errorText(cause)
	return l.outlast(ctx, func(ctx context.Context) error { return l.retry(ctx, after, lastError) })
}

func (l Lease) retry(ctx context.Context, after time.Duration, lastError string) error {
	return l.settle(ctx, func(g *group, j *job) error {
		e := g.newEdit()
		copyIsDue := after == 0 && g.needsCopy(j)
		moved := false
		if g.exhausted(j) || copyIsDue {
			moved = e.move(j, false, lastError) == nil
		}
		if !moved {
			e.delay(j, attemptRecord{j.tries, forRetry, g.store.Now() + millis(after), lastError})
		}
		return e.commit(ctx)
	})
}

// delay ends a job's lease, and lets it wait for a retry.
func (e *edit) delay(j *job, a attemptRecord) {
	e.record(j, a)
	e.then(func() { j.endReceipt(-1) })
	e.then(e.g.queue.wake)
}

// Postpone ends the lease, and takes its attempt back. The job comes again after a time.
func (l Lease) Postpone(ctx context.Context, after time.Duration) error {
	return l.outlast(ctx, func(ctx context.Context) error {
		return l.settle(ctx, func(g *group, j *job) error {
			e := g.newEdit()
			e.uncount(j)
			e.delay(j, attemptRecord{tries: j.tries - 1, waits: forRetry, deadline: g.store.Now() + millis(after)})
			return e.commit(ctx)
		})
	})
}

// uncount prepares the log for a record with one attempt less. The higher count of a mark would otherwise hold.
func (e *edit) uncount(j *job) {
	markMayCountAttempt := e.g.unclean || j.hasMark()
	if j.gq.IsRead() && markMayCountAttempt {
		e.marks = j.appendHeld(e.marks, attemptRecord{tries: j.tries - 1})
	}
}

// Release ends the lease, and takes its attempt back. The job comes again at once. It writes only if the log knows the job.
func (l Lease) Release(ctx context.Context) error { return l.outlast(ctx, l.giveBack) }

func (l Lease) giveBack(ctx context.Context) error {
	return l.settle(ctx, func(g *group, j *job) error {
		if j.logged == notLogged {
			j.tries--
			g.handBack(j)
			return nil
		}
		e := g.newEdit()
		e.uncount(j)
		e.record(j, attemptRecord{tries: j.tries - 1, deadline: min(j.since, g.store.Now())})
		e.then(func() { g.handBack(j) })
		return e.commit(ctx)
	})
}

// handBack lets a job come again at once, in place.
func (g *group) handBack(j *job) {
	g.wait(j)
	j.deadline = min(j.since, g.store.Now()) // or recording it would hide it
	j.endReceipt(-1)
}

// Extend makes the lease end d from now.
func (l Lease) Extend(ctx context.Context, d time.Duration) error {
	return l.use(ctx, false, func(g *group, j *job) error {
		e := g.newEdit()
		e.record(j, j.until(g.store.Now()+millis(d)))
		return e.commit(ctx)
	})
}

// Reject makes the job a dead letter.
func (l Lease) Reject(ctx context.Context) error { return l.RejectFor(ctx, nil) }

// RejectFor is Reject with a cause, which may be nil.
func (l Lease) RejectFor(ctx context.Context, cause error) error {
	lastError := errorText(cause)
	return l.settle(ctx, func(g *group, j *job) error {
		e := g.newEdit()
		err := e.move(j, true, lastError)
		return cmp.Or(err, e.commit(ctx)) // after a failure, commit only ends the empty edit
	})
}

// Acks lists the jobs that a batch finishes. The root package's Batch embeds it, which adds nothing to its API.
type Acks struct{ leases []Lease }

func (a *Acks) acks() *Acks { return a }

// HasAcks reports whether a batch finishes a job. As a method, it would be part of the API of Batch.
func HasAcks(a Acks) bool { return len(a.leases) > 0 }

// AckIn makes a batch finish the job.
func (l Lease) AckIn(batch interface{ acks() *Acks }) {
	a := batch.acks()
	a.leases = append(a.leases, l)
}

// Commit commits a draft together with the records that finish its jobs, if all their leases hold.
func (s *Service) Commit(ctx context.Context, d *batches.Draft, a Acks) error {
	if len(a.leases) == 0 {
		return d.Commit(ctx)
	}
	for _, l := range a.leases {
		if l.group == nil || l.group.Service != s {
			return fmt.Errorf("%w: %w", ErrExpired, errNoLease)
		}
		if err := l.queue.applyResets(ctx); err != nil {
			return err
		}
	}
	// All batches claim their groups in one order, so that none waits for another in a circle.
	slices.SortStableFunc(a.leases, func(x, y Lease) int {
		return x.group.Compare(y.group.Key)
	})
	return commitLeases(ctx, d, a.leases)
}

// commitLeases claims the jobs of the first group, and goes on with the rest.
func commitLeases(ctx context.Context, d *batches.Draft, leases []Lease) error {
	if len(leases) == 0 {
		return d.Commit(ctx)
	}
	g, n := leases[0].group, 1
	for n < len(leases) && leases[n].group == g {
		n++
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.admit(ctx, g.store.Now(), leases[:n]...); err != nil {
		for _, l := range leases[:n] {
			l.freeKey()
		}
		return err
	}
	setAnswering(leases[:n], true)
	defer setAnswering(leases[:n], false)
	e := g.editIn(d)
	defer e.end()
	for _, l := range leases[:n] {
		if !l.job.claimed { // else it is listed twice
			e.finish(l.job)
		}
	}
	if err := e.seal(); err != nil {
		return err
	}
	g.mu.Unlock()
	defer g.mu.Lock()
	return commitLeases(ctx, d, leases[n:])
}
