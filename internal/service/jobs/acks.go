package jobs

import (
	"context"
	"errors"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// A prompt job is finished in memory, and the group's offset passes it at the next tick. After a crash such jobs come again. With
// an order that would turn a key's history back: "created", "paid" and "sent" would be followed by "created".
//
// So each key has at most one lazy acknowledgement, which is one that the log lacks. Whatever is written next about the key includes
// it. A second acknowledgement is written at once, as durably as a put, and takes the lazy ones of all keys along. With many keys,
// one write therefore serves many jobs. Writing each acknowledgement would be simpler, but would cost a sync for each job.

// lazyAck is the acknowledgement of a job that is finished only in memory.
type lazyAck struct {
	line   *line
	gq     *groupQueue // nil for none
	offset int64
}

// maxLazyAcks keeps the batch of all lazy acknowledgements small.
const maxLazyAcks = 512

// mayAckLazily reports whether a line can take a lazy acknowledgement.
func (t *lineTable) mayAckLazily(l *line) bool {
	return l.lastAck.gq == nil && len(t.acked) < maxLazyAcks
}

// ackLazily remembers that a job with a key is about to be finished in memory.
func (t *lineTable) ackLazily(j *job) {
	j.line.lastAck = lazyAck{j.line, j.gq, j.offset}
	t.acked = append(t.acked, j.line.lastAck)
}

// forgetAck ends a lazy acknowledgement, unless it has ended before.
func (t *lineTable) forgetAck(a lazyAck) {
	if a.line.lastAck == a {
		a.line.lastAck = lazyAck{}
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

// addLastAck adds the lazy acknowledgement of a job's key.
func (e *edit) addLastAck(j *job) {
	if j.line != nil && j.line.lastAck.gq != nil {
		e.addAck(j.line.lastAck)
	}
}

func (e *edit) addAck(a lazyAck) {
	e.acks = append(e.acks, a)
	if a.offset >= a.gq.saved {
		e.marks = append(e.marks, pops.Mark{Kind: pops.MarkDone, Queue: a.gq.QueueKey, Offset: a.offset})
	}
}

// addAllAcks adds the lazy acknowledgements of all keys but one, which may be nil. An edit that runs meanwhile does not repeat them,
// except for the one of its own key.
func (e *edit) addAllAcks(except *line) {
	t := &e.g.lines
	for _, a := range t.acked {
		if a.line.lastAck == a && a.line != except {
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
			if a.line.lastAck == a {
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

// commitAcks stores the lazy acknowledgements, and that of a job unless it is nil. They only keep jobs from repeating, so they leave
// the reserve to other records. Workers must be able to make room, so they do not wait for it. On a full disk they count as done,
// and older jobs may then repeat after a crash.
func (g *group) commitAcks(ctx context.Context, j *job) (done bool, _ error) {
	e := g.spareEdit()
	defer g.keepEdit(e)
	e.limit = reserve.None
	e.draft.Admit()
	if j == nil {
		e.addAllAcks(nil)
	} else {
		e.addAllAcks(j.line)
		e.addLastAck(j)
		e.addAck(lazyAck{j.line, j.gq, j.offset})
		j.claimed, e.jobs = true, append(e.jobs, j)
	}
	err := e.commit(ctx)
	if errors.Is(err, syscall.ENOSPC) && !e.succeeded {
		g.dropAcks()
		return true, nil
	}
	return e.succeeded, err
}

// ackInOrder finishes a job with a key that the log does not know.
func (g *group) ackInOrder(ctx context.Context, j *job) (err error) {
	done := g.lines.mayAckLazily(j.line)
	if done {
		g.lines.ackLazily(j)
	} else {
		done, err = g.commitAcks(ctx, j)
	}
	if done {
		g.finishInMemory(j)
	}
	return err
}

// writeAcks stores the lazy acknowledgements. The caller has the group exclusively.
func (g *group) writeAcks(ctx context.Context) error {
	if len(g.lines.acked) == 0 {
		return nil
	}
	_, err := g.commitAcks(ctx, nil)
	return err
}

// dropAcks gives up on the lazy acknowledgements. The group's offset still passes their jobs.
func (g *group) dropAcks() {
	for _, a := range g.lines.acked {
		g.lines.forgetAck(a)
	}
	g.lines.acked = g.lines.acked[:0]
}
