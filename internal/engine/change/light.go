package change

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/sys/sequencer"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// claimsPrefix begins the names of both properties of light queues.
const claimsPrefix = "INNER_MULTI_"

// waitingRoom is more than any service adds to the properties of a message before it arrives, in bytes.
const waitingRoom = 1024

// CheckLight refuses a message that could not enter all the light queues that it names, now or after a wait.
func (e *Encoder) CheckLight(m *message.Message, list string) error {
	room := derive.ClaimRoom(list)
	if room == 0 || !names.EntersLight(m.Topic) {
		return nil
	}
	for name := range strings.SplitSeq(list, ",") {
		if names.IsLight(name) && !names.ValidLight(name) {
			return &commitlog.LimitError{What: "property " + message.PropertyMultiDispatch, Text: message.CheckLightQueue(name).Error()}
		}
	}
	size := len(m.Properties) + room
	if limit := math.MaxInt16 - waitingRoom; size > limit {
		return &commitlog.LimitError{What: "properties with the offsets of light queues", Size: int64(size), Limit: int64(limit)}
	}
	if size, limit := int64(maxOverhead+len(m.Topic)+len(m.Body)+size), e.maxCopy()-waitingRoom; size > limit {
		return &commitlog.LimitError{What: "record with the offsets of light queues", Size: size, Limit: limit}
	}
	return e.Compacted.Check(m, room+waitingRoom)
}

// reserveClaims prepares the record at b[from:] for its light queues. A message that RocketMQ has accepted may leave no room for
// their offsets. It then enters only its own queue.
func (c *Change) reserveClaims(b []byte, from int, topic string) []byte {
	b, reserved := derive.ReserveClaims(b, from, min(c.encoder.MaxRun, cmp.Or(c.encoder.Compacted.limit(topic), math.MaxInt64)))
	c.hasClaims = c.hasClaims || reserved
	return b
}

// HasLight reports whether the change may add to a light queue. It then needs a [Numbering].
func (c *Change) HasLight() bool {
	for i := range c.Runs {
		if c.Runs[i].lightQueue() != nil {
			return true
		}
	}
	return c.hasClaims
}

// lightQueue returns the run's own queue if that is a light queue.
func (r *Run) lightQueue() *consumequeue.Queue {
	if q, ok := r.Sequence.(*consumequeue.Queue); ok && names.IsLight(q.Topic()) {
		return q
	}
	return nil
}

// Numbering gives the records of a change their offsets in light queues. Call Find, Assign and Write in that order. From Assign
// until the queues have advanced, no other change may add to them.
type Numbering struct {
	change  *Change
	units   []lightUnit // in log order
	offsets []int64     // of the claims among units
	claims  []int       // how many each record has
	runs    []lightRun
}

// lightUnit is a unit that a record of a run gets in a light queue.
type lightUnit struct {
	queue *consumequeue.Queue
	run   int
	claim bool // false if the record was sent to the queue
}

// Find looks up or creates the light queues of a change, and returns their keys.
func (n *Numbering) Find(c *Change) (keys sequencer.Keys, err error) {
	n.change, n.units, n.claims = c, n.units[:0], n.claims[:0]
	for i := range c.Runs {
		for rest := c.Records[c.Runs[i].From:c.Runs[i].To]; len(rest) > 0; {
			r, err := commitlog.Decode(rest)
			if err == nil {
				err = n.addUnits(&r, i)
			}
			if err != nil {
				return 0, err
			}
			rest = rest[r.Size:]
		}
	}
	for _, u := range n.units {
		keys |= sequencer.KeyOf(u.queue.Topic())
	}
	return keys, nil
}

func (n *Numbering) addUnits(r *commitlog.Record, run int) (err error) {
	if q := n.change.Runs[run].lightQueue(); q != nil {
		n.units = append(n.units, lightUnit{q, run, false})
	}
	e, before := n.change.encoder, len(n.units)
	if message.Lookup(r.Properties, message.PropertyMultiQueueOffset) != nil {
		for name := range bytes.SplitSeq(message.Lookup(r.Properties, message.PropertyMultiDispatch), []byte{','}) {
			q := e.Queues.LookupBytes(name, 0)
			if q == nil {
				if q, err = e.Queue(string(name), 0); err != nil {
					return err
				}
			}
			n.units = append(n.units, lightUnit{q, run, true})
		}
	}
	n.claims = append(n.claims, len(n.units)-before)
	return nil
}

// Assign chooses the offsets, without using them up. The caller holds the log's append lock.
func (n *Numbering) Assign() {
	n.offsets = n.offsets[:0]
	for _, u := range n.units {
		next := ends.Assigned(u.queue)
		u.queue.SetNext(next + 1)
		if u.claim {
			n.offsets = append(n.offsets, next)
		}
	}
	n.Advance(-1)
}

// Advance uses up the offsets with a step of 1, and takes them back with -1. The caller holds the log's append lock.
func (n *Numbering) Advance(step int64) {
	for _, u := range n.units {
		u.queue.Advance(step)
	}
}

// Write puts the offsets into the records, which makes them shorter.
func (n *Numbering) Write() error {
	c, offsets, claims := n.change, n.offsets, n.claims
	written := c.Records[:0]
	for i := range c.Runs {
		run, from := &c.Runs[i], len(written)
		for rest := c.Records[run.From:run.To]; len(rest) > 0; claims = claims[1:] {
			size := RecordSize(rest)
			written = derive.AppendNumbered(written, rest[:size], offsets[:claims[0]])
			rest, offsets = rest[size:], offsets[claims[0]:]
		}
		run.From, run.To = from, len(written)
	}
	c.Records = written
	if c.Head == nil {
		return nil
	}
	return c.Head.WriteHead()
}

// RecordSize returns the size of the first of some encoded records.
func RecordSize(records []byte) int { return int(binary.BigEndian.Uint32(records)) }

// AdvanceWithRuns makes a lone log use up the offsets of each run when it stores that run.
func (n *Numbering) AdvanceWithRuns() {
	c, units := n.change, n.units
	n.runs = slices.Grow(n.runs[:0], len(c.Runs))[:len(c.Runs)]
	for i := range c.Runs {
		own := 0
		for own < len(units) && units[own].run == i {
			own++
		}
		n.runs[i], units = lightRun{Sequence: c.Runs[i].Sequence, units: units[:own]}, units[own:]
		if c.Runs[i].Sequence != nil {
			c.Runs[i].Sequence = &n.runs[i]
		}
	}
}

// lightRun is the sequence of a run, together with the light queues that the run claims.
type lightRun struct {
	commitlog.Sequence
	units []lightUnit
}

// Advance implements [commitlog.Sequence]. The log stores or takes back a whole run at a time.
func (r *lightRun) Advance(records int64) {
	r.Sequence.Advance(records)
	for _, u := range r.units {
		if u.claim {
			u.queue.Advance(int64(cmp.Compare(records, 0)))
		}
	}
}
