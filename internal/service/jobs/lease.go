package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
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
	Origin    backlog.Original // not set by readBulk
	Rank      board.Rank       // not set by readBulk
	LastError string           // the text of the job's last failure, or ""
	Died      bool             // a process has died during the attempt before this copy

	blamesDeath bool // the next copy gets reserved.Died
}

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

// original describes the message in the topic, also if the job is a retry. It may lack the id of a timed job.
func (d *Delivery) original() backlog.Original {
	if d.source == pops.FromTopic {
		return backlog.Original{QueueID: d.queueID, Offset: d.offset, StoreTime: d.StoreTimestamp}
	}
	return d.Origin
}

// Identify returns the job's original and its name, and takes their properties from the message. A job of a topic of dead letters gets
// the error of its letter. Only a lease that is copied afterwards follows the rules of names.
func (d *Delivery) Identify() (o backlog.Original, name string) {
	o, m := d.original(), &d.Message
	if !m.Properties.Mentions("_SYS_") { // the one test that a plain job pays for
		return o, ""
	}
	if d.source == pops.FromTopic {
		o.Timed = timedID(m)
		d.LastError = cmp.Or(d.LastError, m.Property(reserved.LastError))
	}
	name = d.NameIn(d.group.Name)
	d.isNamed, m.Properties = name != "", reserved.WithoutJob(m.Properties)
	return o, name
}

// Lease is the right to settle a job.
type Lease struct {
	queue   *Queue
	group   *Group
	job     *board.Job // may stand for another message once the lease has ended
	offset  int64
	number  uint32
	queueID int32
	isNamed bool // set by Delivery.Identify
}

func (g *Group) leaseOn(q *Queue, j *board.Job) Lease {
	return Lease{queue: q, group: g, job: j, offset: j.Offset, number: j.Lease, queueID: j.Queue.ID}
}

// check returns an error unless the lease holds. The caller holds Group.mu.
func (l Lease) check(now int64) error {
	g, j := l.group, l.job
	var why error
	switch {
	case l.queue.open.Err() != nil:
		why = context.Cause(l.queue.open)
	case g.term.Err() != nil:
		why = context.Cause(g.term)
	case j.Lease != l.number || !j.EndsAfter(now):
		why = errLeaseOver
	case j.State == board.Cancelled:
		why = errWasCancelled
	default:
		return nil
	}
	return g.expired(l.queueID, l.offset, why)
}

// admit waits until the jobs of some leases can be edited, and checks the leases at the time of the caller's request. The caller
// holds mu.
func (g *Group) admit(ctx context.Context, now int64, leases ...Lease) error {
	for g.pauses > 0 || slices.ContainsFunc(leases, func(l Lease) bool { return l.job.Claimed }) {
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
func (l Lease) settle(ctx context.Context, f func(*Group, *board.Job) error) error {
	return l.use(ctx, true, f)
}

// use calls f with Group.mu held, if the lease holds. It then waits for the sync of what f has written.
func (l Lease) use(ctx context.Context, isAnswer bool, f func(*Group, *board.Job) error) error {
	written := int64(0)
	err := l.useLocked(ctx, isAnswer, func(g *Group, j *board.Job) error {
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
	return l.group.Store.AwaitSync(ctx, written)
}

func (l Lease) useLocked(ctx context.Context, isAnswer bool, f func(*Group, *board.Job) error) error {
	if l.group == nil {
		return errNoLease
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := l.queue.applyResets(ctx); err != nil {
		return err
	}
	now := l.group.Store.Now()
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
	if l.job.State == board.Refused {
		l.group.Schedule(l.job, board.Running, l.job.Deadline)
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
	if l.isNamed { // the next put of its name syncs the record; see names.go
		return l.useLocked(ctx, true, func(g *Group, j *board.Job) error { return g.writeAck(ctx, j) })
	}
	return l.settle(ctx, func(g *Group, j *board.Job) error {
		if g.ackInMemory(j) {
			return nil
		}
		return g.writeAck(ctx, j)
	})
}

// writeAck finishes a job in the log. It does not wait for the disk.
func (g *Group) writeAck(ctx context.Context, j *board.Job) error {
	e, overtakes := g.NewEdit(), g.Overtakes(j)
	e.ack(j)
	err := e.Commit(ctx)
	if errors.Is(err, syscall.ENOSPC) && !overtakes && board.Leased.Has(j.State) {
		g.Schedule(j, board.Refused, j.Deadline)
	}
	return err
}

// ack finishes a job for its worker.
func (e *Edit) ack(j *board.Job) {
	overtakes := e.Group.Overtakes(j)
	e.finish(j)
	e.tally.finished++
	if overtakes {
		e.rememberOvertaker(j)
	}
}

// Retry ends the lease, and lets the job come again after a time. An exhausted job becomes a dead letter at once. cause may be nil.
func (l Lease) Retry(ctx context.Context, after time.Duration, cause error) error {
	lastError := l.errorText(cause)
	return l.outlast(ctx, func(ctx context.Context) error { return l.retry(ctx, after, lastError) })
}

func (l Lease) retry(ctx context.Context, after time.Duration, lastError string) error {
	return l.settle(ctx, func(g *Group, j *board.Job) error {
		g.chooseCopies()
		e := g.NewEdit()
		e.tally.failed++
		copyIsDue := after == 0 && g.NeedsCopy(j)
		moved := false
		if g.Exhausted(j) || copyIsDue {
			moved = e.move(j, false, lastError) == nil
		}
		if !moved {
			e.Delay(j, board.AttemptRecord{Tries: j.Tries, Waits: board.ForRetry, Deadline: g.Store.Now() + millis(after), LastError: lastError})
		}
		return e.Commit(ctx)
	})
}

// Delay ends a job's lease, and lets it wait for a retry.
func (e *Edit) Delay(j *board.Job, a board.AttemptRecord) {
	e.Record(j, a)
	e.Then(func() { j.EndReceipt(-1) })
	e.Then(e.Group.queue.wake)
}

// Postpone ends the lease, and takes its attempt back. The job comes again after a time.
func (l Lease) Postpone(ctx context.Context, after time.Duration) error {
	return l.outlast(ctx, func(ctx context.Context) error {
		return l.settle(ctx, func(g *Group, j *board.Job) error {
			e := g.NewEdit()
			e.uncount(j)
			e.Delay(j, board.AttemptRecord{Tries: j.Tries - 1, Waits: board.ForRetry, Deadline: g.Store.Now() + millis(after)})
			return e.Commit(ctx)
		})
	})
}

// uncount prepares the log for a record with one attempt less. The higher count of a mark would otherwise hold.
func (e *Edit) uncount(j *board.Job) {
	markMayCountAttempt := e.Group.unclean || j.HasMark()
	if j.Queue.IsRead() && markMayCountAttempt && j.Condition != board.Replaced {
		e.Marks = j.AppendHeld(e.Marks, board.AttemptRecord{Tries: j.Tries - 1})
	}
}

// Release ends the lease, and takes its attempt back. The job comes again at once. It writes only if the log knows the job.
func (l Lease) Release(ctx context.Context) error { return l.outlast(ctx, l.giveBack) }

func (l Lease) giveBack(ctx context.Context) error {
	return l.settle(ctx, func(g *Group, j *board.Job) error {
		if j.Logged == board.NotLogged || j.Condition == board.Replaced {
			j.Tries--
			g.handBack(j)
			return nil
		}
		e := g.NewEdit()
		e.uncount(j)
		e.Record(j, board.AttemptRecord{Tries: j.Tries - 1, Deadline: min(j.Since, g.Store.Now())})
		e.Then(func() { g.handBack(j) })
		return e.Commit(ctx)
	})
}

// handBack lets a job come again at once, in place, unless it is replaced.
func (g *Group) handBack(j *board.Job) {
	if j.Condition == board.Replaced {
		g.Finish(j)
		return
	}
	g.Wait(j)
	j.Deadline = min(j.Since, g.Store.Now()) // or recording it would hide it
	j.EndReceipt(-1)
}

// Extend makes the lease end d from now.
func (l Lease) Extend(ctx context.Context, d time.Duration) error {
	return l.use(ctx, false, func(g *Group, j *board.Job) error {
		e := g.NewEdit()
		e.Record(j, j.Until(g.Store.Now()+millis(d)))
		return e.Commit(ctx)
	})
}

// Reject makes the job a dead letter.
func (l Lease) Reject(ctx context.Context) error { return l.RejectFor(ctx, nil) }

// RejectFor is Reject with a cause, which may be nil.
func (l Lease) RejectFor(ctx context.Context, cause error) error {
	lastError := l.errorText(cause)
	return l.settle(ctx, func(g *Group, j *board.Job) error {
		e := g.NewEdit()
		err := e.move(j, true, lastError)
		return cmp.Or(err, e.Commit(ctx)) // after a failure, commit only ends the empty edit
	})
}

// freeKey follows a worker's answer. If its job was cancelled, the next job of the key may start. The caller holds Group.mu.
func (l Lease) freeKey() {
	if l.job.Lease == l.number && l.job.State == board.Cancelled {
		l.group.Finish(l.job)
	}
}

// The text of a job's last failure is stored in the same batch as the failure: in the job's check point or mark, or in its copy.
// Each later check point and copy repeats it. The memory holds only the texts that the jobs' own records lack.

// MaxErrorText limits the text of a failure, in bytes. With it, a check point still fits into the smallest segment.
const MaxErrorText = 1024

// shortErrorText is that limit in a full store. A put has paid for no more.
const shortErrorText = 128

// errorText returns the text of an error, which may be nil, in a form that a property can hold.
func (l Lease) errorText(cause error) string {
	if cause == nil {
		return ""
	}
	most := MaxErrorText
	if l.group != nil && l.group.Store.Room().IsTight() {
		most = shortErrorText
	}
	var text strings.Builder
	for _, c := range fmt.Sprint(cause) { // unlike Error, it outlasts a nil pointer
		if unicode.IsControl(c) && !strings.ContainsRune("\n\r\t", c) {
			c = utf8.RuneError
		}
		if text.Len()+utf8.RuneLen(c) > most {
			break
		}
		text.WriteRune(c)
	}
	return text.String()
}

// readsLetters reports whether the group works on the dead letters of another one. Its jobs then begin with their errors.
func (g *Group) readsLetters() bool { return strings.HasPrefix(g.Topic, names.DeadLetterPrefix) }
