package timerlog

import (
	"fmt"
	"os"

	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	rollSlots    = 2 * daySlots // RocketMQ's timerRollWindowSlot
	overdueSlots = 6 * daySlots // RocketMQ looks back seven days; one is left for it to start
	pageSlots    = mappedfile.PageSize / SlotSize
)

// builder writes the temporary files. It streams the log, and holds only the used pages of the wheel: at most 22 MB.
type builder struct {
	fsys              mappedfile.FS
	shape             Shape
	nowTick, readTick int64

	file       mappedfile.File // the file being written, or nil
	start, end int64           // positions: of the last file, and after the last unit
	buffer     []byte          // the unwritten bytes before end
	pages      []*[mappedfile.PageSize]byte
}

func newBuilder(fsys mappedfile.FS, shape Shape, s State) *builder {
	now := max(s.Now, 0)
	if !s.Carried {
		now -= now % 1000
	}
	return &builder{
		fsys: fsys, shape: shape,
		nowTick: now / shape.Precision, readTick: max(min(now, s.Earliest), 0) / shape.Precision,
		pages: make([]*[mappedfile.PageSize]byte, wheelSlots/pageSlots),
	}
}

// build writes and syncs all files. It returns the queue offset where RocketMQ must continue.
func (b *builder) build(s State) (next int64, err error) {
	if err := b.createFile(temporaryLog(0), b.shape.FileSize); err != nil {
		return 0, err
	}
	next, last, err := b.addWaiting(s)
	if err != nil {
		return 0, err
	}
	endsWithNewest := last == s.End-1
	hasTimers := s.Newest.Size > 0 || b.end > 0
	if hasTimers && !endsWithNewest {
		if err := b.addNewest(s.Newest); err != nil {
			return 0, err
		}
	}
	if err := b.finishFile(); err != nil {
		return 0, err
	}
	if err := b.createFile(temporaryWheel, wheelSize); err != nil {
		return 0, err
	}
	for i, page := range b.pages {
		if page != nil {
			if _, err := b.file.WriteAt(page[:], int64(i)*mappedfile.PageSize); err != nil {
				return 0, err
			}
		}
	}
	return next, b.finishFile()
}

// addWaiting adds the timers up to the first that is too overdue for the wheel. It returns that timer's queue offset or
// the queue's end, and the queue offset of the last added timer or -1.
func (b *builder) addWaiting(s State) (next, last int64, err error) {
	last = -1
	if s.Waiting == nil {
		return s.End, last, nil
	}
	for t, err := range s.Waiting {
		if err != nil {
			return 0, 0, err
		}
		if from := max(last+1, s.First); t.QueueOffset < from || t.QueueOffset >= s.End {
			return 0, 0, fmt.Errorf("a timer has queue offset %d, expected %d to %d", t.QueueOffset, from, s.End-1)
		}
		if t.Out < s.Earliest {
			return 0, 0, fmt.Errorf("the timer at queue offset %d is due at %d, expected %d or later", t.QueueOffset, t.Out, s.Earliest)
		}
		tick, magic := t.Out/b.shape.Precision, int32(MagicDefault)
		switch ahead := tick - b.nowTick; {
		case ahead < -overdueSlots || tick < 0:
			return t.QueueOffset, last, nil
		case ahead >= rollSlots+rollSlots/3:
			tick, magic = b.nowTick+rollSlots, magic|MagicRoll
		case ahead >= rollSlots:
			tick, magic = b.nowTick+rollSlots/2, magic|MagicRoll
		}
		if err := b.add(t, tick, magic); err != nil {
			return 0, 0, err
		}
		last = t.QueueOffset
	}
	return s.End, last, nil
}

// addNewest adds a unit that RocketMQ never delivers. RocketMQ continues after the record of the last unit, or at the
// checkpoint's queue offset if it cannot read that record.
func (b *builder) addNewest(t Timer) error {
	// A very old read time can share its place in the wheel with a waiting timer.
	tick := b.readTick - 1
	for tick < b.nowTick-wheelSlots/2 && b.pages[SlotNumber(tick)/pageSlots] != nil {
		tick -= pageSlots
	}
	if t.Size == 0 || tick < 0 { // no slot lies before the first second of 1970
		t = Timer{PhysicalOffset: NoRecord}
	}
	return b.add(t, max(tick, 0), MagicDefault)
}

// add appends a unit and links it into the slot of tick.
func (b *builder) add(t Timer, tick int64, magic int32) error {
	if left := b.start + b.shape.FileSize - b.end; left < UnitSize+BlankSize {
		b.buffer, b.end = appendBlank(b.buffer, left), b.end+BlankSize
		if err := b.finishFile(); err != nil {
			return err
		}
		b.start += b.shape.FileSize
		b.end = b.start
		if err := b.createFile(temporaryLog(b.start), b.shape.FileSize); err != nil {
			return err
		}
	}
	number := SlotNumber(tick)
	if b.pages[number/pageSlots] == nil {
		b.pages[number/pageSlots] = new([mappedfile.PageSize]byte)
	}
	place := b.pages[number/pageSlots][number%pageSlots*SlotSize:]
	slot := decodeSlot(place)
	if slot.Count == 0 {
		slot = Slot{Tick: tick, First: b.end, Last: -1}
	}
	written := min(b.nowTick, tick)
	b.buffer = Unit{
		Previous: slot.Last, Magic: magic, WriteTime: written * b.shape.Precision, Delay: int32((tick - written) * b.shape.Precision),
		PhysicalOffset: t.PhysicalOffset, Size: t.Size, TopicHash: t.TopicHash,
	}.Append(b.buffer)
	slot.Last = b.end
	slot.Count++
	slot.Append(place[:0])
	b.end += UnitSize
	if len(b.buffer) < bufferSize {
		return nil
	}
	return b.flush()
}

func (b *builder) createFile(name string, size int64) error {
	f, err := b.fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	b.file = f
	return f.Truncate(size)
}

func (b *builder) flush() error {
	if len(b.buffer) == 0 {
		return nil
	}
	_, err := b.file.WriteAt(b.buffer, b.end-b.start-int64(len(b.buffer)))
	b.buffer = b.buffer[:0]
	return err
}

func (b *builder) finishFile() error {
	if err := b.flush(); err != nil {
		return err
	}
	if err := b.file.Sync(); err != nil {
		return err
	}
	return b.closeFile()
}

func (b *builder) closeFile() error {
	f := b.file
	b.file = nil
	if f == nil {
		return nil
	}
	return f.Close()
}
