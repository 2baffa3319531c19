package explain

import (
	"fmt"
	"strconv"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/recovery"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// pointsTo adds a note about the record at a physical offset.
func (x *explainer) pointsTo(off int64) {
	r, ok, err := x.dir.RecordAt(off, finding.Ignore)
	switch {
	case err != nil:
		x.Notes = append(x.Notes, "the record that it points to could not be read: "+err.Error())
	case !ok:
		x.Notes = append(x.Notes, fmt.Sprintf("no record starts at %d", off))
	default:
		file, at := read.PlaceOf(&r)
		remark := fmt.Sprintf("the record at %d (%s, offset %d): %s/%d/%d, %d bytes", off, file, at, r.Topic, r.QueueID, r.QueueOffset, r.Size)
		if r.Damaged != "" {
			remark += ", damaged"
		}
		x.Notes = append(x.Notes, remark)
	}
}

func (x *explainer) queueUnit() {
	off := x.number("physical offset", 8, nil)
	size := x.number("record size", 4, nil)
	code := x.number("tags code", 8, func(v int64) string {
		if consumequeue.IsExtAddress(v) {
			return fmt.Sprintf("address %d in the extension", consumequeue.ExtOffset(v))
		}
		return finding.Decimal(v)
	})
	u := consumequeue.Unit{PhysicalOffset: off, Size: int32(size), TagsCode: code}
	switch {
	case u.IsFiller():
		x.Notes = append(x.Notes, "a filler: the queue has no record at this offset")
	case u.Valid():
		x.pointsTo(off)
	}
}

func (x *explainer) batchUnit() {
	off, size := x.batchFields("physical offset", "base queue offset")
	if size > 0 {
		x.pointsTo(off)
	}
}

// batchFields decodes a unit of a batch queue or of a compaction log, which name two of its fields differently.
func (x *explainer) batchFields(place, queueOffset string) (at, size int64) {
	at = x.number(place, 8, nil)
	size = x.number("record size", 4, nil)
	x.number("tags code", 8, nil)
	x.number("store time", 8, finding.Time)
	x.number(queueOffset, 8, nil)
	x.number("messages", 2, nil)
	x.number("compacted offset", 4, nil)
	x.number("reserved", 4, nil)
	return at, size
}

func (x *explainer) state() {
	off := x.number("physical offset", 8, nil)
	size := x.number("record size", 4, nil)
	x.number("store time, s", 4, func(v int64) string { return finding.Time(1000 * int64(uint32(v))) })
	x.number("hash of the producer group", 4, nil)
	x.number("state", 4, func(v int64) string { return txstate.State(v).String() })
	if size > 0 {
		x.pointsTo(off)
	}
}

func (x *explainer) redo() {
	off := x.number("physical offset", 8, nil)
	size := x.number("record size", 4, nil)
	x.number("event", 8, func(v int64) string {
		if v == redolog.Prepared {
			return "prepared"
		}
		return fmt.Sprintf("end of the transaction at %d", v)
	})
	if size > 0 {
		x.pointsTo(off)
	}
}

func (x *explainer) checkpoint() {
	x.What = "checkpoint"
	x.read(0, x.f.Size)
	x.number("time of the log", 8, finding.Time)
	x.number("time of the queues", 8, finding.Time)
	x.number("time of the index", 8, finding.Time)
	x.number("flushed offset of the master", 8, nil)
	x.number("confirmed offset", 8, nil)
	x.number("dispatched offset", 8, nil)
	x.add("unused", x.f.Size-x.at, "")
	if x.f.Size != recovery.CheckpointSize {
		x.Notes = append(x.Notes, fmt.Sprintf("the file has %d bytes, not %d", x.f.Size, recovery.CheckpointSize))
	}
}

// extension explains a unit of a queue's extension.
func (x *explainer) extension(start int64) error {
	pos := int64(0)
	for e, err := range consumequeue.ScanExt(x.File, start, x.f, x.f.Size) {
		if _, bad := finding.OfCorruption(err, finding.BadUnit); bad {
			break
		}
		if err != nil {
			return err
		}
		pos = e.Offset - start
		size := int64(e.Size)
		if e.End {
			size = 2
		}
		if pos+size <= x.Offset {
			pos += size
			continue
		}
		x.read(pos, size)
		x.What = fmt.Sprintf("extension unit at address %d", e.Offset)
		if e.End {
			x.number("end mark", 2, nil)
			return nil
		}
		x.number("unit size", 2, nil)
		x.number("tags code", 8, nil)
		x.number("store time", 8, finding.Time)
		n := x.number("bitmap length", 2, nil)
		x.add("bitmap", n, "")
		return nil
	}
	x.What = "bytes after the last valid extension unit"
	x.read(pos, min(x.f.Size-pos, maxItem))
	x.add("rest of the file", x.Size, "")
	return nil
}

// index explains a byte of an index file.
func (x *explainer) index() error {
	shape, known, err := index.InferShape(x.File, x.f, x.f.Size)
	if _, bad := finding.OfCorruption(err, finding.BadIndex); err != nil && !bad {
		return err
	}
	if !known && indexfile.Shape(x.dir.Tree).Size() == x.f.Size {
		shape = indexfile.Shape(x.dir.Tree)
	}
	slots := index.HeaderSize + int64(shape.Slots)*index.SlotSize
	switch {
	case x.Offset < index.HeaderSize:
		x.read(0, index.HeaderSize)
		x.What = "header of an index file"
		x.number("begin time", 8, finding.Time)
		x.number("end time", 8, finding.Time)
		x.number("begin offset", 8, nil)
		x.number("end offset", 8, nil)
		x.number("slot count", 4, nil)
		x.number("index count", 4, nil)
	case shape.Slots == 0:
		return fmt.Errorf("%s: %w: the file does not show how many slots it has", x.File, ErrNothingThere)
	case x.Offset < slots:
		x.row(index.HeaderSize, index.SlotSize, "slot %d of "+strconv.Itoa(int(shape.Slots)))
		x.number("newest entry", 4, nil)
	default:
		x.indexEntry(slots, shape)
	}
	return nil
}

func (x *explainer) indexEntry(slots int64, shape index.Shape) {
	x.row(slots, index.EntrySize, "entry %d of an index file with room for "+strconv.Itoa(int(shape.Entries-1)))
	hash := x.number("key hash", 4, nil)
	off := x.number("physical offset", 8, nil)
	x.number("seconds since the file's begin", 4, nil)
	x.number("entry before it in the chain", 4, nil)
	if hash == 0 && off == 0 {
		x.Notes = append(x.Notes, "all zeros: no key was put here")
		return
	}
	x.Notes = append(x.Notes, "it is in the chain of slot "+strconv.Itoa(int(index.Slot(int32(hash), shape.Slots))))
	x.pointsTo(off)
}
