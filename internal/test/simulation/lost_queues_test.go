package simulation

import (
	"bytes"
	"maps"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/ends"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

func folderOf(q queue) string { return path.Join(recovery.QueueDir, q.topic, strconv.Itoa(int(q.id))) }

// within reports whether a name is that of a file or folder, or lies below it.
func within(name, folder string) bool { return strings.HasPrefix(name+"/", folder+"/") }

func sameFile(a, b *fstest.MapFile) bool { return a.Mode == b.Mode && bytes.Equal(a.Data, b.Data) }

// loseQueues removes files or folders of queues from the stopped store. Opening must serve all messages again, and use no offset
// that a group has read. RocketMQ never writes here, so a missing folder never means that it has deleted the topic.
func (w *world) loseQueues() {
	q := w.drawQueue()
	if w.oneIn(2) {
		w.put(w.drawMessageTo(plain, q))
		w.readToEnd(q)
	}
	if w.oneIn(3) {
		w.makeIdle(q)
	}
	how := pick(w, alive, alive, killed, powerCut)
	w.stop(how)
	m, files := w.model, copyFiles(w.disk.power)
	if len(m.ends.numbered) > 0 && w.oneIn(3) { // perhaps one of the store's own queues
		q = queueOf(pick(w, m.ends.numbered...))
	}
	what, name := w.drawLoss(q, files)
	saved := must(ends.Load(w.disk.power))
	if files[name] == nil || m.losesEndOfWork(name, saved) {
		w.open()
		return
	}
	w.say("%s is lost after %s: idle %t", what, how, m.nextOffset(q) > 0 && len(m.storedIn(q)) == 0)
	mustWarn := m.clean && slices.ContainsFunc(m.readable(), func(r *record) bool {
		return r.SysFlag.Queued() && r.PhysicalOffset >= m.start && within(w.unitFile(r), name)
	})
	w.removeTree(name)
	w.forgetEnds(name, saved)
	// After a crash, opening finds a lost idle queue by the sum of all ends. A saved end stands in for the queue's files there, and
	// hides the loss. The manual tells the operator to remove the checkpoint too.
	if !m.clean && files[name].Mode.IsDir() && len(saved.All()) > 0 {
		w.remove(derive.CheckpointFile)
	}
	m.troubles++
	m.ends.everLost = true
	m.ends.unitsLost, w.whole, w.offsite.edited = true, false, true
	if w.openUnkindly() && mustWarn && len(w.store.Report().Warnings) == 0 {
		fail("opening does not warn of the lost %s", name)
	}
	w.checkEnds()
	if slices.Contains(distinctQueues, q) {
		w.putAfterOpening(q)
	}
}

// readToEnd lets the group read all that a queue offers, and saves its offset.
func (w *world) readToEnd(q queue) {
	w.sync()
	if offered := w.offered(q); len(offered) > 0 && w.healthy() {
		at := offered[len(offered)-1].QueueOffset + 1
		w.store.SetConsumerOffset(q.topic, consumerGroup, q.id, at)
		w.model.offsets.set(q, at)
		w.saveOffsets()
	}
}

// makeIdle lets all messages of a queue expire, unless pending work keeps them.
func (w *world) makeIdle(q queue) {
	other := pick(w, slices.DeleteFunc(slices.Clone(queues), func(e queue) bool { return e == q })...)
	for range 4 {
		m := w.drawMessageTo(plain, other)
		m.Body, m.forged, m.tight = make([]byte, w.shape.SegmentSize/3), false, true
		w.put(m)
	}
	w.sync()
	w.expireWith(rocketstore.ExpireOptions{MaxBytes: 1, Force: w.oneIn(2)})
}

// drawLoss returns a file or folder with units of a queue. It may not exist.
func (w *world) drawLoss(q queue, files fstest.MapFS) (what, name string) {
	folder := folderOf(q)
	own := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(file string) bool { return path.Dir(file) != folder })
	switch n := w.rng.IntN(6); {
	case n < 2 && len(own) > 2:
		return "a middle file", pick(w, own[1:len(own)-1]...)
	case n < 3 && len(own) > 1:
		return "the first file", own[0]
	}
	switch w.rng.IntN(3) {
	case 0:
		return "the folder of a queue", folder
	case 1:
		return "the folder of a topic", path.Dir(folder)
	}
	return "the folder of all queues", recovery.QueueDir
}

// unitFile returns the name of the file with the unit of a record.
func (w *world) unitFile(r *record) string {
	at := r.QueueOffset * consumequeue.UnitSize
	return path.Join(folderOf(queueOf(r)), mappedfile.SegmentName(at-at%w.shape.QueueSegmentSize))
}

// removeTree is remove that also removes the folders.
func (w *world) removeTree(name string) {
	w.remove(name)
	for _, folder := range slices.Backward(slices.Sorted(maps.Keys(copyFiles(w.disk.power)))) {
		if within(folder, name) {
			check(w.disk.power.Remove(folder))
			check(w.disk.power.SyncDir(path.Dir(folder)))
		}
	}
}

// losesEndOfWork reports whether only the files in a folder show the end of a queue of jobs. Retention saves such an end only
// when it removes the queue's files. Without that end the queue begins again at 0, while later records still name its old offsets.
// The store promises nothing for that case, so it is not drawn.
func (m *model) losesEndOfWork(folder string, saved *ends.Table) bool {
	hasJobs := slices.ContainsFunc(m.crews, func(c *crew) bool { return c.jobs != nil })
	for q := range m.ends.given {
		ofJobs := q.topic == jobTopic || strings.HasPrefix(q.topic, names.RetryPrefix)
		if hasJobs && ofJobs && within(folderOf(q), folder) && len(m.storedIn(q)) == 0 && saved.Next(q.topic, q.id) < m.ends.least(q) {
			return true
		}
	}
	return false
}

// forgetEnds frees the queue offsets that only the files in a lost folder have shown. Those that the log or the saved ends show
// stay taken. So do those that the group has read; see checkQueueOffset.
func (w *world) forgetEnds(lost string, saved *ends.Table) {
	m := w.model
	for q := range m.ends.given {
		if !within(folderOf(q), lost) {
			continue
		}
		m.ends.shown[q] = min(m.ends.least(q), saved.Next(q.topic, q.id))
		for _, r := range m.ends.numbered {
			inLog := slices.ContainsFunc(m.live(), func(e *record) bool { return e.PhysicalOffset == r.PhysicalOffset })
			if queueOf(r) == q && !inLog && (r.PhysicalOffset >= m.start || !m.has(r)) {
				m.ends.forgotten[r] = true
			}
		}
	}
}

// A light queue loses its first file, and a power cut has left no unit in the second one.
func TestAQueueThatKeepsOnlyAFileWithoutUnits(t *testing.T) {
	const seed = 8302141
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	holdSegments := func(w *world) {
		w.forbidsKept = true
		w.put(w.drawMessage(delayed))
	}
	steps := []step{
		{0, &operation{name: "put delayed", run: holdSegments}, 13117381723639480380},
		{1, &operation{name: "expire timers", run: (*world).expireTimers}, 3880091277752241687},
		{2, &operation{name: "lose queues", run: (*world).loseQueues}, 10267547533392218863},
	}
	trace, v := run(t, seed, steps, nil)
	require.Nil(t, v)
	require.Contains(t, strings.Join(trace, "\n"), "the first file is lost after a power cut")
}
