package simulation

import (
	"cmp"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/change"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/recovery"
)

// isSmall reports whether the history of a seed has a small disk, Retention.MaxDisk, or both.
func isSmall(seed uint64) bool { return seed%5 == 2 }

// shortage says how much of the reserve was gone when the disk refused a call. Each level excuses more.
type shortage int

const (
	plenty     shortage = iota
	noPuts              // ordinary puts may fail, and nothing else
	noPayments          // half: deliveries and acknowledgements may fail too
	noRemovals          // seven eighths
	noReserve           // anything may fail
)

// excuses holds the shortage from which a call may return ErrDiskFull. All other calls need noReserve, which counts as a fault.
var excuses = map[string]shortage{
	"put": noPuts, "Batch.Commit": noPuts, "AckIn": noPuts, "IfEnd": noPuts, "IfNew": noPuts, "Err": noPuts, "Compact": noPuts,
	"Truncate": noPuts, "SetCompacted": noPuts, "Snapshot": noPuts, // they copy records
	"Ack": noPayments, "Retry": noPayments, "Extend": noPayments, "Reject": noPayments, "Receive": noPayments, "Queue.Close": noPayments,
	"EndTransaction": noPayments, "CancelTimer": noPayments, "Expire": noPayments,
	"a removal": noRemovals, "Reset": noRemovals, "Delete": noRemovals, "Redrive": noPuts, "Release": noPayments, "FromEnd": noPayments,
	"Fail": noPayments, "Cancel": noRemovals, "RetryNow": noPuts,
}

// room is the space of a disk. Its limit binds only the calls of the store and its tools. The disk's mutex guards it.
type room struct {
	files   *memfs.FS
	size    int64 // bytes; 0: no limit
	other   int64 // bytes that another program holds
	greedy  bool  // that program takes what becomes free, after each step
	maxDisk int64 // for the lives that set Retention.MaxDisk
	reserve int64 // bytes of the whole reserve
	shown   int64 // its bytes, as the trace last gave them

	tool    bool     // no store is open, or it works as a repair does
	lent    bool     // the operator has made room for that tool
	inStep  shortage // the worst since the step began
	inLife  shortage
	peak    int64 // the most bytes in use in this life
	starved int   // calls that were refused without any reserve, since the other program last gave way
	strict  bool  // the reserve was whole before this call, so nothing excuses its failure
}

// drawRoom returns a new disk's files.
func (w *world) drawRoom(small bool) *room {
	r := &room{files: memfs.New(), reserve: reserve.SizeFor(w.shape.SegmentSize, false)}
	if !small {
		return r
	}
	o, kind := &w.shape, w.rng.IntN(4)
	// A file takes a whole block. With three entries in each, the derived files would be ten times the log.
	o.QueueSegmentSize, o.IndexEntries, o.StateSegmentSize, o.RedoSegmentSize = max(o.QueueSegmentSize, 400), 300, 240, 400
	if kind < 3 {
		r.size = r.reserve + 4*o.SegmentSize + 16*o.QueueSegmentSize + pick[int64](w, 160, 256, 512)<<10
	}
	if kind > 1 {
		r.maxDisk = pick[int64](w, 0, 0, 64<<10) + retention.Sizes{
			Segment: o.SegmentSize, Queue: o.QueueSegmentSize, State: o.StateSegmentSize, Redo: o.RedoSegmentSize, IndexSlots: o.IndexSlots,
			IndexEntries: o.IndexEntries, NoIndex: o.NoIndex, StateTable: o.Transactions == rocketstore.StateTable,
		}.SmallestLimit(1)
		o.Compaction.KeepDeletions = min(o.Compaction.KeepDeletions, time.Hour) // the limit overrides it
	}
	w.model.keyed.rounds = w.usesKeys // lack of room starts them
	w.say("a disk of %d, MaxDisk %d", r.size, r.maxDisk)
	return r
}

func (r *room) small() bool { return r.size > 0 || r.maxDisk > 0 }

// drawMaxDisk adds the limit to the options of most lives.
func (w *world) drawMaxDisk(r *rocketstore.Retention) {
	if limit := w.disk.room.maxDisk; limit > 0 && !w.model.ending && !w.oneIn(5) {
		r.MaxDisk, r.Every = limit, cmp.Or(r.Every, pick(w, retentionPauses...))
		r.RefuseWhenFull = r.KeepUnconsumed && w.backPressure
		w.say("MaxDisk %d, refuse when full %t", limit, r.RefuseWhenFull)
	}
}

// grow runs a call that may need blocks. The caller holds the disk's mutex.
func (d *disk) grow(name string, call func() error) error {
	r := d.room
	if r == nil {
		return call()
	}
	if r.size > 0 && !r.lent {
		r.files.Limit(max(1, r.size-r.other))
		defer r.files.Limit(0)
	}
	err := call()
	r.peak = max(r.peak, r.files.Used())
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	level := noPuts
	switch left, refills := r.reserveLeft(), name == layout.Reserve; {
	case !refills && (r.tool || strings.HasPrefix(name, layout.LostAndFound)):
		level, r.lent = noReserve, true
	case !refills && left == 0:
		level = noReserve
		r.starved++
	case refills && left >= r.reserve/2:
	case left <= r.reserve/8:
		level = noRemovals
	case left <= r.reserve/2:
		level = noPayments
	}
	if level == noReserve {
		d.fired, d.recent = append(d.fired, "no room for "+name+", and no reserve"), true
	}
	r.inStep, r.inLife = max(r.inStep, level), max(r.inLife, level)
	return err
}

// unshare replaces a file that a snapshot shares. The old blocks stay while they are mapped, but they are the snapshot's, which the
// limit does not count.
func (r *room) unshare(replace func()) {
	before := r.files.Used()
	replace()
	if r.size > 0 {
		r.size += max(0, r.files.Used()-before)
	}
}

func (r *room) reserveLeft() int64 {
	for _, e := range must(r.files.ReadDir(".")) {
		if e.Name() == layout.Reserve {
			return must(e.Info()).Size()
		}
	}
	return 0
}

// space returns a copy of the disk's room.
func (d *disk) space() (r room) {
	d.locked(func() { r = *d.room })
	return r
}

// restart replaces the files with those that a power cut has left. Deleted files may be back, and holes are filled. Neither
// takes the blocks of the reserve, and the holes of the logs do not take those of lost queues.
func (d *disk) restart(image mappedfile.FS) {
	r := d.room
	had, before := r.reserveLeft(), r.segmentBlocks()
	r.files, d.power, d.ruled = image.(*memfs.FS), crashfs.New(image), nil
	for name, now := range r.segmentBlocks() {
		if was, ok := before[name]; ok && r.size > 0 {
			r.size += max(0, now-was)
		}
	}
	r.fit(had)
}

// segmentBlocks returns the bytes that each file of the commit log and of the compaction logs takes.
func (r *room) segmentBlocks() map[string]int64 {
	all := map[string]int64{}
	for dirs := []string{layout.CommitLog, layout.Compaction}; len(dirs) > 0; dirs = dirs[1:] {
		entries, _ := r.files.ReadDir(dirs[0]) // a new store has no such folder
		for _, e := range entries {
			name := path.Join(dirs[0], e.Name())
			if e.IsDir() {
				dirs = append(dirs, name)
			} else {
				all[name] = fileinfo.EntryBlocks(e)
			}
		}
	}
	return all
}

// fit makes the disk large enough for its files, with a reserve of some bytes.
func (r *room) fit(reserve int64) {
	need := r.files.Used() + max(0, reserve-r.reserveLeft())
	if r.size > 0 {
		r.size = max(r.size, need)
		r.other = min(r.other, r.size-need)
	}
}

// endLoan brings the limit back after a tool. The files that it has saved stay, and the operator leaves room for the reserve.
func (r *room) endLoan() {
	if r.lent {
		r.fit(r.reserve)
	}
	r.lent = false
}

// beginLife precedes an opening. One that saves damaged records counts as a tool.
func (w *world) beginLife() {
	w.disk.locked(func() {
		r := w.disk.room
		r.reserve, r.inLife, r.peak = reserve.SizeFor(w.shape.SegmentSize, w.opts.Sparse), plenty, r.files.Used()
		r.tool = w.model.onDamage != recovery.Refuse
		r.fit(0)
	})
}

// useTools says whether the next calls come from a tool. The first one that finds the disk full fails, and then gets room.
func (d *disk) useTools(on bool) {
	d.locked(func() {
		d.room.tool = on
		if !on {
			d.room.endLoan()
		}
	})
}

// beginStep lets a greedy program take what is free.
func (w *world) beginStep() {
	w.write = write{}
	w.disk.locked(func() {
		r := w.disk.room
		r.inStep, r.starved = plenty, 0
		r.endLoan()
		if r.greedy {
			r.other = max(0, r.size-r.files.Used())
		}
	})
}

// mostStarved is how many calls fail without any reserve before the other program gives way.
const mostStarved = 6

// judgeShortage records what a full disk excuses. A store that has the disk to itself must not get stuck without its reserve.
func (w *world) judgeShortage() {
	r := w.disk.space()
	if left := r.reserveLeft(); r.size > 0 && left != r.shown {
		w.say("the reserve has %d bytes", left)
		w.disk.locked(func() { w.disk.room.shown = left })
	}
	if r.reserveLeft() >= r.reserve {
		w.peakPending = 0
	}
	if r.small() {
		w.peakPending = max(w.peakPending, w.model.pendingBytes())
	}
	if r.inLife >= noPayments && !w.faulty {
		w.say("half of the reserve is gone")
		w.faulty = true
	}
	if r.starved < mostStarved {
		return
	}
	if r.other == 0 && r.starved > 20*mostStarved {
		if !w.hasTooMuchPending(w.peakPending) {
			fail("the store has filled its disk, and has no reserve left: %v", w.usage())
		}
		w.say("the store has had %d bytes pending, and gets more room", w.peakPending)
		w.disk.locked(func() { w.disk.room.size, w.disk.room.starved = r.size+min(r.size, w.peakPending), 0 })
	}
	if r.other == 0 && w.usage()[layout.LostAndFound] > 0 { // those files are the operator's
		w.remove(layout.LostAndFound)
	}
	if r.other > 0 {
		w.say("the other program gives way")
		w.disk.locked(func() { w.disk.room.other, w.disk.room.greedy, w.disk.room.starved = 0, false, 0 })
	}
}

// lacksRoom reports whether a full disk or MaxDisk is a reason for the error of a call.
func (w *world) lacksRoom(what string, err error) bool {
	r, need := w.disk.space(), cmp.Or(excuses[what], noReserve)
	recordsJobs := slices.Contains([]string{"Close", "Sync", "Checkpoint"}, what)
	if recordsJobs && strings.HasPrefix(err.Error(), "work queue ") { // it has the share of Queue.Close
		need = excuses["Queue.Close"]
	}
	switch {
	case !errors.Is(err, rocketstore.ErrDiskFull) || r.strict:
		return false
	case errors.Is(err, change.ErrLimit):
		if w.optionsPromiseRoom() {
			w.promise.refusal = err
		}
		return need == noPuts && w.isNearLimit(what, err)
	case w.group != nil: // the group writes the log and the tables, and has no reserve
		return r.inLife >= noPuts
	case w.usesKeys && slices.Contains([]string{"Checkpoint", "Close", "DropQueue"}, what): // they wait for the copies
		return r.inLife >= noPayments
	case what == "Err":
		return r.inLife >= need
	}
	return r.inStep >= need
}

// taken returns the bytes of the blocks of all files.
func (w *world) taken() int64 { return w.disk.space().files.Used() }

// usage lists the bytes of each top-level file and folder.
func (w *world) usage() map[string]int64 {
	all := map[string]int64{}
	for name, f := range copyFiles(w.disk.power) {
		for path.Dir(name) != "." {
			name = path.Dir(name)
		}
		if f.Mode&fs.ModeDir == 0 {
			all[name] += (int64(len(f.Data)) + mappedfile.PageSize - 1) / mappedfile.PageSize * mappedfile.PageSize
		}
	}
	return all
}

// onlyBeginsSegment reports whether a batch says nothing. A store writes that to leave its only segment.
func onlyBeginsSegment(batch []*record) bool {
	if len(batch) != 2 || !batchlog.IsTrailer(batch[1]) {
		return false
	}
	trailer := must(batchlog.DecodeTrailer(batch[1].Body))
	return len(trailer.Offsets)+len(trailer.IDs) == 0
}
