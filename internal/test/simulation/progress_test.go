package simulation

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/text/mapfail"
)

var retentionPauses = []time.Duration{time.Second, 10 * time.Second}

func roomOperations() []operation {
	return []operation{
		{"another program uses the disk", 8, (*world).shareDisk},
		{"put until there is no room", 6, func(w *world) { w.fillUp(plain) }},
		{"leave work pending until there is no room", 2, func(w *world) { w.fillUp(pick(w, delayed, timed, prepared)) }},
		{"make room on a full disk", 4, (*world).makeRoom},
		{"consumers catch up", 3, (*world).checkProgress},
	}
}

// shareDisk lets another program take all that is free or nearly all, or give its space back.
func (w *world) shareDisk() {
	leaves, greedy := pick[int64](w, 0, 0, 4096, 3*w.shape.SegmentSize, 64<<10, 1<<40, 1<<40), w.oneIn(4)
	w.leave(leaves, greedy && leaves == 0)
}

// leave makes the other program take all of a limited disk but some bytes.
func (w *world) leave(free int64, greedy bool) {
	w.disk.locked(func() {
		r := w.disk.room
		r.other, r.greedy = max(0, r.size-r.files.Used()-free), greedy && r.size > 0
	})
	w.say("the other program holds %d, greedy %t", w.disk.space().other, greedy)
}

// largeBody returns a third of a segment, if the store allows that.
func (w *world) largeBody() int64 {
	return min(w.shape.SegmentSize/3, int64(cmp.Or(w.opts.MaxMessageSize, math.MaxInt32))/2)
}

// putLarge puts a message with such a body.
func (w *world) putLarge(k kind) error { return w.putAsLarge(w.drawMessage(k)) }

func (w *world) putAsLarge(m *sent) error {
	m.Body, m.forged, m.tight, m.waited = make([]byte, w.largeBody()), false, true, w.waits(m)
	res, err := w.store.Put(w.ctx, m.Message)
	w.answered(m, res, err)
	if errors.Is(err, rocketstore.ErrMessageIllegal) {
		return nil
	}
	return err
}

// fillUp puts until a put is refused for lack of room. If retention cannot change that, Err must say so.
func (w *world) fillUp(k kind) {
	var err error
	for n := 0; n < 60 && err == nil; n++ {
		err = w.putLarge(k)
	}
	w.settle()
	if limit := w.opts.Retention.MaxDisk; err == nil && limit > 0 && w.unharmed() && w.group == nil && w.opts.MaxMessageSize == 0 && w.taken() > limit*5/4 {
		fail("puts go on, although the store takes %d bytes and MaxDisk is %d: %v", w.taken(), limit, w.usage())
	}
	if !errors.Is(err, rocketstore.ErrDiskFull) || w.group != nil {
		return
	}
	for range 2 { // Err may miss that the room is gone again, until a put finds that
		w.sleep(pick(w, 0, 0, 5*time.Second))
		start, health := w.model.start, w.store.Err()
		if err = w.putLarge(plain); health != nil || !errors.Is(err, rocketstore.ErrDiskFull) {
			return
		}
		w.sleep(3 * time.Second)
		if w.model.start != start || !w.healthy() {
			return
		}
	}
	fail("Err is nil, although puts are still refused: %v", err)
}

// makeRoom checks that a whole reserve is enough for a removal or an acknowledgement, when nothing else is free.
func (w *world) makeRoom() {
	if w.disk.space().size == 0 || w.group != nil {
		return
	}
	c, q := pick(w, w.model.crews...), w.drawQueue()
	var held []*receipt
	if w.oneIn(2) && w.openQueue(c) {
		held = w.receive(c, 1)
	}
	w.leave(0, false)
	for n := 0; n < 4 && w.putLarge(plain) == nil; n++ {
	}
	w.settle()
	w.disk.locked(func() { r := w.disk.room; r.strict = r.reserveLeft() == r.reserve && !w.refusing })
	defer w.disk.locked(func() { w.disk.room.strict = false })
	switch {
	case len(held) > 0:
		w.useReceipt(c, held[0], pick(w, "Ack", "Reject"), 0)
	case w.oneIn(2):
		w.trim(q, w.model.nextOffset(q))
	case q.topic != keyedTopic:
		w.deleteMessages(q.topic)
	}
}

// endFaults gives the disk to a lone store that delivers. It keeps a store that runs, because memory can be stuck too.
func (w *world) endFaults() {
	w.disk.locked(func() { w.disk.fault = nil })
	w.used.Store(0)
	w.correctClock()
	w.leave(1<<40, false)
	w.catchUp()
	w.remove(layout.LostAndFound) // an operator has looked at it
	for w.settle(); w.store == nil || w.group != nil || w.opts.HoldDelayed || !w.healthy(); w.settle() {
		w.stop(pick(w, alive, killed))
		w.whole = false
		w.open()
	}
}

// checkProgress ends the faults, and lets producers and consumers finish their work. Then puts must work again, all that is due
// must arrive, and the directory must be within MaxDisk.
func (w *world) checkProgress() {
	if !w.disk.room.small() {
		return
	}
	w.endFaults()
	if w.oneIn(2) && w.whyStuck() == "" {
		return
	}
	w.awaitProgress(w.oneIn(4))
}

// awaitProgress finishes work until the store has recovered.
func (w *world) awaitProgress(useRule bool) {
	end := w.model.end
	for idle := 0; len(w.model.log) < 2*mostRecords; idle++ {
		w.endFaults()
		start, length := w.model.start, w.model.end-w.model.start
		w.finishWork(useRule)
		w.sleep(3 * time.Second)
		shrinks := w.model.end-w.model.start < length
		why := w.whyStuck()
		if why == "" {
			return
		}
		w.say("no progress yet: %s", why)
		if w.model.start > start && start < end {
			idle = 0
		}
		if idle == 5 && shrinks { // at the pace of FilesPerRound
			idle--
		}
		switch idle {
		case 1:
			w.sleep(12 * time.Second) // a round of retention
		case 2: // the longest delay level, and the ids of batches
			w.moveClock((2 * time.Hour).Milliseconds())
		case 3:
			w.outwaitJobs()
		case 5:
			w.followAdvice(why, max(w.peakPending, w.model.pendingBytes()))
			idle, w.peakPending = 0, 0
		}
	}
}

// outwaitJobs passes the longest time for which a job is invisible, even if the clock has gone back since.
func (w *world) outwaitJobs() {
	longest := (400 * day).Milliseconds()
	w.model.eachJob(func(j *job) { longest = max(longest, j.latest-w.now()) })
	w.moveClock(longest + day.Milliseconds())
}

// finishWork ends the open transactions, acknowledges the jobs that come, and removes all messages by trims or by a rule.
func (w *world) finishWork(useRule bool) {
	useRule = useRule && !w.opts.Retention.RefuseWhenFull // no rule takes what a group has not read
	w.sync()
	for _, r := range w.model.openTransactions() {
		w.end(r)
	}
	for _, c := range w.model.crews {
		for more := c.jobs != nil && w.openQueue(c); more; {
			got := w.receive(c, 100)
			for _, h := range got {
				w.useReceipt(c, h, "Ack", 0)
			}
			more = len(got) > 0 && !slices.ContainsFunc(got, func(h *receipt) bool { return !h.ended })
		}
	}
	w.sync()
	ends := map[queue]int64{}
	for _, r := range w.model.readable() {
		if isMessage(r) && !useRule {
			ends[queueOf(r)] = r.QueueOffset + 1
		}
	}
	for _, q := range lightQueues {
		if list := w.model.inLight(q); len(list) > 0 && !useRule {
			ends[q] = list[len(list)-1].QueueOffset + 1
		}
	}
	for _, q := range keyedQueues { // the log may not have their messages any more
		if w.model.compacts(q) {
			info, _ := w.store.Queue(q.topic, q.id) // after a loss of the queue's files, only its copies may show the end
			ends[q] = max(w.model.nextOffset(q), info.Max)
		}
	}
	for _, q := range slices.SortedFunc(maps.Keys(ends), compareQueues) {
		w.trim(q, ends[q])
	}
	if limitActs := w.hasLimit() && w.disk.space().size == 0; useRule && !limitActs {
		w.expireWith(rocketstore.ExpireOptions{MaxBytes: 1})
	}
}

func compareQueues(a, b queue) int {
	return 1000*strings.Compare(a.topic, b.topic) + int(a.id-b.id)
}

// whyStuck returns what shows that the store has not recovered, or "".
func (w *world) whyStuck() string {
	if limit := w.opts.Retention.MaxDisk; limit > 0 && w.taken() > limit {
		return "the directory exceeds MaxDisk"
	}
	// Err reports a failed mapping until a put succeeds, so the puts below decide about that.
	if err := w.store.Err(); err != nil && !mapfail.Is(err) {
		return "Err: " + err.Error()
	}
	for _, t := range w.model.waitingTimers() {
		if w.now()-t.latest() > time.Second.Milliseconds() {
			return "overdue: " + t.String()
		}
	}
	if waiting := w.model.waitingDelays(); w.model.ending && len(waiting) > 0 {
		return "overdue: " + w.model.sent[waiting[0].Flag].String()
	}
	for i := range 4 { // they need a new segment
		m := w.drawMessage(plain)
		if m.Topic == jobTopic && i < 3 && slices.ContainsFunc(w.model.crews, (*crew).mayHold) { // a job might leave no room for the next put
			m = w.drawMessageTo(plain, queues[5])
		}
		if err := w.putAsLarge(m); err != nil {
			return "put: " + err.Error()
		}
	}
	return ""
}

// hasTooMuchPending reports whether a store on a full disk has had more pending than it can copy into its reserve, and says so.
func (w *world) hasTooMuchPending(pending int64) bool {
	if r := w.disk.space(); w.store == nil || r.size == 0 || pending < r.reserve/2 {
		return false
	}
	health := w.store.Err()
	if health == nil || errors.Is(health, change.ErrLimit) {
		return false
	}
	filled := w.model.pendingBytes() > (w.model.end-w.model.start+w.model.kept.list.Bytes())*2/3 // no deletion can help
	return filled || saysOwed(health.Error())
}

// followAdvice gives more room to a store that is full of what it owes. Nothing else may be stuck.
func (w *world) followAdvice(why string, pending int64) {
	r, health := w.disk.space(), w.store.Err()
	refusal := why
	if health != nil {
		refusal = health.Error()
	}
	hasLetters := slices.ContainsFunc(w.model.crews, func(c *crew) bool { return c.mayHold() && len(w.model.lettersOf(c)) > 0 })
	if w.forbidsKept && saysOwed(refusal) && strings.Contains(refusal, "NoKeptFiles") && (hasLetters || len(w.pendingRecords()) > 0) {
		w.say("a pending record holds its segment, so kept files are allowed")
		w.forbidsKept, w.opts.Retention.NoKeptFiles = false, false
		w.ok("SetRetention", w.store.SetRetention(w.ctx, w.opts.Retention))
		return
	}
	fillsLimit := w.fillsLimit(refusal)
	if fillsLimit && namesMaxBytes(refusal) {
		w.say("what the store owes fills MaxBytes, which is raised")
		w.opts.Retention.MaxBytes += 3 * w.liveBytes()
		w.ok("SetRetention", w.store.SetRetention(w.ctx, w.opts.Retention))
		return
	}
	if !fillsLimit && !w.hasTooMuchPending(pending) {
		fail("the store is stuck: %s\nErr: %v\nit has %d bytes pending and %d live, has the log from %d to %d, and %v",
			why, health, pending, w.liveBytes(), w.model.start, w.model.end, w.usage())
	}
	w.say("the store has %d bytes pending, and gets more room", pending)
	w.disk.locked(func() {
		r := w.disk.room
		spent := r.reserve - r.reserveLeft() // new room goes to the reserve first
		r.size, r.maxDisk = r.size+min(r.size, pending+spent), r.maxDisk+min(r.maxDisk, pending)
	})
	if r.maxDisk > 0 {
		w.stop(alive)
		w.open()
	}
}

// waitingDelays returns the records of the delayed messages that must still arrive.
func (m *model) waitingDelays() []*record {
	return slices.DeleteFunc(slices.Clone(m.stored()), func(r *record) bool {
		s := m.sent[r.Flag]
		return s == nil || s.kind != delayed || s.excused || !waits(r) || m.hides(r) || m.wasFinished(r)
	})
}

// pendingBytes returns the size of the records that the store must still deliver.
func (m *model) pendingBytes() (n int64) {
	pending := append(m.openTransactions(), m.waitingDelays()...)
	for _, t := range m.waitingTimers() {
		pending = append(pending, t.stored)
	}
	for _, c := range m.crews {
		m.jobsOf(c) // it adds the unread ones
		for _, j := range c.jobs {
			if j.isPending() && (j.touched() || c.protected) {
				pending = append(pending, j.record)
			}
		}
		if c.protected {
			pending = append(pending, m.lettersOf(c)...)
		}
	}
	for _, r := range pending {
		n += int64(r.Size)
	}
	return n
}

// makeRoomForPending waits until the store has delivered what the end of a history has made due.
func (w *world) makeRoomForPending() {
	w.checkProgress()
	if w.disk.room.small() {
		w.disk.locked(func() { w.disk.room.size = 0 }) // the last checks know no shortage
	}
}
