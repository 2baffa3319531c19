package simulation

import (
	"slices"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
)

// droppedQueue is the queue that DropQueue removes. Only a replica calls that, so no service of the store writes to this queue.
var droppedQueue = queue{"Retired", 0}

// drops is the model of DropQueue and of Recovery.Undelete.
type drops struct {
	at       []int64 // the physical offsets at which the queue has started again, in order
	given    int64   // the highest queue offset that a dropped message has ended at
	underWay bool    // DropQueue has failed, and will be called again
	recent   bool    // the marker may still count the dropped units
	undelete bool    // the next opening brings the messages back
}

// has reports whether a record has lost its place in the queue.
func (d *drops) has(r *record) bool {
	return queueOf(r) == droppedQueue && len(d.at) > 0 && r.PhysicalOffset < d.at[len(d.at)-1]
}

// before returns a copy of the model for a log that ends at a physical offset. No cut takes a drop back.
func (d *drops) before(end int64) drops {
	rest := *d
	rest.at = nil
	for _, at := range d.at {
		rest.at = append(rest.at, min(at, end))
	}
	return rest
}

func (w *world) fillDroppedQueue() {
	for range 1 + w.rng.IntN(6) {
		w.put(w.drawMessageTo(plain, droppedQueue))
	}
}

// dropQueue removes a queue as a replica does. After a failure it calls DropQueue again.
func (w *world) dropQueue() {
	if !w.oneIn(4) {
		w.fillDroppedQueue()
	}
	w.sync()
	m, q := w.model, droppedQueue
	records := m.queued()[q]
	if w.group != nil || !w.healthy() || len(records) == 0 {
		return
	}
	last := records[len(records)-1]
	w.ok("DropQueue", (*assembly.Store)(w.store).DropQueue(w.ctx, q.topic, q.id, last.PhysicalOffset)) // it must spare a queue with a later record
	w.settle()
	reading{w, w.store, m}.queue(q, m.queued()[q])
	w.store.SetConsumerOffset(q.topic, consumerGroup, q.id, last.QueueOffset+1)
	if w.oneIn(2) {
		w.arm(pick(w, alive, alive, killed, powerCut))
	}
	end := m.end
	w.say("%v is dropped before %d", q, end)
	m.drops.at, m.drops.underWay = append(m.drops.at, end), true
	for tries := 1; !w.ok("DropQueue", (*assembly.Store)(w.store).DropQueue(w.ctx, q.topic, q.id, end)); tries++ {
		if tries == 20 {
			fail("DropQueue keeps failing")
		} else if tries == 10 && w.disk.space().size > 0 { // it needs a checkpoint, and so room for the copies of compacted topics
			w.disk.locked(func() { w.disk.room.size += m.end - m.start })
			w.leave(1<<40, false)
		}
		w.settle()
		if !w.healthy() || w.oneIn(2) {
			w.stop(pick(w, alive, killed, powerCut))
			w.whole = false // a member drops queues only while it joins
			w.open()
		}
	}
	m.drops.underWay, m.drops.recent, m.drops.given = false, true, max(m.drops.given, m.ends.restart(q))
	if at, _ := w.store.ConsumerOffset(q.topic, consumerGroup, q.id); at != 0 {
		fail("the group's offset in the dropped %v is %d", q, at)
	}
	w.settle()
	reading{w, w.store, m}.queue(q, nil)
	pick(w, func() {}, w.fillDroppedQueue, w.undelete, func() { w.stop(pick(w, killed, powerCut)); w.open() })()
}

// undelete takes the last drop back. That must be refused if later messages have taken their queue offsets.
func (w *world) undelete() {
	w.sync()
	if !w.healthy() || w.group != nil {
		return
	}
	defer w.open()
	w.stop(pick(w, alive, killed, powerCut))
	w.whole = false
	m := w.model
	gone := slices.DeleteFunc(slices.Clone(m.live()), func(r *record) bool { return !m.drops.has(r) })
	if len(gone) == 0 {
		return
	}
	if len(m.storedIn(droppedQueue)) > 0 {
		if !w.refusesUndelete() {
			fail("Undelete is not refused, although the queue has had messages since")
		}
		return
	}
	w.say("%v is undeleted", droppedQueue)
	if w.oneIn(2) {
		w.arm(pick(w, alive, killed, powerCut))
	}
	first := len(gone) - 1 // the log shows an earlier drop only where the queue offsets go back; a crash may have left a gap instead
	for first > 0 && gone[first-1].QueueOffset < gone[first].QueueOffset {
		first--
	}
	m.drops.at = slices.DeleteFunc(m.drops.at, func(at int64) bool { return at > gone[first].PhysicalOffset })
	m.drops.undelete = true
	m.ends.numbered = append(m.ends.numbered, slices.DeleteFunc(gone, m.drops.has)...)
	m.ends.give(droppedQueue, m.drops.given)
}

// refusesUndelete reports whether the stopped store would refuse an opening with Recovery.Undelete.
func (w *world) refusesUndelete() bool {
	o := w.shape
	o.FS, o.Recovery.Undelete = &disk{power: w.disk.power, boot: w.disk.boot}, []string{droppedQueue.topic}
	d, _, err := rocketstore.Plan(w.ctx, "", &o)
	check(err)
	return d.Refused != nil && d.Refused.Kind == kinds.DeletedTopic
}

// feed appends a piece of the log to a replica, and drops the queue where the master has done so.
func (w *world) feed(s *rocketstore.Store, at int64, piece []byte) {
	for _, drop := range w.model.drops.at {
		if n := drop - at; n > 0 && n <= int64(len(piece)) {
			check((*assembly.Store)(s).AppendRaw(w.ctx, at, piece[:n]))
			check((*assembly.Store)(s).DropQueue(w.ctx, droppedQueue.topic, droppedQueue.id, drop))
			at, piece = drop, piece[n:]
		}
	}
	if len(piece) > 0 {
		check((*assembly.Store)(s).AppendRaw(w.ctx, at, piece))
	}
}
