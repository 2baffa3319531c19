package compactlog

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"sort"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Entry is one record of a log. It is valid only during the call that receives it.
type Entry struct {
	Unit
	File   string // the log file
	Raw    []byte
	Record commitlog.Record // empty after damage, unless only the body is damaged
	Err    error            // a *mappedfile.CorruptError, or nil
}

// window is some records of one file.
type window struct {
	room           [blockUnits * UnitSize]byte
	units, records []byte
	start          int64 // position of the file
	rewrites       int
	entry          Entry
}

var windows = sync.Pool{New: func() any { return new(window) }}

var errUnitsChanged = errors.New("the units have changed since the file was opened")

// Scan visits the records between two queue offsets, until visit returns false. It checks each one, and visits damaged ones too.
// ahead is how many records the caller expects to need, or 0 for all. No lock is held during a visit.
func (l *Log) Scan(from, to int64, ahead int, visit func(*Entry) bool) error {
	w := windows.Get().(*window)
	defer windows.Put(w)
	for tries := 0; from < to; {
		err := l.fill(w, from, to, cmp.Or(ahead, blockUnits))
		if err == nil && len(w.units) == 0 {
			return nil
		}
		for units, records := w.units, w.records; err == nil && len(units) > 0; units = units[UnitSize:] {
			e := &w.entry
			e.Unit, _ = DecodeUnit(units)
			e.Raw, records = records[:e.Size], records[e.Size:]
			l.check(e, w.start)
			if e.Err != nil && tries < loadTries && l.wasReplaced(w) {
				err = errUnitsChanged
			} else {
				from, tries = e.QueueOffset+1, 0
				if !visit(e) {
					return nil
				}
			}
		}
		if err != nil {
			tries++
			if tries > loadTries {
				return err
			}
			if err := l.reloadAfter(w, err); err != nil {
				return err
			}
		}
	}
	return nil
}

// wasReplaced reports whether a round of another process explains what looks like damage.
func (l *Log) wasReplaced(w *window) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if !l.dir.readOnly {
		return false
	}
	return l.rewrites != w.rewrites || l.isStale()
}

// reloadAfter returns nil if a failed read is worth another try.
func (l *Log) reloadAfter(w *window, err error) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	switch {
	case l.rewrites != w.rewrites:
		return nil
	case l.failure == nil && !errors.Is(err, errUnitsChanged):
		return err
	}
	return l.reload()
}

// fill reads the first records from a queue offset on.
func (l *Log) fill(w *window, from, to int64, most int) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	w.units, w.rewrites = nil, l.rewrites
	p, units, err := l.unitsFrom(from, w.room[:])
	size := 0
	for n := 0; n < most && size < chunk; n++ {
		u, ok := DecodeUnit(units[len(w.units):])
		if !ok || u.QueueOffset >= min(to, l.limit) {
			break
		}
		w.units, size = units[:len(w.units)+UnitSize], size+int(u.Size)
	}
	if size == 0 {
		return err
	}
	first, _ := DecodeUnit(units)
	w.records, w.start, w.entry.File = slices.Grow(w.records[:0], size)[:size], p.Start, p.Log
	return l.files.read(p.Log, w.records, first.Position-p.Start)
}

// unitsFrom returns the rest of the block that has the first unit at or after a queue offset.
func (l *Log) unitsFrom(from int64, room []byte) (p *pair, units []byte, err error) {
	pairs := l.filled()
	i := sort.Search(len(pairs), func(i int) bool { return pairs[i].End > from })
	if i == len(pairs) || l.failure != nil {
		return nil, nil, l.failure
	}
	p = pairs[i]
	for b := p.blockOf(from); len(units) == 0 && err == nil; b++ {
		units, err = l.readBlock(p, b, room)
		units = units[bytesBelow(units, from):]
	}
	return p, units, err
}

func (p *pair) blockOf(offset int64) int {
	return max(0, sort.Search(len(p.blocks), func(i int) bool { return p.blocks[i].first > offset })-1)
}

// bytesBelow returns the length of the units below a queue offset.
func bytesBelow(units []byte, offset int64) int {
	return UnitSize * sort.Search(len(units)/UnitSize, func(i int) bool {
		u, _ := DecodeUnit(units[i*UnitSize:])
		return u.QueueOffset >= offset
	})
}

func (l *Log) readBlock(p *pair, i int, room []byte) ([]byte, error) {
	at, n := i*blockUnits*UnitSize, min(blockUnits, p.Records-i*blockUnits)*UnitSize
	if p.rebuilt != nil {
		return p.rebuilt[at : at+n], nil
	}
	if err := l.files.read(p.Units, room[:n], int64(at)); err != nil {
		return nil, err
	}
	if crc32.ChecksumIEEE(room[:n]) != p.blocks[i].sum {
		return nil, fmt.Errorf("%s, byte %d: %w", p.Units, at, errUnitsChanged)
	}
	return room[:n], nil
}

// check sets Record and Err.
func (l *Log) check(e *Entry, start int64) {
	r := &e.Record
	*r, e.Err = commitlog.Decode(e.Raw)
	switch {
	case e.Err != nil:
	case r.Seal == commitlog.SealBroken: // its key may be wrong too
		e.Err = commitlog.ErrSeal
	case r.PhysicalOffset != e.Position:
		e.Err = fmt.Errorf("%w: says %d, lies at %d", commitlog.ErrPlace, r.PhysicalOffset, e.Position)
	case r.Size != e.Size || r.QueueOffset != e.QueueOffset || r.QueueID != l.name.QueueID || string(r.Topic) != l.name.Topic:
		e.Err = fmt.Errorf("the record has %d bytes and belongs to %q, queue %d, offset %d", r.Size, r.Topic, r.QueueID, r.QueueOffset)
	}
	if e.Err != nil {
		*r = commitlog.Record{}
	} else if e.Err = r.CheckBody(); e.Err == nil {
		return
	}
	e.Err = &mappedfile.CorruptError{File: e.File, Offset: e.Position - start, Err: fmt.Errorf("queue offset %d: %w", e.QueueOffset, e.Err)}
}

// OffsetAt returns the queue offset of the first record stored at or after a time in ms, if there is one. Store times need
// not be sorted.
func (l *Log) OffsetAt(time int64) (at int64, found bool, err error) {
	l.mu.RLock()
	end := l.end()
	from := end
	for _, p := range l.pairs {
		if i := slices.IndexFunc(p.blocks, func(b block) bool { return b.newest >= time }); i >= 0 {
			from = p.blocks[i].first
			break
		}
	}
	l.mu.RUnlock()
	err = l.Scan(from, end, 0, func(e *Entry) bool {
		at, found = e.QueueOffset, e.StoreTime >= time
		return !found
	})
	return at, found, err
}
