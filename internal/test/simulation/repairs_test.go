package simulation

import (
	"bytes"
	"errors"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing/fstest"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// checkFiles checks that inspect finds no error in a closed store. That includes what would mislead RocketMQ.
func (w *world) checkFiles() {
	if !w.model.clean || len(w.model.live()) == 0 {
		return
	}
	d := must(read.Open(copyFiles(w.disk.power)))
	w.checkPending(d)
	for f, err := range checker.Run(w.ctx, d, checker.Options{}) {
		check(err)
		if f.Severity == finding.Error {
			fail("check finds "+string(f.Kind)+": %v", f)
		}
	}
}

// numberOf returns the number of the message that a record holds, or that an op message ends.
func (m *model) numberOf(r *record) int32 {
	if string(r.Topic) != names.OpTopic {
		return r.Flag
	}
	for _, half := range slices.Backward(m.log) {
		if half.PhysicalOffset < r.PhysicalOffset && string(half.Topic) == names.HalfTopic && strconv.FormatInt(half.QueueOffset, 10) == string(r.Body) {
			return half.Flag
		}
	}
	return 0
}

// damageAndRepair damages one record of the closed store, and repairs the store in one of the ways that the manual offers.
func (w *world) damageAndRepair() {
	defer w.open()
	w.stop(alive)
	m := w.model
	live := m.live()
	if !m.clean || len(live) < 3 {
		return
	}
	r := pick(w, live[1:len(live)-1]...)
	w.damage(r)
	if catalog.Is(r) {
		w.remove(catalog.CacheFile) // with it, the lost entries would last for an unknown time
	}
	m.troubles, w.whole, w.offsite.edited = m.troubles+1, false, true
	way := w.rng.IntN(4)
	if way == 1 && m.kept.list.Boundary > m.start { // the verb refuses a cut among the records of an interrupted pass
		way = 0
	}
	switch way {
	case 0:
		w.repair("skip", func(fix *repair.Repair) (*repair.Journal, error) { return fix.Skip(w.ctx) })
		m.lose(r)
	case 1:
		w.cutAtDamage(r, w.repairCut)
	case 2:
		w.readAllNextTime(recovery.Skip)
		m.lose(r)
	case 3:
		w.cutAtDamage(r, w.recoveryCut)
	}
}

// readAllNextTime makes the next opening find the damage.
func (w *world) readAllNextTime(choice recovery.OnDamage) {
	w.say("the next opening reads the whole log, with OnDamage %d", choice)
	writeFile(w.disk.power, layout.Abort, nil)
	w.remove(derive.CheckpointFile)
	w.model.onDamage = choice
}

// damage changes a byte that a checksum of a record covers, or zeroes the whole record.
func (w *world) damage(r *record) {
	at := r.PhysicalOffset % w.shape.SegmentSize
	name := path.Join(derive.CommitLogDir, mappedfile.SegmentName(r.PhysicalOffset-at))
	b := readFile(w.disk.power, name)
	end, covered := int(at)+r.PropertiesAt()-len(r.Topic)-3, len(r.Body)
	if r.Seal == commitlog.Sealed {
		end, covered = int(at)+int(r.Size), int(r.Size)
	}
	if len(r.Body) > 0 && w.oneIn(2) {
		b[end-1-w.rng.IntN(covered)] ^= 0x40
	} else {
		clear(b[at:][:r.Size])
	}
	w.say("damage to #%d at %d in %s", r.Flag, r.PhysicalOffset, r.Topic)
	w.disk.locked(func() { delete(w.disk.links, name) })
	writeFile(w.disk.power, name, b)
}

// lose removes a damaged record from the model.
func (m *model) lose(r *record) {
	m.skipped, m.lost = true, append(m.lost, r)
	m.loseTimerEnd(r)
	m.loseOriginals(r.PhysicalOffset, r.PhysicalOffset+1)
	m.loseEntries(r)
	m.loseJobRecord(r)
	if b := m.batchOf(r); b != nil && b.last() == r {
		b.excused = true
	}
	if s := m.sent[m.numberOf(r)]; s != nil {
		s.excused = true
	}
	m.log = slices.DeleteFunc(m.log, func(e *record) bool { return e == r })
}

// repair runs a repair. Sometimes it undoes the repair, which must restore every byte, and runs it again.
func (w *world) repair(name string, run func(*repair.Repair) (*repair.Journal, error)) {
	before := storeFiles(w.disk.power)
	number := w.attempt(name, run)
	if number == 0 || !w.oneIn(4) {
		return
	}
	undone := func(fix *repair.Repair) bool {
		journals, _ := fix.Journals() // after an error, the undo reports it
		return slices.ContainsFunc(journals, func(j *repair.Journal) bool { return j.Number == number && j.State == repair.Undone })
	}
	w.attempt("undo", func(fix *repair.Repair) (*repair.Journal, error) {
		if undone(fix) || !w.healthy() {
			return nil, nil
		}
		return fix.Undo()
	})
	after := storeFiles(w.disk.power)
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(before)), slices.Sorted(maps.Keys(after))) {
		if a, b := before[name], after[name]; a == nil || b == nil || !bytes.Equal(a.Data, b.Data) {
			fail("the undo has not restored %s", name)
		}
	}
	w.attempt(name, run)
}

// storeFiles returns the files that a repair may change.
func storeFiles(fsys mappedfile.FS) fstest.MapFS {
	files := copyFiles(fsys)
	maps.DeleteFunc(files, func(name string, f *fstest.MapFile) bool {
		return f.Mode.IsDir() || name == recovery.LockFile || strings.HasPrefix(name, "lost+found/") || strings.HasPrefix(name, "rocketstore.") ||
			strings.HasSuffix(name, ".tmp") || strings.HasPrefix(name, compactlog.OwnRoot) || name == timerindex.CacheFile // never synced, so a power cut may change it
	})
	return files
}

// attempt runs one step of an operator. After a fault it finishes that step, or runs it again. It returns the number of
// the journal if the first try has made one.
func (w *world) attempt(name string, run func(*repair.Repair) (*repair.Journal, error)) (number int) {
	w.say("repair %s", name)
	for again := false; ; again = true {
		fix, err := repair.Open(w.disk)
		if err == nil {
			var j *repair.Journal
			if _, err = fix.Finish(); errors.Is(err, repair.ErrNothing) {
				j, err = run(fix)
			}
			if again && errors.Is(err, repair.ErrNothing) {
				err = nil
			}
			err = errors.Join(err, fix.Close())
			if j != nil && !again {
				number = j.Number
			}
		}
		done := w.ok("repair "+name, err) && w.healthy()
		w.revive()
		if done {
			return number
		}
		number = 0
	}
}

// rebuild replaces the derived files of the closed store, or removes some of them for the next opening to rebuild.
func (w *world) rebuild() {
	defer w.open()
	w.stop(alive)
	live := w.model.live()
	if !w.model.clean || len(live) == 0 {
		return
	}
	if w.oneIn(2) {
		r := pick(w, live...)
		folders := []string{recovery.IndexDir, derive.CheckpointFile, "transaction", timerindex.CacheFile, catalog.CacheFile}
		if r.SysFlag.Queued() {
			folders = append(folders, path.Join(recovery.QueueDir, string(r.Topic), strconv.Itoa(int(r.QueueID))))
		}
		w.remove(pick(w, folders...))
		return
	}
	table := w.shape.Transactions == rocketstore.StateTable
	made, what := memfs.New(), rebuild.Derived{Queues: true, Index: !w.shape.NoIndex, States: table, Redo: table, Checkpoint: true}
	_, err := rebuild.Run(w.ctx, must(read.Open(copyFiles(w.disk.power))), made, rebuild.Options{Derived: what}, func(finding.Finding) {})
	if err != nil {
		fail("rebuild fails: %v", err)
	}
	w.repair("swap", func(fix *repair.Repair) (*repair.Journal, error) {
		if j, err := fix.Swap(w.ctx, made); !errors.Is(err, repair.ErrNothing) {
			return j, err
		}
		return nil, nil
	})
	w.checkFiles()
}

// remove durably removes the files at and below a name.
func (w *world) remove(name string) {
	w.say("%s is removed", name)
	for file, f := range copyFiles(w.disk.power) {
		if !f.Mode.IsDir() && strings.HasPrefix(file+"/", name+"/") {
			check(errors.Join(w.disk.power.Remove(file), w.disk.power.SyncDir(path.Dir(file))))
			w.disk.locked(func() { delete(w.disk.links, file) })
		}
	}
}
