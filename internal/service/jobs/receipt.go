package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Receipt names an attempt for a worker in another process, in the terms of RocketMQ's receipt handle. Unlike a [Lease], it
// outlasts its queue, its process and its leader, if the job was recorded.
type Receipt struct {
	Source          int8 // 0: the topic, 1 and 2: the two forms of the retry topic
	Ordered         bool
	QueueID         int32
	Offset          int64
	Time, Invisible int64 // ms; they add up to the deadline, unless the job is renewed
}

// Reasons why a receipt has no job. Both come with [ErrExpired].
var (
	ErrSettled   = errors.New("it was settled before")
	ErrNoMessage = errors.New("the queue has no such offset")
)

// Handle returns the attempt's receipt.
func (d *Delivery) Handle() Receipt {
	return Receipt{int8(d.source), d.queue.Order().IsByQueue(), d.queueID, d.offset, d.since, d.deadline - d.since}
}

// PhysicalOffset returns the place of the message, or of its retry copy, in the log.
func (d *Delivery) PhysicalOffset() int64 { return d.unit.PhysicalOffset }

// Size returns the bytes of that record.
func (d *Delivery) Size() int32 { return d.unit.Size }

// Find returns the lease that a receipt stands for.
func (q *Queue) Find(ctx context.Context, r Receipt) (Lease, error) {
	g, err := q.Current(ctx)
	if err != nil {
		return Lease{}, err
	}
	g.lockSoon()
	l, err := g.leaseOf(q, r)
	written := g.written
	g.mu.Unlock()
	if errors.Is(err, ErrSettled) { // the broker answers that as a success
		err = cmp.Or(g.Store.AwaitSync(ctx, written), err)
	}
	return l, err
}

// leaseOf is Find without a wait. The caller holds mu.
func (g *Group) leaseOf(q *Queue, r Receipt) (Lease, error) {
	at := board.Position{From: pops.From(r.Source), ID: r.QueueID, Offset: r.Offset}
	gq := g.ByKey[at.QueueKey]
	var j *board.Job
	if gq != nil {
		j = gq.Jobs[r.Offset]
	}
	if j != nil && board.Leased.Has(j.State) && g.answersTo(j, r.Time) {
		return g.leaseOn(q, j), nil
	}
	first, end := g.Store.Reader().QueueBounds(g.TopicOf(at.From), r.QueueID)
	if gq == nil || r.Offset < first || r.Offset >= end {
		return Lease{}, g.expired(r.QueueID, r.Offset, ErrNoMessage)
	}
	wasHandedOut := r.Offset < gq.Next || gq.Done[r.Offset]
	if j == nil && wasHandedOut && g.Store.Now()-r.Time < r.Invisible {
		return Lease{}, g.expired(r.QueueID, r.Offset, ErrSettled)
	}
	return Lease{}, g.expired(r.QueueID, r.Offset, errors.New("its invisible time is over, or a newer receipt has replaced it"))
}

func (g *Group) expired(queueID int32, offset int64, why error) error {
	return fmt.Errorf("topic %s, group %s, queue %d, offset %d: %w: %w", g.Topic, g.Name, queueID, offset, ErrExpired, why)
}

// maxDrift is how far a check point's time may be after its receipt's, in ms. Each renewal adds one.
// The check points of RocketMQ, v0.3.0 and v0.4.0 do not state the receipt's time.
const maxDrift = 500

// answersTo reports whether a receipt of some time is the job's present one.
func (g *Group) answersTo(j *board.Job, time int64) bool {
	if j.Issued != 0 {
		return time == j.Issued
	}
	if !j.HasPoint() || time >= j.Since || time < j.Since-maxDrift {
		return time == j.Since
	}
	var read Stored // after a cut of the log, an old receipt names a newer message
	return g.readJob(j, &read) == nil && read.StoreTimestamp <= time
}

// Change makes the job come again d from now, unless it is settled with the new receipt. It ends the lease and the renewal.
// As in RocketMQ, an ordered job keeps the time of its receipt, so its old receipt stays valid.
func (l Lease) Change(ctx context.Context, d time.Duration) (r Receipt, err error) {
	err = l.settle(ctx, func(g *Group, j *board.Job) error {
		now, e := g.Store.Now(), g.NewEdit()
		r = Receipt{int8(j.Queue.From), g.Order.IsByQueue(), j.Queue.ID, j.Offset, max(now, j.Issued+1, j.Since+1), millis(d)}
		if g.StaysInPlace(j) {
			r.Time, r.Invisible = j.Since, now+millis(d)-j.Since
		}
		e.issued = r.Time
		a := board.AttemptRecord{Tries: j.Tries, Deadline: now + millis(d)}
		if j.IsRenewed() { // such a worker has no other reason
			a.Waits = board.ForRetry
			e.tally.failed++
		}
		e.Record(j, a)
		e.Then(func() { j.EndReceipt(r.Time) })
		e.Then(l.queue.wake)
		return e.Commit(ctx)
	})
	return r, err
}

// Undo takes back an attempt that has not reached its worker. The job comes again at once.
func (l Lease) Undo() {
	g, j := l.group, l.job
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.admit(g.term, 0, l) == nil { // else it is settled, or comes again at its time
		j.Tries--
		j.Taker = nil // no handler has begun
		g.handBack(j)
	}
}
