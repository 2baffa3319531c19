package inspect

import (
	"cmp"
	"errors"
	"io"
	"math"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/consumequeue"
)

// runs is a set of numbers, stored as sorted disjoint ranges.
type runs struct {
	list []run
	full bool // maxRuns was reached, so some numbers were dropped
}

// run is the range [from, to).
type run struct{ from, to int64 }

// maxRuns limits the ranges kept per queue. A healthy queue has one.
const maxRuns = 1 << 14

// find returns the index of the first run that ends after i.
func (r *runs) find(i int64) int {
	return sort.Search(len(r.list), func(k int) bool { return r.list[k].to > i })
}

func (r *runs) has(i int64) bool {
	if n := len(r.list); n == 0 || r.list[n-1].to <= i {
		return false // the common case
	}
	k := r.find(i)
	return k < len(r.list) && r.list[k].from <= i
}

func (r *runs) add(i int64) {
	if n := len(r.list); n > 0 && r.list[n-1].to == i {
		r.list[n-1].to++
		return
	}
	k := r.find(i)
	switch {
	case k < len(r.list) && r.list[k].from <= i:
		return
	case k > 0 && r.list[k-1].to == i:
		r.list[k-1].to++
		if k < len(r.list) && r.list[k].from == i+1 {
			r.list[k-1].to = r.list[k].to
			r.list = slices.Delete(r.list, k, k+1)
		}
	case k < len(r.list) && r.list[k].from == i+1:
		r.list[k].from = i
	case len(r.list) >= maxRuns:
		r.full = true
	default:
		r.list = slices.Insert(r.list, k, run{i, i + 1})
	}
}

// maxOpenQueues limits the open files of a filePool.
const maxOpenQueues = 64

// filePool limits how many unitFiles hold an open file. The file that was opened first is closed first.
type filePool struct {
	open [maxOpenQueues]*unitFile
	next int
}

// admit makes room for the file that u is about to open.
func (p *filePool) admit(u *unitFile) {
	if oldest := p.open[p.next]; oldest != nil {
		oldest.closeFile()
	}
	p.open[p.next], p.next = u, (p.next+1)%len(p.open)
}

// unitFile reads the units of one queue through a window. It is fastest when they are read in order.
type unitFile struct {
	dir    *Dir
	segs   []Segment
	pool   *filePool // optional
	window int       // bytes per read; 0 means unitWindow

	seg int // index of the open segment
	f   *file
	at  int64 // queue position of buf
	end int64 // queue position at which the segment of buf ends
	buf []byte
}

// unitWindow is the default size of a read in bytes.
const unitWindow = 512 * consumequeue.UnitSize

// segmentOf returns the index of the segment that contains position pos.
func segmentOf(segs []Segment, pos int64) (int, bool) {
	i := sort.Search(len(segs), func(k int) bool { return segs[k].End() > pos })
	return i, i < len(segs) && segs[i].Start <= pos
}

// unit reads the unit at index. Ok is false if no segment contains it.
func (u *unitFile) unit(index int64) (unit consumequeue.Unit, ok bool, err error) {
	pos := index * consumequeue.UnitSize
	if index < 0 || pos/consumequeue.UnitSize != index {
		return unit, false, nil
	}
	b, err := u.bytes(pos, consumequeue.UnitSize)
	if err != nil || len(b) < consumequeue.UnitSize {
		return unit, false, err
	}
	unit, err = consumequeue.Decode(b)
	return unit, err == nil, err
}

// buffered returns the window from queue position pos on, or nil if it does not hold n bytes there.
func (u *unitFile) buffered(pos int64, n int) []byte {
	if i := pos - u.at; i >= 0 && i <= int64(len(u.buf)-n) && pos < u.end {
		return u.buf[i:]
	}
	return nil
}

// bytes returns at least n bytes from queue position pos on, or the rest of the segment. It returns nil if no segment
// contains pos. The bytes are valid until the next call.
func (u *unitFile) bytes(pos int64, n int) ([]byte, error) {
	if b := u.buffered(pos, n); b != nil {
		return b, nil
	}
	seg, ok := segmentOf(u.segs, pos)
	if !ok {
		return nil, nil
	}
	if u.f == nil || u.seg != seg {
		if u.f == nil && u.pool != nil {
			u.pool.admit(u)
		}
		u.closeFile()
		var err error
		if u.f, err = u.dir.openListed(u.segs[seg].File, u.segs[seg].Length); err != nil {
			return nil, err
		}
		u.seg = seg
	}
	u.buf = slices.Grow(u.buf[:0], max(n, cmp.Or(u.window, unitWindow)))
	got, err := u.f.ReadAt(u.buf[:cap(u.buf)], pos-u.segs[seg].Start)
	if err != nil && !errors.Is(err, io.EOF) {
		u.buf = u.buf[:0]
		return nil, err
	}
	u.at, u.end, u.buf = pos, u.segs[seg].End(), u.buf[:got]
	return u.buf, nil
}

// preload puts consecutive units from index on into the window, if they continue it and there is room. A short queue
// then needs no second read.
func (u *unitFile) preload(index int64, units []consumequeue.Entry) {
	pos := unitPos(index)
	if len(u.buf) == 0 {
		seg, ok := segmentOf(u.segs, pos)
		if !ok || u.segs[seg].Start%consumequeue.UnitSize != 0 {
			return
		}
		u.at, u.end = pos, u.segs[seg].End()
	}
	if pos != u.at+int64(len(u.buf)) || pos >= u.end {
		return
	}
	units = units[:min(len(units), (u.window-len(u.buf))/consumequeue.UnitSize)]
	u.buf = slices.Grow(u.buf, len(units)*consumequeue.UnitSize)
	for i := range units {
		u.buf = units[i].AppendTo(u.buf)
	}
}

// extUnit reads the extension unit at pos of the queue's extension. Its size is 0 when there is none.
func (u *unitFile) extUnit(pos int64) (consumequeue.ExtUnit, error) {
	b, err := u.bytes(pos, 256)
	if err != nil {
		return consumequeue.ExtUnit{}, err
	}
	e, bad := consumequeue.DecodeExt(b)
	if bad == nil {
		return e, nil
	}
	if b, err = u.bytes(pos, math.MaxInt16); err != nil {
		return consumequeue.ExtUnit{}, err
	}
	if e, bad = consumequeue.DecodeExt(b); bad != nil {
		return consumequeue.ExtUnit{}, nil
	}
	return e, nil
}

// invalidate empties the window, because a running broker may have written to the file.
func (u *unitFile) invalidate() { u.buf = u.buf[:0] }

// closeFile closes the file and keeps the window.
func (u *unitFile) closeFile() {
	if u.f != nil {
		u.f.close()
		u.f = nil
	}
}

func (u *unitFile) close() {
	u.closeFile()
	u.at, u.end, u.buf = 0, 0, nil
}
