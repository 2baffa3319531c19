package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/recovery"
)

// movesEnds reports whether a history has offsets past the end, and loses queues. The older pinned seeds keep their histories.
func movesEnds(seed uint64) bool { return seed%2 == 1 && earlyMeetings[seed] == "" }

func endOperations() []operation {
	return []operation{
		{"a group strays past the end", 6, (*world).stray},
		{"lose queues", 5, (*world).loseQueues},
		{"promote a follower", 2, (*world).promoteFollower},
	}
}

const (
	// strayGroup is the group whose offsets are set past the end. It reads, but never commits a message.
	strayGroup = "stray"
	// mostLost is how far the manual lets a group move the end of a queue.
	mostLost = 65536
	// untilOpening means that the group may miss any message, until a lone store opens.
	untilOpening = math.MaxInt64
)

// strays holds, for each queue in which strayGroup was set, the physical offset from which it must receive all messages.
type strays map[queue]int64

// excuse lets the group miss messages until the next opening. A cut may bring back any of its earlier offsets.
func (s strays) excuse() {
	for q := range s {
		s[q] = untilOpening
	}
}

// reviewStrays follows an opening. A member leaves the groups alone, so a group that is still past the end may miss messages.
func (w *world) reviewStrays(logEnd int64) {
	for q, from := range w.model.strays {
		at, _ := w.store.ConsumerOffset(q.topic, strayGroup, q.id)
		switch {
		case w.group == nil:
			w.model.strays[q] = min(from, logEnd)
		case at > w.model.nextOffset(q):
			w.model.strays[q] = untilOpening
		}
	}
}

// stillPastEnd returns the queues past whose end the store has left the group, as a member does.
func (w *world) stillPastEnd() (all []names.Queue) {
	for q := range w.model.strays {
		at, _ := w.store.ConsumerOffset(q.topic, strayGroup, q.id)
		if info, _ := w.store.Queue(q.topic, q.id); at > info.Max {
			all = append(all, names.Queue{Topic: q.topic, ID: q.id})
		}
	}
	return all
}

// checkStrays checks that the group receives each message that was stored after the opening that found it.
func (w *world) checkStrays() {
	byName := func(a, b queue) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }
	for _, q := range slices.SortedFunc(maps.Keys(w.model.strays), byName) {
		want := slices.DeleteFunc(w.offered(q), func(r *record) bool { return r.PhysicalOffset < w.model.strays[q] })
		want = slices.DeleteFunc(want, reading{w, w.store, w.model}.awaitsFailedSync)
		if len(want) == 0 {
			continue
		}
		first := want[0]
		before, _ := w.store.ConsumerOffset(q.topic, strayGroup, q.id)
		w.checkReceived(w.store, q, want)
		if after, _ := w.store.ConsumerOffset(q.topic, strayGroup, q.id); after > before {
			w.model.strays[q] = first.PhysicalOffset // the cursor has passed removed messages, which a repair may bring back
		}
	}
}

// checkReceived checks that a cursor of strayGroup yields some messages, among others.
func (w *world) checkReceived(s *rocketstore.Store, q queue, want []*record) {
	c := s.Cursor(q.topic, strayGroup, q.id)
	from := c.Offset()
	for r, err := range c.Messages() {
		if _, outside := errors.AsType[*rocketstore.OffsetError](err); outside {
			continue
		}
		if !w.ok("Cursor.Messages", err) {
			return
		}
		want = slices.DeleteFunc(want, func(e *record) bool { return sameMessage(&r, e) })
	}
	if len(want) > 0 && w.healthy() {
		fail("a group that was past the end skips messages: it is at %d in %v, and misses %v from %d on", from, q, numbers(want), want[0].QueueOffset)
	}
}

// pastEnd is an offset of strayGroup that lies past the end of its queue.
type pastEnd struct {
	place
	end   int64 // of the queue, when the offset was drawn
	far   bool  // no loss can explain it
	saved bool  // no crash can take it back
}

// drawPastEnd returns an offset that is near or far, and lets the model expect it. Some of its queues have never existed.
func (w *world) drawPastEnd() pastEnd {
	q := w.drawQueue()
	if w.oneIn(4) {
		q = queue{"Unborn", w.rng.Int32N(3)}
	}
	info, exists := w.store.Queue(q.topic, q.id)
	p := pastEnd{place: place{q, info.Max + 1 + w.rng.Int64N(30)}, end: info.Max, far: w.oneIn(3)}
	if p.far { // it stays far, even if the history goes on and all its messages expire
		p.offset += pick[int64](w, mostLost+mostRecords*w.shape.SegmentSize/commitlog.MinRecordSize, 1e17)
	} else {
		w.model.ends.give(q, p.offset)
		w.model.troubles++
	}
	w.model.strays[q] = untilOpening
	w.say("%v ends at %d, and the group goes to %d: far %t, queue exists %t", q, p.end, p.offset, p.far, exists)
	return p
}

// stray sets an offset past the end, and restarts the store. The group must receive the next message, also after further restarts.
func (w *world) stray() {
	w.sync()
	if !w.healthy() {
		return
	}
	p, edits := w.drawPastEnd(), w.oneIn(3)
	next := w.model.nextOffset(p.queue)
	if edits {
		w.checkpoint()
	} else {
		p.saved = w.setPastEnd(p.place)
	}
	logEnd, fileIsCurrent := w.model.end, w.unharmed()
	how := pick(w, alive, alive, killed, powerCut)
	w.stop(how)
	// An edit rightly outranks the batches that the file lacks. The model of the other groups does not know that.
	fileIsCurrent = w.model.clean || fileIsCurrent && w.model.end == logEnd
	if edits && fileIsCurrent {
		w.editOffsets(p.place)
		p.saved = true
	}
	w.say("the offset is past the end after %s", how)
	p.saved = p.saved && w.model.nextOffset(p.queue) == next // a delivery may have reached the offset
	if p.saved && w.oneIn(2) {
		w.lookPastEnd(p)
	}
	w.whole = w.whole && w.oneIn(4)
	if w.openUnkindly() && p.saved {
		w.checkReview(w.store, p, w.opts.HoldDelayed)
	}
	pick(w, func() {}, func() {}, w.checkEnds, w.checkpoint, w.wait, w.restart)()
	w.putAfterOpening(p.queue)
}

// putAfterOpening stores a message for the groups that the model follows. Sometimes the store then restarts.
func (w *world) putAfterOpening(q queue) {
	if w.disk.state().death != alive {
		return
	}
	if w.oneIn(4) {
		w.arm(pick(w, alive, killed, powerCut))
	}
	w.put(w.drawMessageTo(plain, q))
	w.sync()
	if w.healthy() {
		w.checkStrays()
	}
	if w.oneIn(3) {
		w.restart()
	}
}

func (w *world) restart() {
	w.stop(pick(w, alive, killed, powerCut))
	w.open()
}

// openUnkindly opens the store, sometimes on a full disk or into a fault. It reports whether a lone store has met neither.
func (w *world) openUnkindly() (smooth bool) {
	switch n := w.rng.IntN(4); {
	case n == 0:
		w.say("the opening may meet a fault")
		w.arm(pick(w, alive, killed, powerCut))
	case n == 1 && w.disk.space().size > 0:
		w.say("the opening finds a full disk")
		w.leave(0, false)
	}
	troubles := w.model.troubles
	w.open()
	return w.model.troubles == troubles && w.group == nil && w.unharmed() && w.disk.space().inLife == plenty
}

// setPastEnd moves the group in the running store, and reports whether that is durable.
func (w *world) setPastEnd(at place) (saved bool) {
	if w.oneIn(2) {
		w.say("set by SetConsumerOffset")
		w.store.SetConsumerOffset(at.topic, strayGroup, at.id, at.offset)
		return !w.oneIn(4) && w.ok("SaveConsumerOffsets", w.store.SaveConsumerOffsets())
	}
	w.say("set by a batch")
	b := &batch{began: w.forward(), skew: w.skew.Load(), window: w.window()}
	b.offsets = []batchlog.Offset{{Topic: at.topic, Group: strayGroup, QueueID: at.id, Offset: at.offset}}
	results, err := w.commit(w.store, b)
	w.answeredBatch(b, results, err)
	w.sync()
	return err == nil && w.unharmed()
}

// editOffsets moves the group in the file of the stopped store, as an operator may.
func (w *world) editOffsets(at place) {
	w.say("set by an edit of the file: clean %t", w.model.clean)
	file := &config.ConsumerOffsets{Prefer: w.shape.ConsumerOffsetsFile}
	must(config.Load(w.disk.power, file))
	file.Set(at.topic, strayGroup, at.id, at.offset)
	check(config.Save(w.disk.power, file))
	w.disk.locked(func() { w.disk.room.fit(0) })
	w.offsite.edited = true
}

// lookPastEnd opens the stopped store read-only. It must answer as a writer would, and change no file.
func (w *world) lookPastEnd(p pastEnd) {
	w.say("a read-only store finds the offset")
	before := copyFiles(w.disk.power)
	o := rocketstore.Options{
		FS: &disk{power: w.disk.power, boot: w.disk.boot}, ReadOnly: true, NoIndex: w.shape.NoIndex, Now: w.now, HoldDelayed: w.oneIn(3),
		ConsumerOffsetsFile: w.shape.ConsumerOffsetsFile,
	}
	s, err := rocketstore.Open("", &o)
	if err != nil {
		fail("the stopped store does not open read-only: %v", err)
	}
	defer func() { _ = s.Abandon() }() // after a violation
	w.checkReview(s, p, o.HoldDelayed)
	check(s.Close(w.ctx))
	if !maps.EqualFunc(before, copyFiles(w.disk.power), sameFile) {
		fail("a read-only store has changed a file")
	}
}

// checkReview checks what an opening has done about an offset past the end, against the table of the manual.
func (w *world) checkReview(s *rocketstore.Store, p pastEnd, holds bool) {
	report := s.Report()
	at, _ := s.ConsumerOffset(p.topic, strayGroup, p.id)
	info, _ := s.Queue(p.topic, p.id)
	warns := slices.ContainsFunc(report.Warnings, func(warning recovery.Warning) bool {
		return warning.Kind == kinds.OffsetPastEnd && warning.To == p.offset
	})
	whole := !report.Unclean && report.LogStart == 0 && !slices.ContainsFunc(report.Warnings, func(warning recovery.Warning) bool {
		return warning.Kind != kinds.OffsetPastEnd
	})
	mayHaveRead := report.Unclean && report.LogEnd > 0 && !p.far
	_, logEnd := s.Bounds()
	waits := holds && logEnd == report.LogEnd // for its first put
	switch {
	case !warns:
		fail("opening does not warn of the offset %d in %v, which ends at %d: %v", p.offset, p.queue, p.end, report.Warnings)
	case mayHaveRead && (at != p.offset || info.Max < at):
		fail("after a crash, the offsets that a group has read are free again: it was at %d, is at %d, and the queue is %+v", p.offset, at, info)
	case waits && at != p.offset:
		fail("a store that may be a follower has moved a group from %d to %d", p.offset, at)
	case !holds && at > info.Max:
		fail("after opening, the group is at %d, and the queue is %+v", at, info)
	case whole && !holds && at != p.end:
		fail("a whole store has moved a group from %d to %d, but its queue ended at %d", p.offset, at, p.end)
	}
	w.say("reviewed: hold %t, offset kept %t", holds, at == p.offset)
}

// promoteFollower gives a new store a part of the log, but the offsets of a group that has read all of it. That store then takes a put.
func (w *world) promoteFollower() {
	w.sync()
	m, q := w.model, w.drawQueue()
	live := m.live()
	if !w.healthy() || len(live) < 2 || m.skipped { // the follower cannot know where a broken batch ends
		return
	}
	lacking := pick(w, live[1:]...)
	if part := m.parts[lacking]; len(part) > 0 {
		lacking = part[0]
	}
	if lacking.PhysicalOffset <= m.start { // only the bytes that it receives tell a store that it is a follower
		return
	}
	var log []byte
	for at := m.start; at < lacking.PhysicalOffset; at = m.start + int64(len(log)) {
		err := w.store.ReadRaw(at, int(lacking.PhysicalOffset-at), func(b []byte) error { log = append(log, b...); return nil })
		if !w.ok("ReadRaw", err) {
			return
		}
	}
	o := w.store.Layout()
	o.FS, o.NoIndex, o.Now, o.HoldDelayed = memfs.New(), w.shape.NoIndex, w.now, true
	s := must(rocketstore.Open("", &o))
	defer func() { _ = s.Abandon() }() // nothing needs it any more

	// The offsets arrive before some of the log. They must stay, and must not disturb the messages that follow.
	read, first := m.nextOffset(q), w.rng.IntN(len(log)+1)
	w.feed(s, m.start, log[:first])
	w.catchUp()
	s.SetConsumerOffset(q.topic, strayGroup, q.id, read)
	w.feed(s, m.start+int64(first), log[first:])
	w.catchUp()
	s.SetConsumerOffset(q.topic, strayGroup, q.id, read) // the log may have deleted the topic
	check(s.Checkpoint(w.ctx))
	had, _ := s.Queue(q.topic, q.id)

	way := pick(w, "at once", "after Close", "after a kill")
	w.say("the follower is promoted %s: ahead %t; %v ends at %d, the group is at %d", way, read > had.Max, q, had.Max, read)
	if way == "after Close" {
		check(s.Close(w.ctx))
	}
	if way != "at once" {
		_ = s.Abandon() // it may be closed
		o.HoldDelayed = w.oneIn(2)
		s = must(rocketstore.Open("", &o))
	}
	res := must(s.Put(w.ctx, &message.Message{Topic: q.topic, QueueID: q.id, Body: []byte("promoted")}))
	check(s.Sync())
	w.catchUp()
	_, end := s.Bounds()
	stored := slices.DeleteFunc(m.scan(o.FS, lacking.PhysicalOffset, end), func(r *record) bool { return !r.SysFlag.Queued() || queueOf(r) != q })
	if had.Max > 0 && stored[0].QueueOffset < read {
		fail("a promoted follower uses the offset %d in %v again, but a group has read up to %d", stored[0].QueueOffset, q, read)
	}
	if res.QueueOffset > max(read, had.Max)+int64(len(stored)) && res.QueueOffset > m.ends.given[q]+int64(len(stored)) {
		fail("a promoted follower continues %v at %d, which its master has never reached", q, res.QueueOffset)
	}
	w.checkReceived(s, q, stored)
}

// These seeds have endOperations, unlike those of TestHistoriesWithRareMeetings.
func TestHistoriesThatLoseQueuesOrMoveEnds(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for seed, meeting := range endMeetings {
		if _, v := run(t, seed, drawHistory(seed), nil); v != nil {
			t.Errorf("seed %d, %s: %s", seed, meeting, v.text)
		}
	}
}

var endMeetings = map[uint64]string{
	8502213: "a copy, and a gap in the compacted queue of a deleted topic",
	8600787: "a lost queue of delayed messages, and a replay that a full disk postpones",
	8601909: "a crash while opening rebuilds an old queue that was lost after a clean stop",
	8700007: "the expired journal of jobs is lost with its folder, and the timers have a gap",
	9100795: "a queue is lost after a clean stop, and a crash follows the creation of the abort file",
	9200905: "a skip has taken a renewed half message, and a cut follows",
	9300929: "retention deletes an id that has left its writer's window, during a commit of that id",
	9400707: "a compacted queue is lost after its messages have expired, and its copies fill the disk",
	9500109: "a compacted queue is lost, and only a trim shows its end",
	9500347: "a queue with a saved end is lost, and a full disk postpones the replay",
	9521097: "the last put before the faults end cannot map its segment",
	9530571: "a cut takes back an offset in the gap after a queue's expired messages",
	9530697: "a cut takes back an offset past the end of a queue whose messages have expired since",
	9544579: "a timer waits again after a skip of its done list, and retention moves it past its first delivery",
	9551935: "a member leaves a group past the end, and a follower copies its store",
	9563949: "a full disk postpones the rebuild of a compacted queue, and the clock has gone back",
	9570465: "a full disk postpones the rebuild of a compacted queue whose topic was deleted and made again",
	9584577: "a power cut fills the holes of the compaction logs while the queues are lost",
	9585399: "a cut takes the whole log, of which a group has read a message",
	9586367: "a checkpoint follows a postponed replay while a queue has only a saved end, and a unit is zeroed",

	31100473: "an edit of the offsets file, and a Truncate across a topic's deletion that is killed before it cuts",
	32101373: "a member leaves a group past the end, and an earlier backup is restored",
	32300763: "an export of a recreated compacted topic whose deletion has expired, and a clock that has gone back",
	32300555: "a topic is deleted while a worker has a job whose message was deleted by force",
	32403485: "an export of a queue that has lost its folder, and whose end only a trim still names",
	32501575: "a skip takes a retry copy between two others, and TopicAge reaches its original before a worker comes",
	32700055: "a deleted topic that had only a timer loses its folder, and another spelling of its name takes it",
	32103791: "retention moves a job under a dispatch limit, and the job's time ends before its copy has a unit",
	97120337: "a full disk postpones the replay of half messages whose op messages are in their queue",
	97121026: "a snapshot with a moved id is opened with a shorter window",
	97121953: "a cut takes the damaged copy of a moved id",
	97123344: "a skip takes a done list, so a released job comes twice, and why names both",
}
