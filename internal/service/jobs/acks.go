package jobs

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A prompt job is finished in memory, and the group's offset passes it at the next tick. After a crash such jobs come again. With
// an order that would turn a key's history back: "created", "paid" and "sent" would be followed by "created".
//
// So a key's next job is handed out only once the end of the previous one is as durable as a put. Until then the acknowledgement is
// lazy, which means that the log lacks it. The round that takes the next job writes it, and takes the lazy ones of all keys along.
// Receive then waits for the sync. With many keys, one write therefore serves many jobs. Writing each acknowledgement would be simpler,
// but would cost a sync for each job. Whatever else is written about a key includes its lazy acknowledgements too.

// maxLazyAcks keeps the batch of all lazy acknowledgements small. Only the jobs that are out can add to that many.
const maxLazyAcks = 512

// addAcksOfKey adds the lazy acknowledgements of a job's key.
func (e *Edit) addAcksOfKey(j *board.Job) {
	if !j.HasLazyAcks() {
		return
	}
	for _, a := range j.Line.Lazy {
		if !slices.Contains(e.acks, a) {
			e.addAck(a)
		}
	}
}

func (e *Edit) addAck(a board.LazyAck) {
	e.acks = append(e.acks, a)
	if a.Offset >= a.Queue.Saved {
		e.Marks = append(e.Marks, pops.Mark{Kind: pops.MarkDone, Queue: a.Queue.QueueKey, Offset: a.Offset})
	}
}

// addAllAcks adds the lazy acknowledgements of all keys. An edit that runs meanwhile does not repeat them, except for those of its
// own keys.
func (e *Edit) addAllAcks() {
	t := &e.Group.Lines
	for _, a := range t.Acked {
		if a.IsLazy() {
			e.addAck(a)
		}
	}
	t.Acked = t.Acked[:0]
}

// endAcks follows an edit. If that has failed, its acknowledgements stay lazy.
func (e *Edit) endAcks() {
	t := &e.Group.Lines
	for _, a := range e.acks {
		if !e.succeeded {
			if a.IsLazy() {
				t.Acked = append(t.Acked, a)
			}
			continue
		}
		if a.Offset >= a.Queue.Saved {
			a.Queue.Done[a.Offset] = true
		}
		t.ForgetAck(a)
	}
}

// commitAcks stores the lazy acknowledgements, above all those that some deliveries wait for. They only keep jobs from repeating, so
// they leave the reserve to other records. Workers must be able to make room, so they do not wait for it. On a full disk they count
// as done, and older jobs may then repeat after a crash.
func (g *Group) commitAcks(ctx context.Context, next []Delivery) error {
	e := g.NewEdit()
	defer e.release()
	e.limit = reserve.None
	e.draft.Admit()
	e.addAllAcks()
	for i := range next {
		e.addAcksOfKey(next[i].job)
	}
	err := e.Commit(ctx)
	if errors.Is(err, syscall.ENOSPC) && !e.succeeded {
		g.DropAcks()
		return nil
	}
	return err
}

// commitEarlierAcks stores the ends of the jobs that precede those of a round in their keys.
func (r *round) commitEarlierAcks(ctx context.Context) error {
	needed := len(r.Lines.Acked) >= maxLazyAcks
	for i := range r.got {
		needed = needed || r.got[i].job.HasLazyAcks()
	}
	if !needed {
		return nil
	}
	return r.commitAcks(ctx, r.got)
}

// writeAcks stores the lazy acknowledgements. The caller has the group exclusively.
func (g *Group) writeAcks(ctx context.Context) error {
	if len(g.Lines.Acked) == 0 {
		return nil
	}
	return g.commitAcks(ctx, nil)
}
