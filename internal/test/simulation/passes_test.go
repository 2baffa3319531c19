package simulation

import (
	"cmp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/message"
)

// forbidsKept reports whether all lives of a history set NoKeptFiles.
func forbidsKept(seed uint64) bool { return seed%29 > 25 }

// isUniform reports whether the log of a history has one age, nothing pending and nothing removed.
func isUniform(seed uint64) bool { return seed%41 == 9 && !isOlder(seed) }

func passOperations() []operation {
	return []operation{
		{"leave survivors among garbage", 8, (*world).leaveSurvivors},
		{"end kept records", 8, (*world).endKept},
		{"passes catch up", 2, (*world).checkDiskBound},
	}
}

// uniformOperations returns those of some operations that keep a log uniform.
func uniformOperations(all []operation) []operation {
	allowed := []string{
		"put", "fill segments", "read", "consume", "expire", "sync", "close and open", "kill", "cut the power", "time passes",
		"the clock jumps", "the disk's use changes", "a call will fail", "the process will die", "put until there is no room",
		"another program uses the disk",
	}
	return slices.DeleteFunc(all, func(op operation) bool { return !slices.Contains(allowed, op.name) })
}

// watchPasses lets the model see each deletion of a segment, and each new list.
func (w *world) watchPasses() {
	w.disk.removing = func(start int64, b []byte) {
		d := w.deletionNow()
		w.later(func() {
			w.offsite.pressed = w.offsite.pressed || d.forced || !w.unharmed() || w.refusesAtMaxBytes()
			w.model.removed[start] = removedSegment{b, w.licenceFor(d)}
		})
	}
	w.disk.listing = func(old, next *kept.List) {
		d := w.deletionNow()
		w.later(func() {
			if w.forbidsKept || w.isUniform && !w.hasTrimmed {
				fail("the store has kept files: forbidden %t, uniform log %t", w.forbidsKept, w.isUniform)
			}
			w.model.commits = append(w.model.commits, w.licenceFor(d))
			w.say("a list up to %d%s", next.Boundary, describeFiles(old, next))
		})
	}
}

// describeFiles says what a new list does to the files.
func describeFiles(old, next *kept.List) (text string) {
	lacks := func(l *kept.List, f kept.File) bool {
		return !slices.ContainsFunc(l.Files, func(listed kept.File) bool { return listed.Sum == f.Sum })
	}
	gone := slices.DeleteFunc(slices.Clone(old.Files), func(f kept.File) bool { return !lacks(next, f) })
	i := slices.IndexFunc(next.Files, func(f kept.File) bool { return lacks(old, f) })
	switch {
	case i < 0 && len(gone) == 0:
		return ""
	case i < 0:
		return ": a kept file is deleted"
	case len(gone) == 0:
		return ": a kept file is written"
	case len(gone) == 1 && next.Files[i].To <= gone[0].To:
		return ": a kept file is rewritten"
	}
	return ": a kept file is merged"
}

// currentShelf returns what the running store's list names.
func (w *world) currentShelf() shelf {
	if list := (*assembly.Store)(w.store).Kept().List(); list != w.model.kept.list {
		return readShelf(w.disk.power, list)
	}
	return w.model.kept
}

// storedShelf returns what the list of the stopped store names.
func (w *world) storedShelf() shelf {
	list, err := kept.ReadList(w.disk.power)
	if err != nil {
		fail("the list of kept files cannot be read: %v", err)
	}
	return readShelf(w.disk.power, list)
}

// putSmall puts a message of a few bytes, unless the draw has made it large for another reason.
func (w *world) putSmall(k kind, q queue) {
	m := w.drawMessageTo(k, q)
	m.Body, m.forged = m.Body[:min(len(m.Body), 8)], false
	m.Properties = m.Properties.Delete("blob").Delete("long")
	if k == timed && m.due-w.now() < time.Minute.Milliseconds() && w.oneIn(2) {
		m.Properties = m.Properties.Delete(message.PropertyTimerDelayMillis).Delete(message.PropertyTimerDelaySeconds)
		m.due, m.delay = w.now()+time.Hour.Milliseconds(), 0
		m.SetDeliverAt(time.UnixMilli(m.due))
	}
	m.waited = w.waits(m)
	w.say("Put %v", m)
	res, err := w.store.Put(w.ctx, m.Message)
	w.answered(m, res, err)
}

// leaveSurvivors puts a few records that must stay between segments of garbage, and lets a pass meet them.
func (w *world) leaveSurvivors() {
	garbage := pick(w, queues[3:]...)
	survive := func() {
		q := pick(w, queues[0], w.drawQueue())
		pick(w, func() { w.putSmall(plain, q) }, func() { w.putSmall(plain, q) }, func() { w.put(w.drawMessageTo(plain, q)) },
			func() { w.putSmall(pick(w, timed, delayed, prepared), q) }, w.work, w.commitBatch)()
	}
	for range pick(w, 1, 1, 3) {
		survive()
	}
	for range 8 {
		m := w.newMessage(plain, garbage)
		m.Body, m.tight = make([]byte, w.largeBody()*5/4), true
		w.put(m)
		if w.oneIn(6) {
			survive()
		}
	}
	w.sync()
	if w.oneIn(3) {
		w.deleteTopic(garbage.topic)
	} else {
		w.trim(garbage, w.model.nextOffset(garbage))
	}
	w.meetPass()
}

// endKept ends some kept records, so that their files are written again or deleted.
func (w *world) endKept() {
	w.sync()
	if len(w.model.keptRecords()) == 0 {
		w.leaveSurvivors()
		return
	}
	for range 1 + w.rng.IntN(3) {
		all := w.model.keptRecords()
		if len(all) == 0 || !w.healthy() {
			break
		}
		switch r := pick(w, all...); {
		case isMessage(r) && slices.Contains(distinctQueues, queueOf(r)):
			w.trim(queueOf(r), r.QueueOffset+1)
		case isTimer(r) && !isJobRecord(r) && w.model.sent[r.Flag].kind == timed:
			w.cancel(w.model.sent[r.Flag], r.PhysicalOffset)
		case string(r.Topic) == names.HalfTopic:
			w.endAny()
		default:
			w.settleAny()
		}
	}
	w.meetPass()
}

// meetPass lets a pass run, often into a fault or on a full disk.
func (w *world) meetPass() {
	if w.oneIn(2) {
		f := pick(w, fault{err: syscall.EIO}, fault{err: syscall.ENOSPC, ops: grows, times: pick(w, 1, 3)})
		f.folder, f.skip = pick(w, layout.CommitLog+"/kept", layout.CommitLog, layout.CommitLog, ""), w.rng.IntN(pick(w, 8, 25, 50))
		f.death = pick(w, alive, killed, powerCut)
		w.say("after %d calls %v in %q", f.skip, f.ops, f.folder)
		w.disk.locked(func() { w.disk.fault = &f })
	}
	if w.disk.space().size > 0 && w.oneIn(3) {
		w.leave(pick[int64](w, 0, 4096), false)
	}
	pick(w, w.expire, w.reclaim, w.reclaim, func() { w.sleep(2 * time.Second) })()
	w.settle()
	if w.disk.state().death == alive && w.oneIn(2) {
		w.read(w.store, w.model)
	}
}

// reclaim asks for nothing but the store's own rules.
func (w *world) reclaim() { w.expireWith(rocketstore.ExpireOptions{}) }

// checkDiskBound checks that the segments and the kept files take at most twice the live bytes and six segments.
func (w *world) checkDiskBound() {
	w.flood()
	w.sync()
	for _, q := range distinctQueues { // retention looks for dead bytes only as far as the last removal
		if q != queues[0] || w.oneIn(2) {
			w.trim(q, w.model.nextOffset(q))
		}
	}
	for before, tries := (holdings{}), 0; before.start != w.model.start || before.kept.list != w.model.kept.list; tries++ {
		if tries == 10 && w.unharmed() {
			fail("the passes do not end")
		} else if tries == 10 {
			return
		}
		before = w.model.holdings
		w.reclaim()
	}
	m, segment := w.model, w.shape.SegmentSize
	isPinned := w.shape.Transactions == rocketstore.StateTable && len(m.openTransactions()) > 0
	if w.forbidsKept || isPinned || w.opts.Backup != nil || !w.unharmed() || w.disk.space().inLife > plenty || len(m.removals) == 0 {
		return
	}
	live := w.mostLiveBytes() + max(0, m.end-m.removals[len(m.removals)-1].At-segment)
	if taken := logBytes(w.disk.power); taken > 2*live+6*segment {
		fail("the log from %d to %d and its kept files take %d bytes, but only %d are live", m.start, m.end, taken, live)
	}
	w.say("the disk is within its bound")
}

// mostLiveBytes returns the size of the records that may have to stay, with 100 more bytes for each.
func (w *world) mostLiveBytes() (n int64) {
	m := w.model
	pending, hasJobs := w.pendingRecords(), false
	m.eachJob(func(j *job) { hasJobs = hasJobs || j.touched() && (j.erratic() || !j.finished()) })
	for _, r := range withClaims(m.stored()) {
		s := m.sent[r.Flag]
		isUnsure := s != nil && s.excused && waits(r) || hasJobs && isJobRecord(r) || string(r.Topic) == names.JobsTopic
		isOffered := (isMessage(r) || isJobCopy(r)) && !m.hides(r) && !m.drops.has(r)
		if m.has(r) && (isOffered || isUnsure || slices.Contains(pending, r)) {
			n += int64(r.Size) + 100
		}
	}
	return n
}

// pendingRecords returns the waiting messages, and the trailers whose ids may be within their window.
func (w *world) pendingRecords() []*record {
	m := w.model
	pending := append(m.openTransactions(), m.waitingDelays()...)
	for _, t := range m.waitingTimers() {
		pending = append(pending, t.stored)
	}
	for _, b := range m.batches {
		if w.mayKeepIDs(b) {
			pending = append(pending, b.last())
		}
	}
	return pending
}

// mayKeepIDs reports whether retention may still need the trailer of a batch. Without a window, it goes by that of the writer.
func (w *world) mayKeepIDs(b *batch) bool {
	const longestRound = 10 * time.Second // retention notices the end of a window only in its next round
	if len(b.ids) == 0 || !w.model.has(b.last()) || !batchlog.IsTrailer(b.last()) {
		return false
	}
	age := w.now() - b.last().StoreTimestamp
	return age <= (w.window()+longestRound).Milliseconds() || !believed(b.last(), w.now())
}

// An operation gives up if the store is not fit for it. So only the traces show that ordinary seeds have passes.
func TestEveryCaseOfAPassIsReached(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	requireTraces(t, 1, slices.Concat(
		combine([]string{"a kept file"}, " is ", []string{"written", "rewritten", "merged", "deleted"}),
		combine([]string{"kill", "power cut"}, " at ", combine([]string{"write", "rename"}, " ", []string{"commitlog/kept"})),
		[]string{"the disk is within its bound"},
	))
}

// passScript returns steps whose last pass rewrites one kept file, deletes another, and writes a third. Each kind of pending record
// is among the survivors. arm precedes that pass.
func passScript(arm func(*world)) []step {
	garbage := func(w *world) {
		for range 9 {
			m := w.newMessage(plain, queues[5])
			m.Body, m.tight = make([]byte, w.largeBody()), true
			w.put(m)
		}
		w.sync()
		w.trim(queues[5], w.model.nextOffset(queues[5]))
	}
	return []step{{op: &operation{name: "a scripted pass", run: func(w *world) {
		for _, q := range []queue{queues[3], queues[4]} {
			for range 5 {
				w.putSmall(plain, q)
			}
			garbage(w)
			w.reclaim()
		}
		for _, k := range []kind{plain, plain, timed, timed, delayed, prepared} {
			w.putSmall(k, queues[0])
		}
		w.receiveAny()
		w.sync()
		w.cancelAny()
		w.trim(queues[3], 4)
		w.deleteTopic(rareTopic)
		garbage(w)
		arm(w)
		w.reclaim()
		w.disk.locked(func() { w.disk.fault = nil })
	}}}}
}

func (w *world) receiveAny() {
	if c := w.model.crews[0]; w.openQueue(c) {
		w.receive(c, 1)
	}
}

func TestAPassMayBeCutAtEachCallOfTheDisk(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	seed := cmp.Or(*oneSeed, scriptSeed)
	trace, v := run(t, seed, passScript(func(w *world) { w.say("the last pass") }), nil)
	require.Nil(t, v)
	_, last, _ := strings.Cut(strings.Join(trace, "\n"), "the last pass")
	last, _, _ = strings.Cut(last, "the end")
	for _, change := range []string{"deleted", "written", "rewritten"} {
		require.Contains(t, last, "a kept file is "+change)
	}
	changes := slices.Concat(writesAndSyncs, grows, []crashfs.Op{crashfs.OpRemove}) // a death at a read leaves what one at the next change does
	faults := []fault{{death: powerCut, ops: changes}, {death: killed, ops: changes}, {err: syscall.ENOSPC, ops: grows, times: 3}, {err: syscall.EIO}}
	for _, f := range faults {
		for struck := true; struck; f.skip++ {
			trace, v := run(t, seed, passScript(func(w *world) { w.disk.locked(func() { w.disk.fault = new(f) }) }), nil)
			text := strings.Join(trace, "\n")
			require.Nil(t, v, "%+v\n%s", f, text)
			struck = strings.Contains(text, "FAULT")
		}
		require.Greater(t, f.skip, 20, "%+v", f)
	}
}

// scriptSeed draws a lone store without rules, whose segments have 4 KiB.
const scriptSeed = 10
