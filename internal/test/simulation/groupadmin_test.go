package simulation

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	popstate "github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/workqueue"
)

// changesGroups reports whether an operator changes the consumer groups of a history.
func changesGroups(seed uint64) bool { return seed%7 == 4 }

func groupOperations() []operation {
	return []operation{
		{"work for an operator", 12, (*world).work},
		{"reset a group", 6, (*world).resetGroup},
		{"redrive", 5, (*world).redrive},
		{"delete a group", 3, (*world).deleteGroup},
		{"change a group into a fault", 4, func(w *world) {
			w.arm(pick(w, alive, alive, killed, powerCut))
			pick(w, w.resetGroup, w.redrive, w.deleteGroup, w.pauseGroup)()
		}},
		{"pause a group", 3, (*world).pauseGroup},
		{"set a rate", 2, (*world).slowGroup},
		{"ask for a status", 6, (*world).checkStatus},
	}
}

// drawCrew returns a group that has worked before, once the model has seen all records.
func (w *world) drawCrew() (c *crew, g rocketstore.ConsumerGroup, ok bool) {
	c = pick(w, w.model.crews...)
	w.sync()
	return c, w.store.ConsumerGroup(c.name), c.jobs != nil && w.healthy()
}

// okOrUnknown is ok for an operator's call, which must refuse a group or a topic that the store does not know.
func (w *world) okOrUnknown(what, group string, err error) bool {
	if !errors.Is(err, rocketstore.ErrNotFound) {
		return w.ok(what, err)
	}
	isOpen := slices.ContainsFunc(w.model.crews, func(c *crew) bool { return c.name == group && c.queue != nil })
	if isOpen || slices.Contains((*assembly.Store)(w.store).ConsumedTopics(group), jobTopic) {
		fail("%s does not know %s, which works on %s: %v", what, group, jobTopic, err)
	}
	w.say("%s: %v", what, err)
	return false
}

// changeGroup makes a change. The model applies it when its batch appears.
func (w *world) changeGroup(c *crew, what string, s groupChange, call func() error) bool {
	w.say("%s: %s %v", c.name, what, s.targets)
	s.sure, c.asked = w.unharmed(), &s
	err := call()
	w.observe()
	if !w.okOrUnknown(what, c.name, err) {
		for _, h := range c.held {
			h.unsure = true
		}
		return false
	}
	c.asked = nil
	if w.group == nil {
		w.model.synced(s.end)
	}
	return true
}

func (w *world) resetGroup() {
	c, g, ok := w.drawCrew()
	if !ok {
		return
	}
	s, at := groupChange{kind: popstate.MarkMoved, targets: map[int32]int64{}}, time.Time{}
	all := w.model.jobsOf(c)
	switch {
	case w.oneIn(3):
		s.toEnd, at = true, time.UnixMilli(w.now()).Add(day)
	case len(all) > 0 && !w.oneIn(3):
		at = time.UnixMilli(min(pick(w, all...).StoreTimestamp, w.now()))
		for _, j := range all {
			to, err := w.store.OffsetAt(w.ctx, jobTopic, j.QueueID, at.UnixMilli())
			s.targets[j.QueueID] = to
			if err != nil || at.UnixMilli() <= 0 {
				return
			}
		}
	}
	unmarked := w.model.deletedAt(jobTopic) > 0 && !slices.ContainsFunc(all, w.model.canReplay) // without a queue, no mark shows the reset
	if unmarked && !at.IsZero() {
		for _, j := range all {
			j.dropped = true
		}
	}
	w.changeGroup(c, "Reset", s, func() error { return g.Reset(w.ctx, jobTopic, at) })
}

func (w *world) redrive() {
	c, g, ok := w.drawCrew()
	if !ok {
		return
	}
	letters := w.model.lettersOf(c)
	if slices.ContainsFunc(letters, func(r *record) bool { return w.mayBeTooLarge(&job{record: r}) }) {
		return
	}
	var n int64
	done := w.changeGroup(c, "Redrive", groupChange{kind: popstate.MarkRedriven}, func() (err error) {
		n, err = g.Redrive(w.ctx, jobTopic)
		return err
	})
	left := slices.DeleteFunc(w.model.lettersOf(c), func(r *record) bool { return !slices.Contains(letters, r) })
	if done && len(left) > 0 && !w.inDeletion() {
		fail("Redrive returns %d, and leaves %v", n, numbers(left))
	}
}

// deleteGroup sometimes lets a new group of that name begin at the end.
func (w *world) deleteGroup() {
	c, g, ok := w.drawCrew()
	if !ok {
		return
	}
	queue := c.queue
	c.remembers, c.protected = false, false
	deleted := w.changeGroup(c, "Delete", groupChange{kind: popstate.MarkFollowed}, func() error { return g.Delete(w.ctx) })
	c.queue = nil
	if queue != nil {
		w.ok("Queue.Close", queue.Close(w.ctx))
		w.observe()
		c.forget(w.model.end)
	}
	if left := (*assembly.Store)(w.store).ConsumedTopics(c.name); deleted && len(left) > 0 {
		fail("the deleted group %s has offsets in %v", c.name, left)
	}
	if deleted && !c.pops && w.unharmed() && w.oneIn(2) {
		c.FromEnd = true
		w.changeGroup(c, "FromEnd", groupChange{kind: popstate.MarkReset, toEnd: true}, func() error { return c.open(w.store) })
		c.FromEnd = false
	}
}

// outlast lets something happen that a pause and a rate must outlast.
func (w *world) outlast() {
	w.settle()
	if !w.healthy() || w.oneIn(2) {
		w.stop(pick(w, alive, killed, powerCut))
		w.open()
		return
	}
	w.group.resign()
	w.group.lead()
}

func (w *world) pauseGroup() {
	c := pick(w, w.model.crews...)
	c.limited = true
	if !w.okOrUnknown("Pause", c.name, w.store.ConsumerGroup(c.name).Pause(w.ctx)) {
		return
	}
	w.outlast()
	if !w.openQueue(c) {
		return
	}
	if status, err := w.store.ConsumerGroup(c.name).Status(w.ctx, jobTopic); w.ok("Status", err) && !status.Paused && w.healthy() {
		fail("%s is not paused any more", c.name)
	}
	ctx, cancel := context.WithTimeout(w.ctx, time.Second)
	defer cancel()
	if got, _ := c.queue.take(ctx, 10); len(got) > 0 { // any other use judges errors
		fail("the paused group %s gets #%d", c.name, got[0].Message.Flag)
	}
}

func (w *world) slowGroup() {
	const rate = 20
	c := pick(w, w.model.crews...)
	if !w.liftLimits(c) {
		return
	}
	c.limited = true
	if !w.okOrUnknown("SetRate", c.name, w.store.ConsumerGroup(c.name).SetRate(w.ctx, rate)) {
		return
	}
	w.outlast()
	if !w.openQueue(c) {
		return
	}
	c.limited = false
	began, got := time.Now(), len(w.receive(c, 10))+len(w.receive(c, 10))
	c.limited = true
	if float64(got) > 1+rate*(time.Since(began).Seconds()+0.1) {
		fail("%s gets %d jobs in %v", c.name, got, time.Since(began))
	}
}

// liftLimits reports whether a group is sure to have neither a pause nor a rate.
func (w *world) liftLimits(c *crew) bool {
	g := w.store.ConsumerGroup(c.name)
	if c.limited {
		err := g.Resume(w.ctx)
		lifted := w.okOrUnknown("Resume", c.name, err) && w.ok("SetRate", g.SetRate(w.ctx, 0))
		c.limited = !lifted && !errors.Is(err, rocketstore.ErrNotFound)
	}
	return !c.limited
}

// checkStatus compares a group's status with the model's jobs.
func (w *world) checkStatus() {
	c, g, ok := w.drawCrew()
	if !ok {
		return
	}
	end := w.model.end
	got, err := g.Status(w.ctx, jobTopic)
	w.observe()
	if !w.ok("Status", err) || !w.unharmed() || w.model.end != end || w.model.skipped || w.inDeletion() {
		return
	}
	var least, most int64
	for _, j := range w.model.jobsOf(c) {
		if j.erratic() || c.Filter != "" || w.model.troubles > 0 { // a gap counts as unread
			most += math.MaxInt32
		} else if !j.finished() {
			most++
		}
		if !j.isPending() {
			continue
		}
		least++
		passes := func(q rocketstore.GroupQueue) bool {
			return q.QueueID == j.QueueID && q.FirstUnfinished > j.QueueOffset
		}
		if w.model.canReplay(j) && slices.ContainsFunc(got.Queues, passes) {
			fail("the status %+v passes the unfinished #%d", got, j.Flag)
		}
	}
	if sum := got.Unread + got.InFlight + got.Retrying; sum < least || sum > most && most > 0 {
		fail("the status of %s is %+v, want %d to %d unfinished messages", c.name, got, least, most)
	}
}

// release gives a job back for a time, which may be 0. Its attempt must then not count.
func (w *world) release(c *crew, h *receipt, d time.Duration) {
	w.settle()
	began := w.now()
	j, err := h.state, h.lease.(*workqueue.Job).Postpone(w.stopping, d)
	w.say("%s: Release #%d for %v: %v", c.name, j.Flag, d, err)
	if errors.Is(err, workqueue.ErrExpired) {
		return
	}
	w.catchUp()
	j.latest = max(j.latest, w.now()+d.Milliseconds())
	if w.ok("Release", err) {
		j.attempt, j.deadline, j.current, h.ended = j.attempt-1, began+d.Milliseconds(), inMemory, true
	} else {
		j.current, h.unsure = 0, true
	}
}
