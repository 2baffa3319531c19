package timers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	rules "github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// checker compares the timer log, the wheel and their checkpoint with each other and with the commit log.
type checker struct {
	*state
	deliver func(finding.Finding)
	clean   bool
	shape   timerlog.Shape
	files   []timerlog.File
	wheel   timerlog.Wheel // the newest

	slots   map[int64]timerlog.Slot // by number, as the timer log implies them
	linked  map[int64]uint64        // one bit for the queue offset of each timer that has a unit
	repeats repeats
}

// Check checks the timers' files. Waiting timers are no fault.
func Check(ctx context.Context, d *read.Dir, report func(finding.Finding)) error {
	if !slices.ContainsFunc([]string{path.Join(derive.QueueDir, names.TimerTopic), timerlog.Dir, timerlog.WheelFile, timerlog.CheckpointFile}, d.Exists) {
		return nil
	}
	return withState(ctx, d, useQueues, func(t *state) error {
		if n := t.index.Waiting(timerindex.Messages).Len(); n > 0 {
			report(finding.Finding{
				Kind: finding.TimersWaiting, Severity: finding.Info, File: timerlog.WheelFile,
				Text: "the timer holds " + finding.Count(n, "undelivered message", "undelivered messages"),
			})
		}
		c := &checker{state: t, deliver: report, clean: d.Clean(), slots: map[int64]timerlog.Slot{}, linked: map[int64]uint64{}}
		c.repeats.byKey = map[uint64]int64{}
		c.checkCheckpoint()
		writtenByUs := t.checkpoint.Own || t.checkpoint.Carried
		if writtenByUs && t.checkpoint.LogEnd == 0 && !d.Exists(timerlog.WheelFile) {
			return c.checkRepeats(ctx) // the checkpoint sends RocketMQ to the queue
		}
		err := c.checkFiles(ctx)
		if !c.replaced() {
			return err
		}
		return ctx.Err()
	})
}

// replaced reports whether a running store has written the files again since the check began.
func (c *checker) replaced() bool {
	if c.clean {
		return false
	}
	now, _ := timerlog.ReadCheckpoint(c.dir.Mapped()) // an unreadable file is not Own
	return now.Own && (now != c.checkpoint || now.LogEnd == 0)
}

func (c *checker) report(kind finding.Kind, severity finding.Severity, file string, offset int64, format string, args ...any) {
	if !c.replaced() {
		c.deliver(finding.Finding{Kind: kind, Severity: severity, File: file, Offset: offset, Text: fmt.Sprintf(format, args...)})
	}
}

// reportDamage turns an error about invalid bytes into a finding, and returns any other error.
func (c *checker) reportDamage(kind finding.Kind, err error) error {
	f, ok := finding.OfCorruption(err, kind)
	if !ok {
		return err
	}
	c.report(kind, finding.Error, f.File, f.Offset, "%s", f.Text)
	return nil
}

// ifClean returns the severity of a disagreement that a kill can explain.
func (c *checker) ifClean(s finding.Severity) finding.Severity {
	if c.clean {
		return s
	}
	return finding.Info
}

func (c *checker) checkCheckpoint() {
	const file = timerlog.CheckpointFile
	_, end := c.Bounds(names.TimerTopic, 0)
	_, doneLists := c.Bounds(names.TimerDoneTopic, 0)
	missing := c.reportDamage(finding.NoTimerProgress, c.checkpointErr) != nil
	// A store of ours has no files before its first export, and needs none while every timer waits.
	exportWasDue := c.clean && doneLists > 0
	needed := c.dir.Exists(timerlog.WheelFile) || !c.dir.Exists(layout.Marker) || exportWasDue
	hasFileTimers := end > 0 && !c.inRocksDB
	if missing && needed && hasFileTimers && c.dir.Exists(derive.CommitLogDir) {
		c.report(finding.NoTimerProgress, finding.Warning, file, 0, "the file is missing or empty, but the store has timers")
	}
	if end > 0 && c.checkpoint.QueueOffset > end {
		c.report(finding.WrongTimer, c.ifClean(finding.Warning), file, 16, "the queue offset is %d, but the timer queue ends at %d", c.checkpoint.QueueOffset, end)
	}
	if c.progress.Inferred && c.checkpoint.QueueOffset > 0 && !c.inRocksDB {
		c.report(finding.WrongTimer, c.dir.RestartSeverity(), file, 0,
			"the read time is %s, but the log shows no delivery of a timer that is due at %s; RocketMQ would skip %s",
			finding.Time(c.checkpoint.ReadTime), finding.Time(c.index.Earliest()),
			finding.Count(c.index.CountDespite(timerindex.ProgressOf(c.checkpoint)), "timer", "timers"))
	}
}

func (c *checker) checkFiles(ctx context.Context) (err error) {
	fsys := c.dir.Mapped()
	if c.shape, err = timerlog.ReadShape(fsys); err != nil {
		return err
	}
	if c.files, err = timerlog.Files(fsys); err != nil {
		return err
	}
	for i, f := range c.files {
		if creating := f.Size == 0 && i == len(c.files)-1 && !c.clean; f.Size != c.shape.FileSize && !creating {
			c.report(finding.BadTimerFile, finding.Error, f.Name(), min(f.Size, c.shape.FileSize), "the file has %d bytes, expected %d", f.Size, c.shape.FileSize)
		}
	}
	end, err := timerlog.ScanLog(fsys, func(at int64, u timerlog.Unit) error {
		c.linkUnit(at, u)
		return cmp.Or(c.checkUnit(at, u), ctx.Err())
	})
	if torn := errors.Is(err, mappedfile.ErrCorrupt) && c.unflushed(end); err != nil && !torn {
		return c.reportDamage(finding.BadTimerFile, err)
	}
	if end < c.checkpoint.LogEnd {
		file, offset := c.place(end)
		c.report(finding.BadTimerFile, finding.Error, file, offset, "the timer log ends at position %d, but %s says %d", end, timerlog.CheckpointFile, c.checkpoint.LogEnd)
		return nil
	}
	return errors.Join(c.checkWheel(), c.checkWaiting(ctx), c.checkRepeats(ctx)) // independent checks
}

// unflushed reports whether a running or killed RocketMQ may not have finished writing a position of the timer log.
func (c *checker) unflushed(position int64) bool {
	return !c.clean && position >= c.checkpoint.LogEnd
}

// expired reports whether a position lies in a file of the timer log that RocketMQ has deleted.
func (c *checker) expired(position int64) bool {
	return len(c.files) > 0 && position < c.files[0].Start
}

func (c *checker) place(position int64) (file string, offset int64) {
	offset = position % c.shape.FileSize
	return timerlog.File{Start: position - offset}.Name(), offset
}

// severityAt returns Error for a slot that RocketMQ has yet to deliver, and Warning for an older one.
func (c *checker) severityAt(tick int64) finding.Severity {
	if tick >= c.checkpoint.ReadTime/c.shape.Precision {
		return finding.Error
	}
	return finding.Warning
}

// linkUnit adds a unit to its expected slot, and checks its link.
func (c *checker) linkUnit(at int64, u timerlog.Unit) {
	tick := u.SlotTime() / c.shape.Precision
	s, ok := c.slots[timerlog.SlotNumber(tick)]
	if !ok || s.Tick != tick {
		s = timerlog.Slot{Tick: tick, First: at, Last: -1}
	}
	linked := u.Previous == s.Last || s.Last < 0 && c.expired(u.Previous)
	if !linked && !c.unflushed(at) {
		file, offset := c.place(at)
		c.report(finding.BadTimerFile, c.severityAt(tick), file, offset, "the unit's previous position is %d, expected %d", u.Previous, s.Last)
	}
	s.Last, s.Count = at, s.Count+1
	if u.Magic&timerlog.MagicDelete != 0 {
		s.Count -= 2
	}
	c.slots[timerlog.SlotNumber(tick)] = s
}

// checkUnit compares a unit with its record.
func (c *checker) checkUnit(at int64, u timerlog.Unit) error {
	if u.PhysicalOffset == timerlog.NoRecord {
		return nil
	}
	r, ok, err := c.Log.Read(u.PhysicalOffset, finding.Ignore)
	if errors.Is(err, mappedfile.ErrCorrupt) { // the check of the kept files reports it
		return nil
	} else if err != nil {
		return err
	}
	damaged := ok && r.Damaged != "" // the check of the log reports it
	expired := !ok && u.PhysicalOffset >= 0 && u.PhysicalOffset < c.Log.Start()
	if damaged || expired {
		return nil
	}
	tick := u.SlotTime() / c.shape.Precision
	report := func(kind finding.Kind, severity finding.Severity, format string, args ...any) {
		file, offset := c.place(at)
		c.report(kind, severity, file, offset, format, args...)
	}
	t, isTimer := timerindex.Parse(&r.Record)
	foundTimer := ok && isTimer && string(r.Topic) == names.TimerTopic
	matchesUnit := r.Size == u.Size && r.PhysicalOffset == u.PhysicalOffset
	if !foundTimer || !matchesUnit {
		report(finding.StrayTimer, c.ifClean(c.severityAt(tick)), "the unit points to %d, where the log has no timer of %d bytes", u.PhysicalOffset, u.Size)
		return nil
	}
	c.repeats.afterUnits = r.QueueOffset + 1
	if c.severityAt(tick) != finding.Error || c.checkpointErr != nil {
		return nil
	}
	c.linked[r.QueueOffset>>6] |= 1 << (r.QueueOffset & 63)
	c.repeats.add(&t, !c.index.Waits(r.QueueOffset))
	switch early := tick < t.Out/c.shape.Precision; {
	case u.SlotTime() > t.Due, early && u.Magic&timerlog.MagicRoll == 0:
		report(finding.WrongTimer, c.ifClean(finding.Error), "the unit's time is %s, but the record at %d is due at %s", finding.Time(u.SlotTime()), u.PhysicalOffset, finding.Time(t.Due))
	case t.Recall != (u.Magic&timerlog.MagicDelete != 0):
		report(finding.WrongTimer, c.ifClean(finding.Error), "the unit's magic %d and the record at %d disagree on whether it is a recall", u.Magic, u.PhysicalOffset)
	}
	return nil
}

func (c *checker) checkWheel() error {
	wheels, err := timerlog.Wheels(c.dir.Mapped())
	if err != nil {
		return err
	}
	c.wheel = wheels[len(wheels)-1]
	err = timerlog.ScanWheel(c.dir.Mapped(), func(number int64, s timerlog.Slot) error {
		c.checkSlot(number, s)
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		if len(c.slots) > 0 {
			c.report(finding.BadTimerFile, finding.Warning, timerlog.WheelFile, 0, "the file is missing, but the timer log has units")
		}
		return nil
	}
	if err != nil {
		return c.reportDamage(finding.BadTimerFile, err)
	}
	for _, number := range slices.Sorted(maps.Keys(c.slots)) {
		c.checkSlot(number, timerlog.Slot{})
	}
	return nil
}

func (c *checker) checkSlot(number int64, s timerlog.Slot) {
	want, used := c.slots[number]
	delete(c.slots, number)
	report := func(severity finding.Severity, format string, args ...any) {
		c.report(finding.BadTimerFile, severity, c.wheel.Name, number*timerlog.SlotSize, format, args...)
	}
	switch {
	case s == want, c.unflushed(max(s.Last, want.Last)):
	case c.wheel.LogEnd >= 0 && want.Last >= c.wheel.LogEnd && used: // RocketMQ adds the units after a snapshot when it starts
	case !used:
		if c.severityAt(s.Tick) == finding.Error && !c.expired(s.Last) {
			report(finding.Error, "the slot points to position %d, but the timer log has no unit for it", s.Last)
		}
	case s.Tick != want.Tick || s.Last != want.Last:
		report(c.severityAt(want.Tick), "the slot has time %d and last position %d, expected %d and %d", s.Tick, s.Last, want.Tick, want.Last)
	case !c.expired(s.First): // RocketMQ's recovery does not restore these two fields, and delivery needs neither
		report(finding.Info, "the slot has first position %d and count %d, expected %d and %d", s.First, s.Count, want.First, want.Count)
	}
}

// isLinked reports whether a slot that RocketMQ has yet to deliver has a unit for a timer.
func (c *checker) isLinked(at int64) bool { return c.linked[at>>6]>>(at&63)&1 != 0 }

// checkWaiting reports the waiting timers that RocketMQ would find neither in the wheel nor in the queue.
func (c *checker) checkWaiting(ctx context.Context) error {
	if c.inRocksDB {
		return nil
	}
	var n, first int64
	for at := range c.index.Waiting(timerindex.Any).Within(0, min(c.checkpoint.QueueOffset, c.checkpoint.MasterQueueOffset)) {
		if c.isLinked(at) {
			continue
		}
		r, err := rules.Intact(c, names.TimerTopic, 0, at)
		if err = cmp.Or(err, ctx.Err()); err != nil || r == nil {
			return err
		}
		if t, _ := timerindex.Parse(r); t.Out > r.StoreTimestamp { // RocketMQ may deliver the others without a unit
			n++
			if n == 1 {
				first = r.PhysicalOffset
			}
		}
	}
	if n > 0 {
		c.report(finding.WrongTimer, c.ifClean(finding.Warning), timerlog.Dir, 0, "%s no unit; the first is the record at %d", finding.Count(n, "waiting timer has", "waiting timers have"), first)
	}
	return nil
}
