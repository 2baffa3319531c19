package simulation

import (
	"bytes"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/message"
)

// compaction is the model of keyedTopic. It does not say when a round runs, only what a round may drop.
type compaction struct {
	on      bool // the topic is compacted
	unsure  bool // a change of that is under way or has failed, so the store and its table may disagree
	rounds  bool // a round may have run
	gaveUp  bool // a cut has lost earlier values, as its plan said
	updates []update
}

// update is a message of keyedTopic. An empty body deletes its key.
type update struct {
	*record
	orphan   bool // a repair has taken it from the commit log, but not its copy
	optional bool // it may be gone although nothing has replaced it
	expired  bool // retention has taken it from an ordinary topic
	replaced bool // Compact had to drop it
}

func keyOf(r *record) string { return string(message.Lookup(r.Properties, message.PropertyKeys)) }

// sameMessage is sameRecord that accepts a copy in a compaction log, which has a position of its own.
func sameMessage(a, b *record) bool {
	if string(a.Topic) != keyedTopic {
		return sameRecord(a, b)
	}
	moved := *a
	moved.PhysicalOffset = b.PhysicalOffset
	return a.QueueOffset == b.QueueOffset && bytes.Equal(moved.AppendTo(nil), b.AppendTo(nil))
}

func (m *model) compacts(q queue) bool { return m.keyed.on && q.topic == keyedTopic }

// forGood outlasts every history, with all its jumps of the clock.
const forGood = 200 * 365 * day

// keepsDeletions reports whether the last deletion of each key must stay.
func (m *model) keepsDeletions() bool { return m.shape.Compaction.KeepDeletions == forGood }

func (c *compaction) add(r *record) {
	if string(r.Topic) == keyedTopic && r.SysFlag.Queued() {
		c.updates = append(c.updates, update{record: r})
	}
}

// without returns a copy of the model that lacks some updates.
func (c *compaction) without(gone func(update) bool) compaction {
	rest := *c
	rest.updates = slices.DeleteFunc(slices.Clone(c.updates), gone)
	return rest
}

// before returns a copy of the model for a log that ends at a physical offset.
func (c *compaction) before(end int64) compaction {
	return c.without(func(u update) bool { return u.PhysicalOffset >= end })
}

// expire records that retention has taken some records from consumers.
func (c *compaction) expire(isTaken func(*record) bool) {
	expired := func(u update) bool { return !u.orphan && isTaken(u.record) }
	for i, u := range c.updates {
		c.updates[i].optional = u.optional || c.unsure && expired(u)
		c.updates[i].expired = u.expired || !c.on && !c.unsure && expired(u)
	}
}

// startAt records where an opening has found the log's start. A segment whose removal has failed is back.
func (c *compaction) startAt(start int64) {
	for i, u := range c.updates {
		if u.expired && u.PhysicalOffset >= start {
			c.updates[i].expired, c.updates[i].optional = false, u.optional || c.on
		}
	}
}

// cut forgets the updates from a physical offset on. Orphans may stay, because no file says where they were.
func (c *compaction) cut(end int64) {
	for i, u := range c.updates {
		if u.orphan && u.PhysicalOffset >= end {
			c.updates[i] = orphanOf(u.record, end, true)
		}
	}
	*c = c.before(end)
}

// orphanOf returns an orphan that lies before all removals from a physical offset on.
func orphanOf(r *record, before int64, optional bool) update {
	moved := r.Clone()
	moved.PhysicalOffset = before - 1
	return update{record: &moved, orphan: true, optional: optional}
}

// follow checks whether a store may take the topic for compacted, or for an ordinary one.
func (c *compaction) follow(on bool) {
	if on != c.on && !c.unsure {
		fail("the topic is compacted: %t, want %t", on, c.on)
	}
	c.on = on
}

// undoRemovals records that the removals between two physical offsets go. Their copies may be gone already. Only a cut
// promises to make those again, as far as the commit log has them. It returns the queues concerned.
func (m *model) undoRemovals(from, to int64, cuts bool) (queues []int32) {
	for i, u := range m.keyed.updates {
		undone := slices.ContainsFunc(m.removals, func(e entry) bool { return e.At >= from && e.At < to && removes(e, u.record) })
		m.keyed.updates[i].optional = u.optional || undone && (!cuts || u.orphan || u.PhysicalOffset < m.start)
		m.keyed.updates[i].replaced = false
		if undone {
			queues = append(queues, u.QueueID)
		}
	}
	return queues
}

// undoUpdates prepares a cut at a physical offset.
func (m *model) undoUpdates(at int64) {
	queues := m.undoRemovals(at, math.MaxInt64, true)
	for _, u := range m.keyed.updates {
		if u.PhysicalOffset >= at && m.keyed.rounds {
			queues = append(queues, u.QueueID)
		}
	}
	m.keyed.copyAgain(queues...)
}

// giveUpBefore records that the operator has accepted to lose the values that the updates from a physical offset on have replaced.
func (c *compaction) giveUpBefore(at int64) {
	c.gaveUp = true
	for i, u := range c.updates {
		c.updates[i].optional = u.optional || c.rounds && slices.ContainsFunc(c.updates[i+1:], func(later update) bool {
			return later.PhysicalOffset >= at && later.QueueID == u.QueueID && keyOf(later.record) == keyOf(u.record)
		})
	}
}

// copyAgain records that the store may copy some queues from the commit log again. Orphans then go to lost+found.
func (c *compaction) copyAgain(queues ...int32) {
	for i, u := range c.updates {
		if slices.Contains(queues, u.QueueID) {
			c.updates[i].replaced, c.updates[i].optional = false, u.optional || u.orphan
		}
	}
}

// loseOriginals records that a repair takes the records between two physical offsets. Their copies stay.
func (m *model) loseOriginals(from, to int64) {
	c := &m.keyed
	defer c.copyAgain(m.undoRemovals(from, to, false)...)
	lost := func(u update) bool { return u.PhysicalOffset >= from && u.PhysicalOffset < to }
	if !c.on && !c.unsure {
		*c = c.without(lost)
	}
	for i, u := range c.updates {
		if lost(u) {
			// After the clock has gone back, the copies may pass for those of an earlier queue of that name.
			c.updates[i] = orphanOf(u.record, from, u.optional || c.unsure || c.rounds && !inTimeOrder(m.log))
		}
	}
	// A queue does not show whether a gap right after a deletion lies before or after it. The deletion wins.
	for _, e := range m.removals {
		shown := map[int32]bool{}
		for i, u := range c.updates {
			if e.Kind == catalog.DeleteTopic && e.Name == keyedTopic && u.PhysicalOffset > e.At {
				shown[u.QueueID] = shown[u.QueueID] || !u.orphan
				c.updates[i].optional = u.optional || !shown[u.QueueID]
			}
		}
	}
}

// updatesOf returns what a compacted queue would hold without rounds.
func (m *model) updatesOf(q queue) []update {
	return m.keyed.without(func(u update) bool {
		return u.expired || u.QueueID != q.id || keyOf(u.record) == "" || m.hides(u.record)
	}).updates
}

// compacted records that a round has covered the messages before a physical offset.
func (c *compaction) compacted(end int64) {
	c.rounds = true
	for i, u := range c.updates {
		erased := keyOf(u.record) == stars(keyOf(u.record)) // a round may have covered two such keys while they differed
		c.updates[i].replaced = len(u.Body) > 0 && !erased && slices.ContainsFunc(c.updates[i+1:], func(later update) bool {
			return later.PhysicalOffset < end && !later.optional && !later.expired && later.QueueID == u.QueueID && keyOf(later.record) == keyOf(u.record)
		})
	}
}

// valuesOf returns the state that a reader builds from some records.
func valuesOf(records []*record) map[string]*record {
	values := map[string]*record{}
	for _, r := range records {
		values[keyOf(r)] = r
		if len(r.Body) == 0 {
			delete(values, keyOf(r))
		}
	}
	return values
}

// checkServed judges all records of a compacted queue, and returns the model's own for them.
func (m *model) checkServed(q queue, got []*record) (served []*record) {
	all := m.updatesOf(q)
	rest := all
	for _, r := range got {
		i := slices.IndexFunc(rest, func(u update) bool { return sameMessage(u.record, r) })
		if i < 0 {
			fail("the compacted %v yields the wrong record #%d at offset %d", q, r.Flag, r.QueueOffset)
		} else if rest[i].replaced {
			fail("the compacted %v has the older value #%d after Compact", q, r.Flag)
		}
		served, rest = append(served, rest[i].record), rest[i+1:]
	}
	values, decided := valuesOf(served), map[string]bool{}
	for _, u := range slices.Backward(all) {
		switch key := keyOf(u.record); {
		case slices.Contains(served, u.record), m.keyed.rounds && len(u.Body) == 0 && values[key] == nil && !m.keepsDeletions():
			decided[key] = true
		case u.optional, m.keyed.rounds && decided[key]:
		default:
			fail("the compacted %v lacks #%d at offset %d, with %d bytes for %q; it has %v", q, u.Flag, u.QueueOffset, len(u.Body), key, numbers(served))
		}
	}
	return served
}
