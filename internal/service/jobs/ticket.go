package jobs

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
)

// ticket is the receipt of package workqueue. Unlike a [Receipt], it need not have RocketMQ's form. It comes from a client, so Resume
// compares each of its fields with the job.
type ticket struct {
	board.Position // of the record when the job was handed out
	id             jobid.ID
	since          int64 // ms
	attempt        uint32
	seal           [sealSize]byte // of the topic and the group
}

const (
	sealSize    = 5
	ticketBytes = 1 + 4 + 8 + 4 + 8 + 8 + 4 + sealSize
	// TicketSize is the length of a ticket's text. All its bits count, so no two texts stand for one ticket.
	TicketSize = ticketBytes / 3 * 4
)

func sealOf(k pops.Key) [sealSize]byte {
	return [sealSize]byte(binary.BigEndian.AppendUint64(nil, xxhash.Sum64String(k.String())))
}

// Ticket returns the text that names the attempt. The request must have been Resumable.
func (d *Delivery) Ticket() [TicketSize]byte {
	at := board.Position{From: d.source, ID: d.queueID, Offset: d.offset}
	return ticket{at, d.original().Place(), d.since, uint32(d.Attempt), d.queue.seal}.text()
}

func (t ticket) text() (text [TicketSize]byte) {
	var b [ticketBytes]byte
	b[0] = byte(t.From)
	binary.BigEndian.PutUint32(b[1:], uint32(t.ID))
	binary.BigEndian.PutUint64(b[5:], uint64(t.Offset))
	binary.BigEndian.PutUint32(b[13:], uint32(t.id.QueueID))
	binary.BigEndian.PutUint64(b[17:], uint64(t.id.Offset))
	binary.BigEndian.PutUint64(b[25:], uint64(t.since))
	binary.BigEndian.PutUint32(b[33:], t.attempt)
	copy(b[37:], t.seal[:])
	base64.RawURLEncoding.Encode(text[:], b[:])
	return text
}

func parseTicket(text string) (t ticket, ok bool) {
	if len(text) != TicketSize {
		return t, false
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != ticketBytes { // the decoder skips line ends
		return t, false
	}
	t.From = pops.From(b[0])
	t.ID = int32(binary.BigEndian.Uint32(b[1:]))
	t.Offset = int64(binary.BigEndian.Uint64(b[5:]))
	t.id.QueueID = int32(binary.BigEndian.Uint32(b[13:]))
	t.id.Offset = int64(binary.BigEndian.Uint64(b[17:]))
	t.since = int64(binary.BigEndian.Uint64(b[25:]))
	t.attempt = binary.BigEndian.Uint32(b[33:])
	t.seal = [sealSize]byte(b[37:])
	return t, true
}

// timeOfAttempt returns the time of a job's next attempt. A release or a reset can repeat an attempt's number within a millisecond,
// and then only the time tells the tickets apart.
func (r *round) timeOfAttempt(j *board.Job) int64 {
	wasHandedOut := j.State == board.Waiting && !j.InLine()
	switch {
	case !r.Resumable:
		return r.now
	case wasHandedOut && r.now <= j.Since:
		return j.Since + 1
	case r.now == j.Queue.ResetAt:
		return r.now + 1
	}
	return r.now
}

// Resume returns the attempt that the text of a ticket names, while its time runs.
func (q *Queue) Resume(ctx context.Context, text string) (*Delivery, error) {
	g, err := q.Current(ctx)
	if err != nil {
		return nil, err
	}
	t, ok := parseTicket(text)
	if !ok || t.seal != q.seal {
		return nil, fmt.Errorf("%w: %.80q is not a receipt of topic %s and group %s", ErrExpired, text, g.Topic, g.Name)
	}
	g.lockSoon()
	defer g.mu.Unlock()
	d, err := g.resumeAt(ctx, q, t, t.Position)
	if d == nil && err == nil {
		d, err = g.resumeParked(ctx, q, t)
	}
	if d == nil && err == nil {
		err = g.expired(t.id.QueueID, t.id.Offset, errLeaseOver)
	}
	return d, err
}

var parkingQueue = pops.QueueKey{From: pops.FromRetry, ID: pops.ParkingQueue}

// resumeParked looks for the job of a ticket among those that an earlier release has parked. The caller holds mu.
func (g *Group) resumeParked(ctx context.Context, q *Queue, t ticket) (d *Delivery, _ error) {
	if gq := g.ByKey[parkingQueue]; gq == nil || len(gq.Jobs) == 0 || g.term.Err() != nil {
		return nil, nil
	}
	places, err := g.CopiesOf(t.id)
	for _, at := range places {
		if at.QueueKey == parkingQueue && d == nil && err == nil {
			d, err = g.resumeAt(ctx, q, t, at)
		}
	}
	return d, err
}

// resumeAt returns nil unless the job at a place has the ticket. The caller holds mu.
func (g *Group) resumeAt(ctx context.Context, q *Queue, t ticket, at board.Position) (*Delivery, error) {
	gq := g.ByKey[at.QueueKey]
	if gq == nil || g.queue != q || g.term.Err() != nil {
		return nil, nil
	}
	j := gq.Jobs[at.Offset]
	if j == nil || !j.IsWithWorker(g.Store.Now()) || j.Since != t.since {
		return nil, nil
	}
	d := &Delivery{Lease: g.leaseOn(q, j), source: gq.From, since: j.Since, deadline: j.Deadline}
	switch err := g.readJob(j, &d.Stored); {
	case reader.IsGone(err) && !g.isStored(j):
		return nil, d.endWithoutMessage(ctx)
	case reader.IsGone(err): // the next attempt reports the damage
		return nil, nil
	case err != nil:
		return nil, err
	}
	d.Attempt = j.Attempt()
	if d.original().Place() != t.id || uint32(d.Attempt) != t.attempt {
		return nil, nil
	}
	return d, nil
}

// endWithoutMessage ends a job whose message retention has taken. Its worker can no longer answer, so its key would stay taken
// until its time is over. The caller holds Group.mu.
func (l Lease) endWithoutMessage(ctx context.Context) error {
	if err := l.group.admit(ctx, l.group.Store.Now(), l); err != nil {
		return err
	}
	l.group.abandon(l.job)
	l.queue.wake()
	return nil
}

// AckTicket finishes the job of a ticket durably. The ticket's time may be over, if no later attempt has begun.
func (q *Queue) AckTicket(ctx context.Context, text string) error {
	return grace.Do(ctx, q.Service.Advancing, func(ctx context.Context) error {
		d, err := q.Resume(ctx, text)
		if err == nil {
			err = d.useLocked(ctx, true, func(g *Group, j *board.Job) error { return g.writeAck(ctx, j) })
		}
		if err == nil {
			return q.Service.AwaitDisk(ctx)
		}
		t, ok := parseTicket(text)
		if !errors.Is(err, ErrExpired) || !ok || t.seal != q.seal {
			return err
		}
		return q.ChangeJob(ctx, t.id, func(_ *Joint, e *Edit) error { return e.ackLate(t) })
	})
}

// ackLate finishes the record that has followed the attempt of a ticket: its own, or its retry copy.
func (e *Edit) ackLate(t ticket) error {
	g := e.Group
	copies, err := g.CopiesOf(t.id)
	if err != nil {
		return err
	}
	for _, at := range append(copies, t.Position) {
		gq := g.ByKey[at.QueueKey]
		if gq == nil {
			continue
		}
		read, err := g.readUnfinished(at)
		if err != nil {
			return err
		}
		j := gq.Jobs[at.Offset]
		if read == nil || !t.precedes(at, j, read) {
			continue
		}
		if j == nil {
			e.MarkDone(gq, at.Offset)
			e.tally.finished++
			e.Then(func() { g.AnnounceEnd(at) })
		} else {
			e.ack(j)
		}
		return nil
	}
	return g.expired(t.id.QueueID, t.id.Offset, errors.New("the job has ended, or was handed out again"))
}

// precedes reports whether the ticket names the last attempt before an unfinished record. j is nil if the group has not read that.
func (t ticket) precedes(at board.Position, j *board.Job, read *Stored) bool {
	if at == t.Position {
		return j != nil && j.Since == t.since && read.Origin.Place() == t.id
	}
	firstAttempt, _ := strconv.ParseInt(read.Message.Property(reserved.FirstPop), 10, 64)
	isOfSameLife := firstAttempt <= t.since // a redrive or a rewind counts the attempts again
	isUntried := j == nil || j.Tries == 0 && j.Issued == 0
	return isUntried && isOfSameLife && uint32(read.Message.ReconsumeTimes) == t.attempt
}
