package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// entry is a trim, the deletion of a topic, or a change of a value. The model shares only the codec with the store.
type entry = catalog.Entry

// entriesOf returns the entries in some records, without their physical offsets.
func entriesOf(records ...*record) (list []entry) {
	for _, r := range records {
		if catalog.Is(r) {
			list = append(list, must(catalog.Decode(r)).Entries...)
		}
	}
	for i := range list {
		list[i].At = 0
	}
	return list
}

// entriesBefore returns a copy of the entries before a physical offset.
func entriesBefore(list []entry, end int64) []entry {
	return slices.DeleteFunc(slices.Clone(list), func(e entry) bool { return e.At >= end })
}

// removes reports whether an entry removes a record. Open transactions outlive their topic.
func removes(e entry, r *record) bool {
	switch {
	case r.PhysicalOffset > e.At || !r.SysFlag.Queued():
		return false
	case e.Kind == catalog.Trim:
		return string(r.Topic) == e.Name && r.QueueID == e.QueueID && r.QueueOffset < e.Before
	case isTimer(r) || string(r.Topic) == names.ScheduleTopic:
		return string(message.Lookup(r.Properties, message.PropertyRealTopic)) == e.Name
	}
	return string(r.Topic) == e.Name
}

// hides reports whether a trim or a deletion has removed a record.
func (m *model) hides(r *record) bool {
	return slices.ContainsFunc(m.removals, func(e entry) bool { return removes(e, r) })
}

// readable returns the records that queues must offer. The store's own queues keep what waits for a deleted topic.
func (m *model) readable() []*record {
	return slices.DeleteFunc(m.findable(), func(r *record) bool { return !m.serves(r) })
}

// findable is readable with the records that stay only for a service. Their ids and keys still lead to them.
func (m *model) findable() []*record {
	return slices.DeleteFunc(slices.Clone(m.stored()), func(r *record) bool { return !m.has(r) || !waits(r) && m.hides(r) || m.drops.has(r) })
}

// deletedAt returns the physical offset of a topic's last deletion, or 0.
func (m *model) deletedAt(topic string) (at int64) {
	for _, e := range m.removals {
		if e.Kind == catalog.DeleteTopic && e.Name == topic {
			at = e.At
		}
	}
	return at
}

// catalogBatch returns the batch for the records of a removal, or nil.
func catalogBatch(records []*record) *batch {
	if slices.ContainsFunc(records, func(r *record) bool { return !catalog.Is(r) && !batchlog.IsTrailer(r) }) || !catalog.Is(records[0]) {
		return nil
	}
	b := &batch{}
	for _, e := range entriesOf(records...) {
		for _, q := range distinctQueues {
			for _, group := range []string{consumerGroup, batchGroup} {
				if e.Kind == catalog.DeleteTopic && e.Name == q.topic {
					b.offsets = append(b.offsets, batchlog.Offset{Topic: q.topic, Group: group, QueueID: q.id, Offset: rocketstore.FromOldest})
				}
			}
		}
	}
	return b
}

// acceptEntries checks that there is a reason for each entry in a new record of a batch.
func (m *model) acceptEntries(r *record, b *batch) {
	for _, e := range entriesOf(r) {
		plain := e
		if e.Kind == catalog.DeleteTopic {
			plain.Value = ""
		}
		asked := slices.Contains(m.asked, plain) || e.Kind == catalog.DeleteTopic && strings.HasPrefix(e.Name, names.RetryPrefix) &&
			slices.Contains(m.asked, entry{Kind: e.Kind, Name: retriedTopic(e.Name)})
		e.At = r.PhysicalOffset
		if e.Kind == catalog.SetValue || e.Kind == catalog.DeleteValue {
			if b.values == nil {
				fail("nobody has asked for %q at %d", e, e.At)
			}
			m.values = append(m.values, e)
			continue
		}
		if !asked {
			m.checkAged(e, r.StoreTimestamp)
		}
		m.removals = append(m.removals, e)
		for _, c := range m.crews {
			for _, j := range m.jobsOf(c) {
				ends := removes(e, j.record) && m.isRemoved(c, j, endOf(r))
				if j.removed == 0 && (ends || j.source != nil && removes(e, j.source)) {
					j.removed = fact(endOf(r))
				}
			}
		}
	}
}

// logAge is Retention.MaxAge.
const logAge = 5 * time.Second

// topicAge is Retention.TopicAge.
func topicAge(topic string) time.Duration {
	return map[string]time.Duration{jobTopic: 4 * time.Second, rareTopic: 200 * time.Millisecond}[topic]
}

// checkAged checks a removal that no call has asked for.
func (m *model) checkAged(e entry, now int64) {
	age := topicAge(e.Name)
	if !m.ages {
		age = 0
	}
	if age == 0 && m.agesLog { // a store that cannot leave its last segment trims it
		age = logAge
	}
	if age == 0 && !m.ruled || e.Kind != catalog.Trim {
		fail("nobody has asked for the entry at %d: %v", e.At, e)
	}
	taken := slices.DeleteFunc(m.readable(), func(r *record) bool { return !removes(e, r) })
	for _, r := range taken {
		if slices.ContainsFunc(m.licencesFor(r, m.holdings), func(l licence) bool { return l.anyAge }) {
			continue // a limit of size has deleted it since the last look at the log
		}
		if m.ruled && m.topicRulesTake(r) {
			continue
		}
		if age == 0 || !m.mayBeOld(r, age, now) {
			fail("retention trims #%d after %d ms", r.Flag, now-r.StoreTimestamp)
		}
	}
	taken = slices.DeleteFunc(taken, func(r *record) bool { return m.segmentAt(r.PhysicalOffset).forced }) // force has come first
	for _, r := range taken {
		m.checkProtected(r)
		for _, c := range m.crews {
			if j := c.jobs[r]; j != nil && !c.MayExpire && j.taken != 0 && j.isPending() && !m.hasRetryCopy(c, j) &&
				(!j.repeats || m.hasPoint(r, e.At)) { // damage may have taken all that shows the job
				fail("TopicAge trims the open job #%d of %s", r.Flag, c.name)
			}
		}
	}
}

// isRemoved reports whether an entry before a physical offset has ended a job. A retry copy outlives a trim.
func (m *model) isRemoved(c *crew, j *job, before int64) bool {
	return slices.ContainsFunc(m.removals, func(e entry) bool {
		return e.At < before && removes(e, j.record) && (e.Kind == catalog.DeleteTopic || !j.touched() || !m.hasRetryCopy(c, j))
	})
}

// hasRetryCopy reports whether a job has a copy in a retry queue.
func (m *model) hasRetryCopy(c *crew, j *job) bool {
	return slices.ContainsFunc(m.copiesOf(c, j), func(r *record) bool { return r.PhysicalOffset >= j.replayed })
}

// unknownValue is the kind of a change that damage has taken. A file may still have its result.
const unknownValue catalog.Kind = 0xff

// lastValues returns the last change of each key.
func (m *model) lastValues() map[string]entry {
	last := map[string]entry{}
	for _, e := range m.values {
		last[e.Name] = e
	}
	return last
}

// loseEntries forgets the entries of a damaged record. Its messages are readable again, but the services may have passed them.
func (m *model) loseEntries(lost *record) {
	m.removals = slices.DeleteFunc(slices.Clone(m.removals), func(e entry) bool {
		if e.At != lost.PhysicalOffset {
			return false
		}
		for _, r := range m.log {
			if s := m.sent[r.Flag]; s != nil && waits(r) && removes(e, r) && (!isTimer(r) || !m.has(r)) {
				s.excused = true // a timer waits again, unless its record has expired
			}
		}
		for _, c := range m.crews {
			for _, j := range m.jobsOf(c) {
				if removes(e, j.record) { // the user has asked for that, and the group may have passed it
					j.dropped, j.repeats = true, true
				}
			}
		}
		return true
	})
	for i, e := range m.values {
		if e.At == lost.PhysicalOffset {
			m.values[i].Kind = unknownValue
		}
	}
}
