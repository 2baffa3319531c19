package unitfile

import (
	"cmp"
	"errors"
	"io"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// maxOpenQueues limits the open files of a Pool.
const maxOpenQueues = 64

// Pool limits how many Readers hold an open file. The file that was opened first is closed first.
type Pool struct {
	open [maxOpenQueues]*Reader
	next int
}

// admit makes room for the file that u is about to open.
func (p *Pool) admit(u *Reader) {
	if oldest := p.open[p.next]; oldest != nil {
		oldest.closeFile()
	}
	p.open[p.next], p.next = u, (p.next+1)%len(p.open)
}

// Reader reads the units of one queue through a window. It is fastest when they are read in order.
type Reader struct {
	Tree     storefs.Tree
	Segments []derive.Segment
	Pool     *Pool // optional
	Window   int   // bytes per read; 0 means unitWindow

	seg int // index of the open segment
	f   *storefs.File
	at  int64 // queue position of buf
	end int64 // queue position at which the segment of buf ends
	buf []byte
}

// unitWindow is the default size of a read in bytes.
const unitWindow = 512 * consumequeue.UnitSize

// Unit reads the unit at index. Ok is false if no segment contains it.
func (u *Reader) Unit(index int64) (unit consumequeue.Unit, ok bool, err error) {
	pos := index * consumequeue.UnitSize
	if index < 0 || pos/consumequeue.UnitSize != index {
		return unit, false, nil
	}
	b, err := u.Bytes(pos, consumequeue.UnitSize)
	if err != nil || len(b) < consumequeue.UnitSize {
		return unit, false, err
	}
	unit, err = consumequeue.Decode(b)
	return unit, err == nil, err
}

// Buffered returns the window from queue position pos on, or nil if it does not hold n bytes there.
func (u *Reader) Buffered(pos int64, n int) []byte {
	if i := pos - u.at; i >= 0 && i <= int64(len(u.buf)-n) && pos < u.end {
		return u.buf[i:]
	}
	return nil
}

// Bytes returns at least n bytes from queue position pos on, or the rest of the segment. It returns nil if no segment
// contains pos. The bytes are valid until the next call.
func (u *Reader) Bytes(pos int64, n int) ([]byte, error) {
	if b := u.Buffered(pos, n); b != nil {
		return b, nil
	}
	seg, ok := storefs.SegmentOf(u.Segments, pos)
	if !ok {
		return nil, nil
	}
	if u.f == nil || u.seg != seg {
		if u.f == nil && u.Pool != nil {
			u.Pool.admit(u)
		}
		u.closeFile()
		var err error
		if u.f, err = u.Tree.OpenListed(u.Segments[seg].File, u.Segments[seg].Length); err != nil {
			return nil, err
		}
		u.seg = seg
	}
	u.buf = slices.Grow(u.buf[:0], max(n, cmp.Or(u.Window, unitWindow)))
	got, err := u.f.ReadAt(u.buf[:cap(u.buf)], pos-u.Segments[seg].Start)
	if err != nil && !errors.Is(err, io.EOF) {
		u.buf = u.buf[:0]
		return nil, err
	}
	u.at, u.end, u.buf = pos, u.Segments[seg].End(), u.buf[:got]
	return u.buf, nil
}

// Preload puts consecutive units from index on into the window, if they continue it and there is room. A short queue
// then needs no second read.
func (u *Reader) Preload(index int64, units []consumequeue.Entry) {
	pos := Pos(index)
	if len(u.buf) == 0 {
		seg, ok := storefs.SegmentOf(u.Segments, pos)
		if !ok || u.Segments[seg].Start%consumequeue.UnitSize != 0 {
			return
		}
		u.at, u.end = pos, u.Segments[seg].End()
	}
	if pos != u.at+int64(len(u.buf)) || pos >= u.end {
		return
	}
	units = units[:min(len(units), (u.Window-len(u.buf))/consumequeue.UnitSize)]
	u.buf = slices.Grow(u.buf, len(units)*consumequeue.UnitSize)
	for i := range units {
		u.buf = units[i].AppendTo(u.buf)
	}
}

// ExtUnit reads the extension unit at pos of the queue's extension. Its size is 0 when there is none.
func (u *Reader) ExtUnit(pos int64) (consumequeue.ExtUnit, error) {
	b, err := u.Bytes(pos, 256)
	if err != nil {
		return consumequeue.ExtUnit{}, err
	}
	e, bad := consumequeue.DecodeExt(b)
	if bad == nil {
		return e, nil
	}
	if b, err = u.Bytes(pos, math.MaxInt16); err != nil {
		return consumequeue.ExtUnit{}, err
	}
	if e, bad = consumequeue.DecodeExt(b); bad != nil {
		return consumequeue.ExtUnit{}, nil
	}
	return e, nil
}

// Invalidate empties the window, because a running broker may have written to the file.
func (u *Reader) Invalidate() { u.buf = u.buf[:0] }

// closeFile closes the file and keeps the window.
func (u *Reader) closeFile() {
	if u.f != nil {
		u.f.Close()
		u.f = nil
	}
}

// Close closes the file and frees the window. A later read opens the file again.
func (u *Reader) Close() {
	u.closeFile()
	u.at, u.end, u.buf = 0, 0, nil
}

// Pos returns the byte position of a unit in its queue. It clamps, because a damaged record may hold any offset.
func Pos(index int64) int64 {
	if index > math.MaxInt64/consumequeue.UnitSize {
		return math.MaxInt64
	}
	return max(index, 0) * consumequeue.UnitSize
}

// windowBudget is the memory in bytes that the read windows of all queues share. Each queue keeps its window while its
// file is closed, so a log that alternates between many queues costs one read per window instead of one per record.
const windowBudget = 32 << 20

// MinWindowUnits is the smallest share of windowBudget, in units.
const MinWindowUnits = 32

// WindowShare returns the bytes of windowBudget that each of so many queues gets, in whole units.
func WindowShare(queues int) int {
	return max(min(windowBudget/queues, unitWindow)/consumequeue.UnitSize, MinWindowUnits) * consumequeue.UnitSize
}

// Search returns the queue offset after the last message in [first, end) that lies before a physical offset, or else first.
func (u *Reader) Search(first, end, physical int64) (int64, error) {
	for first < end {
		middle := first + (end-first)/2
		at, before := middle, false
		for ; at < end; at++ {
			unit, ok, err := u.Unit(at)
			if err != nil {
				return 0, err
			}
			if !ok || unit.Valid() && !unit.IsFiller() {
				before = ok && unit.PhysicalOffset < physical
				break
			}
		}
		if before {
			first = at + 1
		} else {
			end = middle
		}
	}
	return first, nil
}
