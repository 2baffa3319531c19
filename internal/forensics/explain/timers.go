package explain

import (
	"errors"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/timerlog"
)

// timerLog explains a unit or the blank of the file that starts at a position. A file need not hold whole units.
func (x *explainer) timerLog(start int64) {
	units := max(x.f.Size-timerlog.BlankSize, 0) / timerlog.UnitSize
	if blank := units * timerlog.UnitSize; x.Offset >= blank {
		x.read(blank, x.f.Size-blank)
		if _, err := timerlog.DecodeUnit(x.b); errors.Is(err, timerlog.ErrBlank) {
			x.What = err.Error()
			x.number("bytes left", 4, nil)
			x.number("reserved", 8, nil)
			x.number("magic", 4, func(v int64) string { return fmt.Sprintf("%08X", uint32(v)) })
			x.add("unused", x.Size-x.at, "")
			return
		}
	}
	x.unit(timerlog.UnitSize, start, "the timer log", x.timerUnit)
}

func (x *explainer) timerUnit() {
	x.number("unit size", 4, nil)
	x.number("position of the one before", 8, nil)
	x.number("magic", 4, nil)
	x.number("write time", 8, finding.Time)
	x.number("delay, ms", 4, nil)
	x.number("physical offset", 8, nil)
	x.number("record size", 4, nil)
	x.number("hash of the topic", 4, nil)
	x.number("reserved", 8, nil)
	u, err := timerlog.DecodeUnit(x.b)
	if err != nil {
		x.Notes = append(x.Notes, err.Error())
		return
	}
	if u.PhysicalOffset == timerlog.NoRecord {
		x.Notes = append(x.Notes, "the unit has no record, and RocketMQ skips it")
		return
	}
	x.pointsTo(u.PhysicalOffset)
	x.remarkOnSlot(u.SlotTime())
	if u.Magic&timerlog.MagicRoll != 0 {
		x.Notes = append(x.Notes, "a roll: the message is due later, so RocketMQ puts it into the timer topic again")
	}
	if u.Magic&timerlog.MagicDelete != 0 {
		x.Notes = append(x.Notes, "a recall: it cancels the message with the same key in its slot")
	}
}

func (x *explainer) remarkOnSlot(time int64) {
	remark := "the slot's time is " + finding.Time(time)
	if c, err := timerlog.ReadCheckpoint(x.dir.Mapped()); err == nil && time < c.ReadTime {
		remark += "; the timer has passed it"
	}
	x.Notes = append(x.Notes, remark)
}

func (x *explainer) timerSlot() {
	tick := x.number("time / precision", 8, nil)
	x.number("first position", 8, nil)
	last := x.number("last position", 8, nil)
	x.number("count", 4, nil)
	x.number("magic", 4, nil)
	if shape, err := timerlog.ReadShape(x.dir.Mapped()); err == nil && tick > 0 && last >= 0 {
		x.remarkOnSlot(tick * shape.Precision)
		offset := last % shape.FileSize
		x.Notes = append(x.Notes, fmt.Sprintf("its last unit is in %s, offset %d", timerlog.File{Start: last - offset}.Name(), offset))
	}
}

func (x *explainer) timerCheckpoint() {
	x.What = "checkpoint of the timer"
	x.read(0, x.f.Size)
	x.number("read time", 8, finding.Time)
	x.number("end of the timer log", 8, nil)
	x.number("queue offset", 8, nil)
	x.number("queue offset of the master", 8, nil)
	x.number("state version", 8, nil)
	x.number("version time", 8, finding.Time)
	x.number("version counter", 8, nil)
	c, err := timerlog.DecodeCheckpoint(x.b)
	if c.Own || c.Carried {
		x.add("mark", 4, string(x.b[x.at:x.at+4]))
		x.number("size of a timer log file", 4, nil)
		x.number("precision, ms", 4, nil)
		x.add("checksum", 4, "matches")
	}
	x.add("unused", x.f.Size-x.at, "")
	switch {
	case err != nil:
		x.Notes = append(x.Notes, err.Error())
	case c.Own:
		x.Notes = append(x.Notes, "rocketstore wrote the file for RocketMQ; its own progress is in the commit log")
	default:
		x.Notes = append(x.Notes, "RocketMQ's progress: timers before both the queue offset and the read time are delivered")
	}
}

func (x *explainer) timerCache() {
	x.What = "cache of the waiting timers"
	x.read(0, x.f.Size)
	x.add("magic", 8, fmt.Sprintf("%q", x.b[:min(8, len(x.b))]))
	for _, what := range []string{"timer", "note"} {
		x.number("queue offset of the next "+what, 8, nil)
		x.number("physical offset of the last "+what, 8, nil)
		x.number("store time of the last "+what, 8, finding.Time)
		x.add("hash of the last "+what, 8, "")
	}
	x.add("timers and checksum", x.f.Size-x.at, "")
	x.Notes = append(x.Notes, "deleting the file is safe: the next opening reads the timers from the log")
}
