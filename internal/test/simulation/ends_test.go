package simulation

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// queueEnds says where each queue may continue.
type queueEnds struct {
	trailerGap bool // a cut has followed the skip of a trailer, whose number may stay unused

	numbered []*record       // all records that got a queue offset and were not cut, including those that damage took
	given    map[queue]int64 // after the highest offset that a record or a group has ever had
	shown    map[queue]int64 // the end of a gap that the store has shown to readers
	zeroed   bool            // the next opening finds a zeroed unit

	unitsLost bool             // files of queues were removed, and no opening has rebuilt them yet
	everLost  bool             // that has happened in this history
	forgotten map[*record]bool // numbered records that neither the log nor a queue shows any more
}

func (e *queueEnds) give(q queue, next int64) {
	if e.given == nil {
		e.given, e.shown, e.forgotten = map[queue]int64{}, map[queue]int64{}, map[*record]bool{}
	}
	e.given[q] = max(e.given[q], next)
}

// cut forgets the records from a physical offset on. Their queue offsets may be used again, and so may the gaps before them.
func (e *queueEnds) cut(end int64) {
	e.numbered = slices.DeleteFunc(e.numbered, func(r *record) bool {
		if r.PhysicalOffset >= end {
			delete(e.shown, queueOf(r))
		}
		return r.PhysicalOffset >= end
	})
}

// restart lets a queue begin at offset 0 again, and returns the end that it may have had.
func (e *queueEnds) restart(q queue) (given int64) {
	given = e.given[q]
	e.numbered = slices.DeleteFunc(e.numbered, func(r *record) bool { return queueOf(r) == q })
	delete(e.given, q)
	delete(e.shown, q)
	return given
}

// least returns the lowest offset that the next message of a queue may get.
func (e *queueEnds) least(q queue) int64 {
	for _, r := range slices.Backward(e.numbered) {
		if queueOf(r) == q && !e.forgotten[r] {
			return max(e.shown[q], r.QueueOffset+1)
		}
	}
	return e.shown[q]
}

// checkQueueOffset checks that a queue reuses only the offsets that a cut has freed, and skips only those that were given out.
func (m *model) checkQueueOffset(r *record) {
	if !r.SysFlag.Queued() {
		return
	}
	q := queueOf(r)
	if read := m.offsets.possible(q); len(read) > 0 && r.QueueOffset < slices.Min(read) {
		fail("the record at %d has the offset %d in %v, which the group has passed", r.PhysicalOffset, r.QueueOffset, q)
	}
	if least, most := m.ends.least(q), m.ends.given[q]; r.QueueOffset < least || r.QueueOffset > most {
		fail("the record at %d has the offset %d in %v, want %d to %d", r.PhysicalOffset, r.QueueOffset, q, least, most)
	}
	m.ends.numbered = append(m.ends.numbered, r)
	m.ends.give(q, r.QueueOffset+1)
}

// checkEnds checks that all ways to ask for the end of a queue agree.
func (w *world) checkEnds() {
	w.sync()
	if !w.healthy() || w.group != nil && w.group.stop == nil {
		return
	}
	for _, q := range distinctQueues {
		info, _ := w.store.Queue(q.topic, q.id)
		res, getErr := w.store.Get(w.ctx, rocketstore.GetRequest{Topic: q.topic, QueueID: q.id, Offset: info.Max})
		res.Release()
		b := w.store.NewBatch()
		b.IfEnd(q.topic, q.id, 1<<40)
		_, err := b.Commit(w.ctx)
		conflict, refused := errors.AsType[*rocketstore.ConflictError](err)
		w.observe()
		after, _ := w.store.Queue(q.topic, q.id)
		if !w.ok("Get", getErr) || !refused && !w.ok("IfEnd", err) || !w.healthy() {
			return
		}
		switch least, most := w.model.ends.least(q), w.model.ends.given[q]; {
		case !refused || conflict.Next < info.Max || conflict.Next > after.Max:
			fail("Queue returns %+v, but IfEnd answers %v", info, err)
		case after.Max != info.Max: // a delivery came in between
		case res.Max != info.Max || res.Next != info.Max:
			fail("Queue returns %+v, but Get at its end returns the end %d and continues at %d", info, res.Max, res.Next)
		case info.Max > most || info.Max < least && w.store.Stats().Undispatched == 0:
			fail("Queue returns %+v, want an end from %d to %d", info, least, most)
		case info.Max > w.model.nextOffset(q):
			w.model.ends.shown[q] = info.Max
		}
	}
}

// readTooFar sets the group's offset past the end of a queue, and kills the store. The next opening continues the queue there.
func (w *world) readTooFar() {
	w.sync()
	if w.group != nil || !w.opts.HoldDelayed || w.opts.Checks.Checker != nil || !w.unharmed() {
		return // a delivery could take an offset that the group has passed
	}
	q := w.drawQueue()
	info, known := w.store.Queue(q.topic, q.id)
	if !known {
		return
	}
	at := info.Max + 1 + w.rng.Int64N(30)
	w.say("%v is read up to %d", q, at)
	w.store.SetConsumerOffset(q.topic, consumerGroup, q.id, at)
	w.model.offsets.set(q, at)
	w.model.ends.give(q, at)
	w.model.troubles++
	w.checkpoint()
	w.stop(killed)
	w.whole = false // only a lone store goes by its groups
	w.open()
	w.checkEnds()
}

// lookFirst sometimes returns a copy of the stopped store for checkLook. Otherwise it returns nil.
func (w *world) lookFirst() *memfs.FS {
	if len(w.model.log) == 0 || w.model.onDamage != recovery.Refuse || w.model.drops.undelete || !w.oneIn(3) {
		return nil
	}
	files := memfs.New()
	for name, f := range copyFiles(w.disk.power) {
		if f.Mode.IsDir() {
			check(files.MkdirAll(name, 0o750))
		} else {
			check(files.WriteFile(name, f.Data))
		}
	}
	return files
}

// checkLook checks that a read-only opening of the stopped store would have given what opening for writing has found.
func (w *world) checkLook(files *memfs.FS, report *recovery.Report) {
	if files == nil || !w.healthy() {
		return
	}
	w.say("the stopped store is opened read-only")
	o := rocketstore.Options{FS: &disk{power: crashfs.New(files), boot: w.disk.boot}, ReadOnly: true, NoIndex: w.shape.NoIndex, Now: w.now}
	s, err := rocketstore.Open("", &o)
	if err != nil {
		fail("the stopped store does not open read-only: %v", err)
	}
	defer func() { _ = s.Abandon() }() // only read
	m := w.model.view(report.LogEnd)
	m.keyed.follow(isCompacted(s))
	w.read(s, m)
}

// zeroLastUnit kills the store after a checkpoint, and zeroes the last unit of a queue. Opening must restore it.
func (w *world) zeroLastUnit() {
	w.checkpoint()
	w.stop(killed)
	defer func() { w.open(); w.model.ends.zeroed = false }()
	q := w.drawQueue()
	stored := slices.DeleteFunc(slices.Clone(w.model.live()), func(r *record) bool { return !r.SysFlag.Queued() || queueOf(r) != q })
	if len(stored) == 0 || w.faulty {
		return
	}
	at, size := stored[len(stored)-1].QueueOffset*consumequeue.UnitSize, w.shape.QueueSegmentSize
	dir := folderOf(q)
	name := path.Join(dir, mappedfile.SegmentName(at-at%size))
	if !mappedfile.AllZero(readFile(w.disk.power, path.Join(dir, mappedfile.SegmentName(at-at%size+size)))) {
		return // fillers follow, so the unit is not the last
	}
	if b := readFile(w.disk.power, name); int64(len(b)) == size && mappedfile.AllZero(b[at%size+consumequeue.UnitSize:]) {
		w.say("the last unit of %v is zeroed", q)
		clear(b[at%size:])
		w.disk.locked(func() { delete(w.disk.links, name) })
		writeFile(w.disk.power, name, b)
		w.model.ends.zeroed, w.whole = true, false
	}
}

// checkCount checks that no crash makes opening miss units that a checkpoint has counted. It would read the whole log.
func (w *world) checkCount(report *recovery.Report) {
	d := &w.model.drops
	e := &w.model.ends
	if strings.Contains(report.Reason, "fewer units") && !e.zeroed && !e.unitsLost && !d.underWay && !d.recent && w.healthy() {
		fail("opening walks the whole log: %s", report.Reason)
	}
	d.recent = d.recent && !w.healthy()
	e.unitsLost = e.unitsLost && (!w.healthy() || w.disk.space().inLife > plenty)
}
