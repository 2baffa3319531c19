package timerlog

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Timer is a record of the timer topic.
type Timer struct {
	QueueOffset, PhysicalOffset int64
	Size, TopicHash             int32 // TopicHash is Java's hash code of the real topic
	Out                         int64 // the property TIMER_OUT_MS
}

// State describes the timers of a store at one moment. Times are in ms.
type State struct {
	Now      int64
	Earliest int64 // no waiting timer has a lower Out; math.MaxInt64 if none waits
	First    int64 // queue offset of the first waiting record, or End
	End      int64 // end of the timer queue

	Waiting iter.Seq2[Timer, error] // in queue order; it may be run twice
	Newest  Timer                   // the record at End-1; Size is 0 if the record is gone

	// Carried marks the checkpoint as Carried instead of Own. Now and End are then RocketMQ's read time and queue offset.
	Carried bool
}

// Write replaces the timer log, the wheel and the checkpoint, so that RocketMQ 5 delivers each waiting timer once and
// no other. It keeps the [Shape] of existing files and marks the checkpoint as Own. The files are sparse.
// Snapshots of the wheel are removed.
//
// RocketMQ skips slots that are over seven days old. If a timer is over six days overdue, the checkpoint therefore makes
// RocketMQ read the queue again from that timer. Delivered timers after it then come again.
//
// After an error or a crash RocketMQ can start and loses nothing. It finds the old files, the new files, or a
// checkpoint that makes it read the queue again from First. Calls for one directory must not overlap.
func Write(fsys mappedfile.FS, s State) error {
	if s.First < 0 || s.First > s.End {
		return fmt.Errorf("write the timer files: the first queue offset is %d, expected 0 to %d", s.First, s.End)
	}
	if err := write(fsys, s); err != nil {
		_ = removeTemporary(fsys) // the next call tries again
		return fmt.Errorf("write the timer files: %w", err)
	}
	return nil
}

func write(fsys mappedfile.FS, s State) error {
	c, err := ReadCheckpoint(fsys) // its data version stays
	if ignoreDamage(err) != nil {
		return err
	}
	if c.Shape, err = ReadShape(fsys); err != nil {
		return err
	}
	if err := removeTemporary(fsys); err != nil {
		return err
	}
	b := newBuilder(fsys, c.Shape, s)
	next, err := b.build(s)
	if err = errors.Join(err, b.closeFile()); err != nil {
		return err
	}
	c.Own, c.Carried, c.ReadTime = !s.Carried, s.Carried, b.readTick*c.Shape.Precision
	c.LogEnd, c.QueueOffset, c.MasterQueueOffset = 0, s.First, s.First
	if err := WriteCheckpoint(fsys, c); err != nil {
		return err
	}
	if err := swap(fsys, b.start, c.Shape.FileSize); err != nil {
		return err
	}
	c.LogEnd, c.QueueOffset, c.MasterQueueOffset = b.end, next, next
	return WriteCheckpoint(fsys, c)
}

// swap moves the temporary files into place. A wheel beside another log would deliver early or loop, so the wheel goes
// first and comes last. Without a wheel RocketMQ makes one from the log, which never has a gap or a mix of files.
func swap(fsys mappedfile.FS, lastStart, fileSize int64) error {
	synced := func(dir string, err error) error {
		if err != nil {
			return err
		}
		return fsys.SyncDir(dir)
	}
	old, err := Files(fsys)
	if err != nil {
		return err
	}
	if err := fsys.MkdirAll(Dir, 0o755); err != nil {
		return err
	}
	wheels, err := Wheels(fsys)
	if err != nil {
		return err
	}
	for _, w := range wheels {
		if err := synced(".", volume.UnlessMissing(fsys.Remove(w.Name))); err != nil {
			return err
		}
	}
	for _, f := range slices.Backward(old) {
		if f.Start == 0 {
			break // the rename replaces it
		}
		if err := synced(Dir, fsys.Remove(f.Name())); err != nil {
			return err
		}
	}
	for start := int64(0); start <= lastStart; start += fileSize {
		if err := synced(Dir, fsys.Rename(temporaryLog(start), File{Start: start}.Name())); err != nil {
			return err
		}
	}
	return synced(".", fsys.Rename(temporaryWheel, WheelFile))
}

const temporaryWheel = WheelFile + layout.Partial

// temporaryLog returns a name outside [Dir], because RocketMQ loads every file in there.
func temporaryLog(start int64) string { return Dir + "." + mappedfile.SegmentName(start) + ".tmp" }

// isTemporary reports whether an entry of the store directory is a temporary file of [Write]. A crash can leave such
// files. The next call removes them.
func isTemporary(name string) bool {
	start, ok := mappedfile.ParseSegmentName(strings.TrimSuffix(strings.TrimPrefix(name, Dir+"."), ".tmp"))
	isLog := ok && name == temporaryLog(start)
	return isLog || name == temporaryWheel
}

func removeTemporary(fsys mappedfile.FS) error {
	entries, err := fsys.ReadDir(".")
	for _, e := range entries {
		if isTemporary(e.Name()) {
			err = errors.Join(err, fsys.Remove(e.Name()))
		}
	}
	return err
}
