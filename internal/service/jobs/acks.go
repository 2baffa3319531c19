package jobs

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A prompt job is finished in memory, and the group's offset passes it at the next tick. After a crash such jobs come again. With
// an order that would turn a key's history back: "created", "paid" and "sent" would be followed by "created".
//
// So a key's next job is handed out only once the end of the previous one is as durable as a put. Until then the acknowledgement is
// lazy, which means that the log lacks it. The round that takes the next job writes it, and takes the lazy ones of all keys along.
// Receive then waits for the sync. With many keys, one write therefore serves many jobs. Writing each acknowledgement would be simpler,
// but would cost a sync for each job. Whatever else is written about a key includes its lazy acknowledgements too.

// lazyAck is the acknowledgement of a job that is finished only in memory.
type lazyAck struct {
	line   *line
	gq     *groupQueue // nil for none
	offset int64
}

// maxLazyAcks keeps the batch of all lazy acknowledgements small. Only the jobs that are out can add to that many.
const maxLazyAcks = 512

// isLazy reports whether the log still lacks the acknowledgement.
func (a lazyAck) isLazy() bool { return slices.Contains(a.line.lazy, a) }

// hasLazyAcks reports whether the log lacks the end of an earlier job of the same key.
func (j *job) hasLazyAcks() bool { return j.line != nil && len(j.line.lazy) > 0 }

// ackLazily remembers that a job with a key is about to be finished in memory.
func (t *lineTable) ackLazily(j *job) {
	a := lazyAck{j.line, j.gq, j.offset}
	j.line.lazy = append(j.line.lazy, a)
	t.acked = append(t.acked, a)
}

// forgetAck ends a lazy acknowledgement, unless it has ended before.
func (t *lineTable) forgetAck(a lazyAck) {
	if i := slices.Index(a.line.lazy, a); i >= 0 {
		a.line.lazy = slices.Delete(a.line.lazy, i, i+1)
		t.dropIdle(a.line)
	}
}

// forgetAcks ends the lazy acknowledgements in a queue whose messages are read again. No edit may be in progress.
func (t *lineTable) forgetAcks(gq *groupQueue) {
	for _, a := range t.acked {
		if a.gq == gq {
			t.forgetAck(a)
		}
	}
}

// addAcksOfKey adds the lazy acknowledgements of a job's key.
func (e *edit) addAcksOfKey(j *job) {
	if !j.hasLazyAcks() {
		return
	}
	for _, a := range j.line.lazy {
		if !slices.Contains(e.acks, a) {
			e.addAck(a)
		}
	}
}

func (e *edit) addAck(a lazyAck) {
	e.acks = append(e.acks, a)
	if a.offset >= a.gq.saved {
		e.marks = append(e.marks, pops.Mark{Kind: pops.MarkDone, Queue: a.gq.QueueKey, Offset: a.offset})
	}
}

// addAllAcks adds the lazy acknowledgements of all keys. An edit that runs meanwhile does not repeat them, except for those of its
// own keys.
func (e *edit) addAllAcks() {
	t := &e.g.lines
	for _, a := range t.acked {
		if a.isLazy() {
			e.addAck(a)
		}
	}
	t.acked = t.acked[:0]
}

// endAcks follows an edit. If that has failed, its acknowledgements stay lazy.
func (e *edit) endAcks() {
	t := &e.g.lines
	for _, a := range e.acks {
		if !e.succeeded {
			if a.isLazy() {
				t.acked = append(t.acked, a)
			}
			continue
		}
		if a.offset >= a.gq.saved {
			a.gq.done[a.offset] = true
		}
		t.forgetAck(a)
	}
}

// commitAcks stores the lazy acknowledgements, above all those that some deliveries wait for. They only keep jobs from repeating, so
// they leave the reserve to other records. Workers must be able to make room, so they do not wait for it. On a full disk they count
// as done, and older jobs may then repeat after a crash.
func (g *group) commitAcks(ctx context.Context, next []Delivery) error {
	e := g.spareEdit()
	defer g.keepEdit(e)
	e.limit = reserve.None
	e.draft.Admit()
	e.addAllAcks()
	for i := range next {
		e.addAcksOfKey(next[i].job)
	}
	err := e.commit(ctx)
	if errors.Is(err, syscall.ENOSPC) && !e.succeeded {
		g.dropAcks()
		return nil
	}
	return err
}

// commitEarlierAcks stores the ends of the jobs that precede those of a round in their keys.
func (r *round) commitEarlierAcks(ctx context.Context) error {
	needed := len(r.lines.acked) >= maxLazyAcks
	for i := range r.got {
		needed = needed || r.got[i].job.hasLazyAcks()
	}
	if !needed {
		return nil
	}
	return r.commitAcks(ctx, r.got)
}

// writeAcks stores the lazy acknowledgements. The caller has the group exclusively.
func (g *group) writeAcks(ctx context.Context) error {
	if len(g.lines.acked) == 0 {
		return nil
	}
	return g.commitAcks(ctx, nil)
}

// dropAcks gives up on the lazy acknowledgements. The group's offset still passes their jobs.
func (g *group) dropAcks() {
	for _, a := range g.lines.acked {
		g.lines.forgetAck(a)
	}
	g.lines.acked = g.lines.acked[:0]
}
