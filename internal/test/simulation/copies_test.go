package simulation

import (
	"bytes"
	"context"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	snapshots "github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// view returns a copy of the model for readers, without the records and batches that end after an offset.
func (m *model) view(end int64) *model {
	var batches []*batch
	for _, b := range m.batches {
		if endOf(b.last()) <= end {
			batches = append(batches, new(*b))
		} else if len(m.partBefore(b.last())) > 0 {
			end = min(end, b.records[0].PhysicalOffset)
		}
	}
	log := slices.DeleteFunc(slices.Clone(m.log), func(r *record) bool { return endOf(r) > end })
	whole := end
	if len(log) < len(m.log) {
		whole = min(end, m.log[len(log)].PhysicalOffset)
	}
	return &model{
		shape: m.shape, sent: m.sent, log: log, holdings: m.holdings, end: min(end, m.end), batches: batches, parts: m.parts, unsure: m.unsure,
		removals: entriesBefore(m.removals, whole), values: entriesBefore(m.values, whole), keyed: m.keyed.before(whole),
		drops: m.drops.before(end),
	}
}

// second opens another store, reads it, and closes it.
func (w *world) second(what string, o rocketstore.Options, m *model, fill func(*rocketstore.Store)) {
	o.HoldDelayed, o.Now, o.DedupWindow, o.Compaction = true, w.now, w.opts.DedupWindow, w.shape.Compaction
	s, err := rocketstore.Open("", &o)
	if err != nil {
		fail(what+" does not open: %v", err)
	}
	defer func() { _ = s.Abandon() }() // after a violation
	if fill != nil {
		fill(s)
	}
	m.keyed.follow(isCompacted(s))
	if m.keyed.on && !o.ReadOnly && w.oneIn(2) {
		check(s.Compact(w.ctx, keyedTopic))
		m.keyed.compacted(m.end)
	}
	w.read(s, m)
	if !o.ReadOnly {
		w.checkIDs(s, m)
	}
	w.checkTimerStats(s, m)
	w.checkBounds(s, m)
	check(s.Close(w.ctx))
	if !o.ReadOnly {
		w.promote(what, o, m)
	}
}

// openReadOnly reads the directory of the running store.
func (w *world) openReadOnly() {
	w.sync()
	if w.healthy() {
		m := w.model.view(w.model.end)
		w.second("the read-only store", rocketstore.Options{FS: &disk{power: w.disk.power, boot: w.disk.boot}, ReadOnly: true, NoIndex: w.shape.NoIndex}, m, nil)
	}
}

// feedReplica copies the log to a new store, in pieces that end anywhere.
func (w *world) feedReplica() {
	var log []byte
	for at := w.model.start; at < w.model.end; at = w.model.start + int64(len(log)) {
		if !w.ok("ReadRaw", w.store.ReadRaw(at, int(w.model.end-at), func(b []byte) error { log = append(log, b...); return nil })) {
			return
		}
		if at == w.model.start+int64(len(log)) { // a sync must be on its way
			ctx, cancel := context.WithTimeout(w.ctx, time.Millisecond)
			err := (*assembly.Store)(w.store).WaitAppended(ctx, w.model.end)
			cancel()
			if !w.ok("WaitAppended", err) {
				return
			}
		}
	}
	o := w.store.Layout()
	o.FS, o.NoIndex = memfs.New(), w.shape.NoIndex
	m := w.model.view(w.model.end)
	m.kept = shelf{} // it gets only the log
	m.log = slices.DeleteFunc(m.log, func(r *record) bool { return r.PhysicalOffset < m.start && isTimer(r) })
	m.batches = slices.DeleteFunc(m.batches, func(b *batch) bool { return !slices.Contains(m.live(), b.last()) })
	for _, b := range m.batches { // a deletion lists only the offsets that the master had, and a lost trailer may have removed some
		if w.model.skipped && len(b.offsets) > 0 && b.offsets[0].Offset < 0 {
			b.unsure = distinctQueues
		}
	}
	m.values = slices.DeleteFunc(m.values, func(e entry) bool { return e.At < m.start })
	m.keyed = compaction{on: m.keyed.on}
	for _, r := range m.live() {
		m.keyed.add(r)
	}
	w.second("the replica", o, m, func(s *rocketstore.Store) {
		if m.keyed.on {
			check(s.SetCompacted(keyedTopic))
		}
		at := w.model.start
		for piece := range slices.Chunk(log, 1+w.rng.IntN(5000)) {
			w.feed(s, at, piece)
			// The replica cannot know yet that a batch is broken further on.
			at += int64(len(piece))
			if !w.model.skipped && w.rng.IntN(len(log)) < 3*len(piece) {
				w.catchUp()
				w.say("fed up to %d", at)
				w.readWhole(s, m.view(at))
			}
		}
		for level, offset := range (*assembly.Store)(w.store).DelayOffsets() {
			(*assembly.Store)(s).SetDelay(progress.Delay{Level: int(level), Offset: offset})
		}
		if w.oneIn(2) { // a new member of a group also gets the values that the log lacks
			if shared, err := (*assembly.Store)(w.store).Removals().Share(w.ctx, m.start); w.ok("Share", err) && w.healthy() {
				w.catchUp()
				check((*assembly.Store)(s).Removals().Adopt(shared))
				m.values = w.model.values
			}
		}
	})
}

// backup is a snapshot of the store. It shares the files that the snapshot asks for, as hard links do.
type backup struct {
	*memfs.FS
	disk   *disk
	shared map[string]mappedfile.File
	was    map[string][]byte
	model  *model
}

func (b *backup) Share(name string) error {
	b.shared[name] = must(b.disk.power.OpenFile(name, os.O_RDONLY, 0))
	b.was[name] = content(b.shared[name])
	b.disk.locked(func() { b.disk.links[name] = true })
	return nil
}

func (b *backup) Create(name string, size int64) (snapshot.TargetFile, error) {
	check(b.WriteFile(name, make([]byte, size)))
	return b.Open(name)
}

func (b *backup) Open(name string) (snapshot.TargetFile, error) {
	return b.OpenFile(name, os.O_RDWR, 0)
}
func (b *backup) Mkdir(name string) error { return b.MkdirAll(name, 0o750) }

func (w *world) snapshot() {
	w.examineBackup()
	w.sync()
	if !w.healthy() || len(w.model.live()) == 0 {
		return
	}
	b := &backup{memfs.New(), w.disk, map[string]mappedfile.File{}, map[string][]byte{}, w.model.view(w.model.end)}
	if w.oneIn(8) {
		w.snapshotRunning(b)
		return
	}
	_, err := snapshots.Run(w.ctx, must(read.Open(copyFiles(w.disk.power))), b, func(f finding.Finding) { fail("the snapshot reports %v", f) })
	if err != nil {
		fail("the snapshot fails: %v", err)
	}
	w.backup = b
}

// snapshotRunning lets the store back itself up. That needs a real directory, which is slow.
func (w *world) snapshotRunning(b *backup) {
	parent := must(os.MkdirTemp("", "simulation"))
	defer func() { check(os.RemoveAll(parent)) }()
	dir := filepath.Join(parent, "backup")
	if !w.ok("Snapshot", w.store.Snapshot(w.ctx, dir)) {
		return
	}
	check(fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		return b.WriteFile(name, must(fs.ReadFile(os.DirFS(dir), name)))
	}))
	w.backup = b
}

// examineBackup checks that the last snapshot still holds what the store held then.
func (w *world) examineBackup() {
	b := w.backup
	w.backup = nil
	if b == nil {
		return
	}
	w.say("the snapshot is opened")
	w.disk.locked(func() { clear(w.disk.links) })
	for _, name := range slices.Sorted(maps.Keys(b.shared)) {
		if !bytes.Equal(content(b.shared[name]), b.was[name]) {
			fail("the store has changed %s of a snapshot", path.Dir(name))
		}
		check(b.WriteFile(name, b.was[name]))
	}
	w.doneReading()
	w.second("the snapshot", rocketstore.Options{FS: b.FS, NoIndex: w.shape.NoIndex}, b.model, nil)
}

// limitDispatch hides a put from readers for a while.
func (w *world) limitDispatch() {
	w.put(w.drawMessage(plain))
	if w.group != nil {
		return
	}
	w.sync()
	end := w.model.end
	if !w.healthy() || !w.ok("LimitDispatch", (*assembly.Store)(w.store).LimitDispatch(end)) {
		return
	}
	m := w.drawMessage(plain)
	res, err := w.store.PutLoose(w.ctx, m.Message)
	w.answered(m, res, err)
	w.settle()
	q, shown := queue{m.Topic, m.QueueID}, w.model.view(end)
	shown.end, shown.partial = w.model.end, w.model.partial // a hidden record is wrong even after a fault
	reading{w, w.store, shown}.queue(q, shown.queued()[q])
	w.ok("LimitDispatch", (*assembly.Store)(w.store).LimitDispatch(assembly.NoDispatchLimit))
}
