package jobs

import (
	"context"
	"hash/maphash"
	"math"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// This file finds the keys and ranks of an ordered group's jobs in their records; order.go has the rule.

// MaxWaiting is how many jobs of a group may wait for older ones before it stops reading its topic. Only tests change it.
var MaxWaiting = 1 << 20

var keySeed = maphash.MakeSeed()

// lineFor returns the line of a message as its worker sees it, or nil if it has no key. The caller must join it.
func (g *group) lineFor(read *Stored) *line {
	hash := uint64(0)
	if g.order == ByKey {
		key := read.Message.OrderKey()
		if key == "" {
			return nil
		}
		hash = max(1, maphash.String(keySeed, key))
	}
	return g.lines.lineOf(g.groupQueue(pops.QueueKey{From: pops.FromTopic, ID: read.Message.QueueID}), hash)
}

// String returns the value of the property reserved.Rank.
func (r rank) String() string {
	return strconv.FormatInt(r.place, 10) + " " + strconv.Itoa(int(r.tie))
}

// parseRank reads a value of the property reserved.Rank.
func parseRank(text string) (_ rank, ok bool) {
	first, second, _ := strings.Cut(text, " ")
	place, err := strconv.ParseInt(first, 10, 64)
	if err != nil || place < -1 {
		return rank{}, false
	}
	tie, err := strconv.ParseInt(second, 10, 32)
	if err != nil || tie < 0 {
		return rank{}, false
	}
	return rank{place, int32(tie)}, true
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
	if len(r.unlined) > 0 {
		r.again = true
		return false
	}
	for _, gq := range r.retryQueues() {
		if gq.active && !r.takeNew(gq) {
			r.again = r.again || r.full()
			return false
		}
	}
	lostCopyIsDue := r.firstDue(r.now) != nil // endSoon has asked for another round
	return !lostCopyIsDue
}

// awaitCopies reports whether the retry queue has the group's own copies. Otherwise it waits for them, and releases mu meanwhile.
func (r *round) awaitCopies(ctx context.Context) bool {
	rd := r.store.Reader()
	if rd.Dispatched() >= r.copiedTo {
		r.copiedTo = 0
		r.look(r.retryQueues()[0])
		return true
	}
	r.mu.Unlock()
	_ = r.store.WaitReadable(ctx) // if dispatch is stalled, the growth of the retry queue wakes a receiver later
	r.mu.Lock()
	r.again = rd.Dispatched() >= r.copiedTo
	return false
}

// joinLines reads the keys of at most n jobs that have come from the log.
func (g *group) joinLines(n int) error {
	for ; n > 0 && len(g.unlined) > 0; n-- {
		if err := g.joinLine(g.unlined[0]); err != nil {
			return err
		}
		g.unlined = g.unlined[1:]
	}
	if len(g.unlined) == 0 {
		g.unlined = nil
	}
	return nil
}

func (g *group) joinAllLines() error { return g.joinLines(math.MaxInt) }

// joinLine gives a job its line. One whose record is gone gets none: the attempt to hand it out deals with that.
func (g *group) joinLine(j *job) error {
	logStart, _ := g.store.Reader().Bounds()
	if j.line != nil || j.gq.jobs[j.offset] != j || j.physical < logStart {
		return nil
	}
	wasPoppedWithoutOrder := j.gq.From == pops.FromTopic && j.hasPoint() && j.tries > 0 && !j.hasKeyedPoint()
	if g.order == InRuns && wasPoppedWithoutOrder { // RocketMQ's ordered pops do not wait for it
		return nil
	}
	if j.gq.From == pops.FromTopic && g.order != ByKey {
		g.join(j, g.lines.lineOf(j.gq, 0), rank{j.offset, lastTie})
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
		g.join(j, l, read.rank)
	}
	return nil
}

// takeLines hands out the waiting jobs of a queue's keys that may start. It reports false if one of them cannot start now.
func (r *round) takeLines(gq *groupQueue, end int64) bool {
	for !r.full() {
		j := r.nextInRun(gq, end)
		if j == nil {
			j = r.nextInLine(gq, end)
		}
		if j == nil || r.yieldsAt(j) {
			return true
		}
		if !r.takeAgain(j) {
			return false
		}
		gq.dropBusyLine()
	}
	return false
}

// mayRead reports whether the order lets the group look at the next message of a queue.
func (r *round) mayRead(gq *groupQueue) bool {
	switch {
	case r.order == Unordered || gq.From != pops.FromTopic:
		return true
	case r.order == ByKey:
		return !r.isCrowded()
	}
	l := r.lines.ofQueue(gq)
	return l.admits(rank{gq.next, lastTie}, r.runIn(l, gq))
}

// isCrowded reports whether so many jobs wait that the group must not read on. If no job is out, they all wait for unread messages.
func (g *group) isCrowded() bool {
	if g.lines.waiting < MaxWaiting/2 {
		g.warnedOfCrowd = false
	}
	if g.lines.waiting < MaxWaiting || len(g.timeline) == 0 {
		return false
	}
	if !g.warnedOfCrowd {
		g.warnedOfCrowd = true
		g.logger.Warn("a work queue has paused reading, because too many messages wait behind blocked keys; finish or reject the jobs that block them",
			"topic", g.Topic, "group", g.Name, "waiting", g.lines.waiting, "limit", MaxWaiting)
	}
	return true
}
