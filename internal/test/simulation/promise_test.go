package simulation

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// This file says when MaxDisk, or MaxBytes under back pressure, may refuse a write. A full disk has its rules in room_test.go.
//
//   - Never, unless the write would come near the limit: isNearLimit.
//   - Not for a moment while the promise of MaxDisk applies: checkPromise.
//   - Not for good, once the faults are over and all work is done, unless pending records fill the log's room: fillsLimit.

// promise follows the promise of MaxDisk: no put is refused while nothing holds a segment, and what must stay takes at most a third
// of the limit. The model knows that only between two steps, so it judges a refusal after its step.
type promise struct {
	steps   int   // after which its conditions have held, in a row
	seenTo  int64 // the end of the log after the last step
	refusal error // by a limit, in this step
}

// checkPromise follows each step. A verdict of retention may be a moment old, so the conditions must have held for the step before too.
func (w *world) checkPromise() {
	p := &w.promise
	p.steps++
	if !w.owesRoom() {
		p.steps = 0
	}
	if p.refusal != nil && p.steps > 2 {
		fail("MaxDisk refuses puts, although only %d bytes are pending: %v; %v", w.liveBytes(), p.refusal, w.usage())
	}
	p.seenTo, p.refusal = w.model.end, nil
}

// owesRoom reports whether the conditions of the promise hold, and nothing new since the last step may have broken them meanwhile.
func (w *world) owesRoom() bool {
	m := w.model
	if !w.optionsPromiseRoom() || !w.unharmed() || w.disk.space().inLife > plenty || m.skipped {
		return false
	}
	pins := func(r *record) bool { return w.forbidsKept || r.SysFlag.Transaction() == message.FlagPrepared }
	unread := w.unreadBytes()
	held := w.forbidsKept && w.liveBytes()+unread > 0 || slices.ContainsFunc(m.openTransactions(), pins)
	passing := int64(0) // bytes that may have been pending during the step
	for _, r := range m.log {
		if waits(r) && r.PhysicalOffset >= w.promise.seenTo {
			passing, held = passing+int64(r.Size), held || pins(r)
		}
	}
	return !held && w.fitsPromise(passing+unread)
}

// fitsPromise reports whether what must stay, and some more bytes, take at most a third of MaxDisk.
func (w *world) fitsPromise(more int64) bool {
	usage := w.usage()
	files := usage[layout.Queues] + usage[layout.Compaction] + usage[layout.Config] + usage[layout.LostAndFound]
	return 3*(w.liveBytes()+files+more) <= w.opts.Retention.MaxDisk
}

// write holds the messages of the last call, or of the calls that ran at once.
type write struct {
	messages  []*sent
	answered  bool // the next message begins another write
	followsUp bool // it has the context of a handler
}

func (c *write) add(m *sent) {
	if c.answered {
		*c = write{}
	}
	c.messages = append(c.messages, m)
}

// cost returns the bytes of the messages, and the number of queues that they may begin.
func (c *write) cost() (bytes, queues int64) {
	begun := map[queue]bool{}
	for _, m := range c.messages {
		q := queue{m.Topic, m.QueueID}
		if m.kind != plain { // it waits in a queue of the store
			q = queue{strconv.Itoa(int(m.kind)), int32(m.level)}
		}
		begun[q] = true
		bytes += int64(len(m.Body) + len(m.Properties))
		queues += int64(strings.Count(string(m.Properties), names.LightQueuePrefix))
	}
	return bytes, queues + int64(len(begun))
}

// newQueueBytes returns the room that MaxDisk keeps for the file and the two folders of a new queue.
func (w *world) newQueueBytes() int64 { return w.shape.QueueSegmentSize + 3*mappedfile.PageSize }

// namesMaxBytes reports whether the text of a refusal blames MaxBytes.
func namesMaxBytes(refusal string) bool { return strings.Contains(refusal, "Retention.MaxBytes") }

// saysOwed reports whether the text of a refusal blames what the store must still deliver.
func saysOwed(refusal string) bool { return strings.Contains(refusal, "still owes") }

// isNearLimit reports whether the last write would have brought the store close to the limit that has refused it.
func (w *world) isNearLimit(what string, refusal error) bool {
	const page = mappedfile.PageSize
	rules, segment := &w.opts.Retention, (w.shape.SegmentSize+page-1)/page*page
	if namesMaxBytes(refusal.Error()) { // it is drawn as three segments at most, which is always close
		return w.refusesAtMaxBytes()
	}
	bytes, queues := w.write.cost()
	if errors.Is(refusal, change.ErrNeverFits) && w.refusesAtMaxBytes() {
		return bytes > segment
	}
	bytes += max(0, w.owedBytes()-rules.MaxDisk/100*38)
	if what == "Batch.Commit" || what == "AckIn" {
		queues += 3 // for its head, its trailer and its values
	}
	spare := 4*segment + rules.MaxDisk/32 // for the next segment and the file of a step
	limit := rules.MaxDisk
	if what == "AckIn" || what == "put" && w.write.followsUp {
		limit = limit / 100 * 115
	}
	return limit > 0 && w.disk.space().peak+bytes+max(1, queues)*w.newQueueBytes()+spare > limit
}

// fillsLimit reports whether pending records leave no room under the limit that a refusal names, and the refusal says so.
// An earlier fault is no excuse.
func (w *world) fillsLimit(refusal string) bool {
	rules, segment, live := &w.opts.Retention, w.shape.SegmentSize, w.liveBytes()
	if !strings.Contains(refusal, change.ErrLimit.Error()) || !saysOwed(refusal) || live == 0 {
		return false
	}
	if namesMaxBytes(refusal) {
		room := max(rules.MaxBytes, 2*segment) - segment/2 // puts stop that much earlier
		return 3*live > 2*room
	}
	others := w.taken() - w.usage()[layout.CommitLog]
	room := rules.MaxDisk - others - w.newQueueBytes() - 2*segment
	return !w.fitsPromise(0) && 3*live > room
}

// optionsPromiseRoom reports whether the open store has options under which the promise holds. One step may open it with several.
func (w *world) optionsPromiseRoom() bool {
	rules := &w.opts.Retention
	if rules.MaxDisk == 0 || w.store == nil || w.opts.HoldDelayed {
		return false
	}
	hasBackPressure := w.refusesAtMaxBytes() || rules.RefuseWhenFull && w.hasGroups()
	return !hasBackPressure
}

// refusesAtMaxBytes reports whether MaxBytes may refuse puts.
func (w *world) refusesAtMaxBytes() bool {
	rules := &w.opts.Retention
	return rules.MaxBytes > 0 && (rules.RefuseWhenFull || slices.ContainsFunc(w.model.crews, (*crew).mayHold))
}

// hasLimit reports whether a limit on size may refuse puts.
func (w *world) hasLimit() bool { return w.opts.Retention.MaxDisk > 0 || w.refusesAtMaxBytes() }

// jobCost is the bytes that the put of a job pays in advance, for each protected group.
const jobCost = 1100

// owedBytes returns what the jobs after the groups' offsets and those of the last write may have paid.
func (w *world) owedBytes() (n int64) {
	for _, c := range w.model.crews {
		if !c.mayHold() {
			continue
		}
		n += jobCost * int64(len(w.write.messages))
		for _, q := range distinctQueues {
			if q.topic == jobTopic {
				info, _ := w.store.Queue(q.topic, q.id)
				at, _ := w.store.ConsumerOffset(q.topic, c.name, q.id)
				n += jobCost * (info.Max - max(info.Min, at))
			}
		}
	}
	return n
}

// unreadBytes returns the size of the messages that the offsets of protected groups have yet to pass, with what they have paid.
func (w *world) unreadBytes() int64 {
	n := w.owedBytes()
	for _, r := range w.model.readable() {
		isUnread := func(c *crew) bool {
			at, _ := w.store.ConsumerOffset(jobTopic, c.name, r.QueueID)
			return c.mayHold() && at <= r.QueueOffset
		}
		if string(r.Topic) == jobTopic && slices.ContainsFunc(w.model.crews, isUnread) {
			n += int64(r.Size) + kept.Overhead
		}
	}
	return n
}

// hasGroups reports whether a consumer group has an offset.
func (w *world) hasGroups() bool {
	return slices.ContainsFunc((*assembly.Store)(w.store).ConsumerOffsets(), func(o progress.Offset) bool {
		return !names.StoreGroup(o.Group) && !strings.HasPrefix(o.Topic, names.RevivePrefix)
	})
}

// liveBytes returns the size of the pending records. One in the log counts with its share of a segment, since it cannot span two.
func (w *world) liveBytes() (n int64) {
	const besideJob = 600 // its check point, and the heads of their batches
	m, segment := w.model, w.shape.SegmentSize
	add := func(size int64) { n += segment / max(1, segment/size) }
	for _, r := range w.pendingRecords() {
		add(int64(r.Size) + kept.Overhead)
	}
	for _, c := range m.crews {
		if c.jobs == nil {
			continue
		}
		for _, r := range m.lettersOf(c) {
			if !c.pops || w.opts.Retention.RefuseWhenFull {
				add(int64(r.Size) + kept.Overhead)
			}
		}
		for _, j := range m.jobsOf(c) {
			mayBeOpen := !j.finished() || j.erratic()
			if mayBeOpen && (j.touched() || c.hasOrder()) {
				add(int64(j.Size) + besideJob)
			}
		}
	}
	return n
}
