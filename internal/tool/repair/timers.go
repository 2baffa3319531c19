package repair

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/timerindex"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

// dropTimerCache makes the next opening read the timers from the log, if the repair changes anything.
func (p *plan) dropTimerCache() {
	if len(p.steps) > 0 {
		p.moveAside(timerindex.CacheFile, "the next opening reads the timers from the log")
	}
}

// dropTimerUnits takes the record from the units of the timer log that stray selects. RocketMQ would otherwise deliver
// whatever is stored at that offset later. The units stay in their chains.
func (p *plan) dropTimerUnits(ctx context.Context, stray func(file string, offset, physical int64) bool) error {
	files, err := timerlog.Files(p.fsys)
	if err != nil {
		return err
	}
	var name string
	var start int64
	_, err = timerlog.ScanLog(p.fsys, func(at int64, u timerlog.Unit) error {
		for ; len(files) > 0 && at >= files[0].Start; files = files[1:] {
			name, start = files[0].Name(), files[0].Start
		}
		if u.PhysicalOffset != timerlog.NoRecord && stray(name, at-start, u.PhysicalOffset) {
			u.PhysicalOffset = timerlog.NoRecord
			p.patch(name, at-start, u.Append(nil), "the timers' records are not in the log")
		}
		return ctx.Err()
	})
	if errors.Is(err, mappedfile.ErrCorrupt) {
		return nil // a damaged timer log needs a rebuild
	}
	return err
}

// cutTimers drops the timers at or past a physical offset from RocketMQ's files.
func (p *plan) cutTimers(ctx context.Context, at int64) error {
	p.lowerTimerOffset()
	return p.dropTimerUnits(ctx, func(_ string, _, physical int64) bool { return physical >= at })
}

// lowerTimerOffset moves the checkpoint back before the lost timers. RocketMQ would skip new ones at their queue offsets.
func (p *plan) lowerTimerOffset() {
	c, err := timerlog.ReadCheckpoint(p.fsys)
	if err != nil {
		return // a damaged file needs a rebuild
	}
	before := c
	for _, l := range slices.Backward(p.lost) {
		if l.Topic == names.TimerTopic && l.From < c.QueueOffset && c.QueueOffset <= l.NextReadable {
			c.QueueOffset, c.MasterQueueOffset = l.From, min(c.MasterQueueOffset, l.From)
		}
	}
	if c != before {
		p.replace(timerlog.CheckpointFile, c.Append(nil), "the timer queue has become shorter")
	}
}

// swapTimers replaces the timers' three files together. It keeps them, and returns true, if the store has changed its
// checkpoint since the rebuild.
func (p *plan) swapTimers(made mappedfile.FS) (outdated bool, err error) {
	source := make([]byte, timerlog.CheckpointSize)
	err = derive.ReadPadded(made, layout.TimerSource, source, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	now, err := timerlog.ReadCheckpoint(p.fsys)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, mappedfile.ErrCorrupt) {
		return false, err
	}
	if err == nil && !bytes.Equal(now.Append(nil), source) {
		return true, nil
	}
	old, oldErr := listFiles(p.fsys, timerlog.Dir)
	logs, err := listFiles(made, timerlog.Dir)
	wheels, wheelsErr := timerlog.Wheels(p.fsys)
	for _, w := range wheels {
		p.moveAside(w.Name, "rebuilt")
	}
	p.swapFiles(made, old, append(logs, timerlog.WheelFile))
	p.moveAside(timerlog.CheckpointFile, "rebuilt")
	p.place(made, timerlog.CheckpointFile, timerlog.CheckpointFile, "rebuilt")
	return false, errors.Join(oldErr, wheelsErr, err)
}
