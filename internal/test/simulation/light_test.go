package simulation

import (
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// usesLight reports whether the messages of a history also go to light queues.
func usesLight(seed uint64) bool { return seed%17 == 4 }

// lightQueues get every second, third and seventh message.
var lightQueues = []queue{{topic: "%LMQ%all"}, {topic: "%LMQ%$Orders$room 1"}, {topic: "%LMQ%rare"}}

func lightOperations() []operation {
	return []operation{{name: "trim a light queue", weight: 2, run: (*world).trimLight}}
}

// addLightQueues gives a message its light queues, and sometimes the stale offsets of a forwarded message.
func (w *world) addLightQueues(m *sent) {
	var chosen []string
	for i, every := range []int32{2, 3, 7} {
		if w.usesLight && m.Flag%every == 0 {
			chosen = append(chosen, lightQueues[i].topic)
		}
	}
	if chosen == nil {
		return
	}
	check(m.SetLightQueues(chosen...))
	if m.Flag%5 == 0 {
		m.set(message.PropertyMultiQueueOffset, "0,1")
	}
}

// leavesNoRoomForLight reports whether a message may be too large for its light queues.
func (w *world) leavesNoRoomForLight(m *sent) bool {
	return m.Properties.Mentions(names.LightQueuePrefix) && int64(len(m.Topic)+len(m.Properties)+len(m.Body)+1300) > w.shape.SegmentSize
}

// claimsOf returns a record as each of its light queues must have it. Only a message that has arrived has claims.
func claimsOf(r *record) (claims []*record) {
	list := func(name string) []string {
		return strings.FieldsFunc(string(message.Lookup(r.Properties, name)), func(c rune) bool { return c == ',' })
	}
	wanted, offsets := list(message.PropertyMultiDispatch), list(message.PropertyMultiQueueOffset)
	if len(wanted) > 0 && !names.IsLight(wanted[0]) || !r.SysFlag.Queued() || names.IsSystem(string(r.Topic)) || names.OfGroup(r.Topic) {
		wanted = nil
	}
	if len(wanted) != len(offsets) {
		fail("#%d at %d in %s has the offsets %q for the light queues %q", r.Flag, r.PhysicalOffset, r.Topic, offsets, wanted)
	}
	for i, name := range wanted {
		claim := *r
		claim.Topic, claim.QueueID, claim.QueueOffset = []byte(name), 0, must(strconv.ParseInt(offsets[i], 10, 64))
		claims = append(claims, &claim)
	}
	return claims
}

func isClaim(r *record) bool { return names.IsLight(string(r.Topic)) }

// withClaims returns some records, each followed by its claims.
func withClaims(records []*record) (all []*record) {
	for _, r := range records {
		all = append(append(all, r), claimsOf(r)...)
	}
	return all
}

// inLight returns the messages that a light queue must offer. Only its own removals count.
func (m *model) inLight(q queue) []*record {
	return slices.DeleteFunc(withClaims(m.stored()), func(r *record) bool { return queueOf(r) != q || !m.serves(r) || m.hides(r) })
}

// livesInLight reports whether a light queue still offers a record.
func (m *model) livesInLight(r *record) bool {
	return slices.ContainsFunc(claimsOf(r), func(c *record) bool { return !m.hides(c) })
}

// light reads the light queues.
func (r reading) light() {
	if !r.usesLight {
		return
	}
	for _, q := range lightQueues {
		records := r.store.Messages(q.topic, 0, rocketstore.FromOldest)
		if r.oneIn(3) {
			records = r.tail(q)
		}
		r.expect("a light queue", q, func(yield func(record, error) bool) {
			for rec, err := range records {
				rec.Topic, rec.QueueID = []byte(q.topic), 0
				if !yield(rec, err) {
					return
				}
			}
		}, r.model.inLight(q))
	}
}

func (w *world) trimLight() {
	q := pick(w, lightQueues...)
	w.sync()
	if !w.healthy() || len(w.model.inLight(q)) == 0 {
		return
	}
	w.trim(q, pick(w, w.model.inLight(q)...).QueueOffset+1)
}
