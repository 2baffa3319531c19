package jobs

import (
	"context"
	"hash/maphash"
	"math"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// This file finds the keys and ranks of an ordered group's jobs in their records; package board has the rule.

// MaxWaiting is how many jobs of a group may wait for older ones before it stops reading its topic. Only tests change it.
var MaxWaiting = 1 << 20

var keySeed = maphash.MakeSeed()

// lineFor returns the line of a message as its worker sees it, or nil if it has no key. The caller must join it.
func (g *Group) lineFor(read *Stored) *board.Line {
	hash := uint64(0)
	if g.Order == board.ByKey {
		key := read.Message.OrderKey()
		if key == "" {
			return nil
		}
		hash = max(1, maphash.String(keySeed, key))
	}
	return g.Lines.LineOf(g.QueueAt(pops.QueueKey{From: pops.FromTopic, ID: read.Message.QueueID}), hash)
}

// lineUp reports whether all jobs and retry copies of the group have their lines. Until then, no job may start.
func (r *round) lineUp(ctx context.Context) bool {
	if r.copiedTo > 0 && !r.awaitCopies(ctx) {
		return false
	}
	if err := r.joinLines(maxSkips); err != nil {
		r.failure = err
		return false
	}
	if len(r.Unlined) > 0 {
		r.again = true
		return false
	}
	for _, gq := range r.RetryQueues() {
		if gq.Active && !r.takeNew(gq) {
			r.again = r.again || r.full()
			return false
		}
	}
	lostCopyIsDue := r.FirstDue(r.now) != nil // endSoon has asked for another round
	return !lostCopyIsDue
}

// awaitCopies reports whether the retry queue has the group's own copies. Otherwise it waits for them, and releases mu meanwhile.
func (r *round) awaitCopies(ctx context.Context) bool {
	rd := r.Store.Reader()
	if rd.Dispatched() >= r.copiedTo {
		r.copiedTo = 0
		r.look(r.RetryQueues()[0])
		return true
	}
	r.mu.Unlock()
	_ = r.Store.WaitReadable(ctx) // if dispatch is stalled, the growth of the retry queue wakes a receiver later
	r.mu.Lock()
	r.again = rd.Dispatched() >= r.copiedTo
	return false
}

// joinLines reads the keys of at most n jobs that have come from the log.
func (g *Group) joinLines(n int) error {
	for ; n > 0 && len(g.Unlined) > 0; n-- {
		if err := g.JoinLine(g.Unlined[0]); err != nil {
			return err
		}
		g.Unlined = g.Unlined[1:]
	}
	if len(g.Unlined) == 0 {
		g.Unlined = nil
	}
	return nil
}

func (g *Group) joinAllLines() error { return g.joinLines(math.MaxInt) }

// JoinLine gives a job its line. One whose record is gone gets none: the attempt to hand it out deals with that.
func (g *Group) JoinLine(j *board.Job) error {
	hasLeft := j.State != board.Waiting && j.Queue.Jobs[j.Offset] != j // the state spares most jobs a slow lookup
	if j.Line != nil || hasLeft || !g.isStored(j) {
		return nil
	}
	wasPoppedWithoutOrder := j.Queue.From == pops.FromTopic && j.HasPoint() && j.Tries > 0 && !j.HasKeyedPoint()
	if g.Order == board.InRuns && wasPoppedWithoutOrder { // RocketMQ's ordered pops do not wait for it
		return nil
	}
	if j.Queue.From == pops.FromTopic && g.Order != board.ByKey {
		g.Join(j, g.Lines.LineOf(j.Queue, 0), board.RankOf(j.Offset))
		return nil
	}
	var read Stored
	switch err := g.readJob(j, &read); {
	case reader.IsGone(err):
		return nil
	case err != nil:
		return err
	}
	if l := g.lineFor(&read); l != nil {
		g.Join(j, l, read.Rank)
	}
	return nil
}

// takeLines hands out the waiting jobs of a queue's keys that may start. It reports false if one of them cannot start now.
func (r *round) takeLines(gq *board.Queue, end int64) bool {
	for !r.full() {
		j := r.nextInRun(gq, end)
		if j == nil {
			j = r.NextInLine(gq, end)
		}
		if j == nil || r.yieldsAt(j) {
			return true
		}
		if !r.takeAgain(j) {
			return false
		}
		gq.DropBusyLine()
	}
	return false
}

// mayRead reports whether the order lets the group look at the next message of a queue.
func (r *round) mayRead(gq *board.Queue) bool {
	switch {
	case r.Order == board.Unordered || gq.From != pops.FromTopic:
		return true
	case r.Order == board.ByKey:
		return !r.isCrowded()
	}
	l := r.Lines.OfQueue(gq)
	return l.Admits(board.RankOf(gq.Next), r.runIn(l, gq))
}

// isCrowded reports whether so many jobs wait that the group must not read on. If no job is out, they all wait for unread messages.
func (g *Group) isCrowded() bool {
	if g.Lines.Waiting < MaxWaiting/2 {
		g.warnedOfCrowd = false
	}
	if g.Lines.Waiting < MaxWaiting || len(g.Timeline) == 0 {
		return false
	}
	if !g.warnedOfCrowd {
		g.warnedOfCrowd = true
		g.Logger.Warn("a work queue has paused reading, because too many messages wait behind blocked keys; finish or reject the jobs that block them",
			"topic", g.Topic, "group", g.Name, "waiting", g.Lines.Waiting, "limit", MaxWaiting)
	}
	return true
}
