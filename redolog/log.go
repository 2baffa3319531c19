package redolog

import (
	"errors"
	"fmt"
	"iter"
	"path"
	"sync"

	"github.com/rocketstore/rocketstore/internal/format/slots"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// batch is how many units an iteration copies at a time while it holds the lock.
const batch = 512

// Log is the redo log of one store. Its methods may be called from many goroutines. Appending and cutting wait for one another;
// reading waits only for them.
// Lock order: mu before any lock of package mappedfile.
type Log struct {
	dir   string
	files *slots.Files

	// mu is held for writing by methods that change bytes or the end, and for reading by methods that read units, because
	// cutting writes zeros over bytes that a reader may be using.
	mu      sync.RWMutex
	last    Unit           // guarded by mu: the last unit, if has
	has     bool           // guarded by mu
	scratch [UnitSize]byte // guarded by mu: an encoded unit for Append
}

// Open opens the log in dir, usually [Dir]. A missing directory is an empty log, and nothing is created before the first
// append. Open does not recover: it ends the log after the last written unit and leaves later bytes alone.
// Before the first Append, call Repair and then TruncateFrom with the end of the commit log.
//
// A file whose name or length contradicts Options.SegmentSize is a [*mappedfile.CorruptError].
func Open(fsys mappedfile.FS, dir string, o *Options) (*Log, error) {
	files, err := slots.Open(fsys, dir, slots.Format{
		Table: "transaction redo log", Entry: "unit", Size: UnitSize, DefaultSegmentSize: DefaultSegmentSize,
		Possible: func(b []byte) bool { return decode(b).possible() },
		Offset:   func(b []byte) int64 { return decode(b).PhysicalOffset },
	}, (*slots.Options)(o))
	if err != nil {
		return nil, err
	}
	l := &Log{dir: dir, files: files}
	if err := l.readLast(); err != nil {
		return nil, errors.Join(err, files.Abandon())
	}
	return l, nil
}

// readLast reads the last unit. The caller holds mu, or is the only user of the log.
func (l *Log) readLast() error {
	l.last, l.has = Unit{}, false
	first, next := l.Bounds()
	if first == next {
		return nil
	}
	u, err := l.read(next - 1)
	if err == nil {
		l.last, l.has = u, true
	}
	return err
}

// Notices returns what opening found: unknown files, short and empty files, gaps between files.
func (l *Log) Notices() []mappedfile.Notice { return l.files.Notices() }

// Segments lists the files.
func (l *Log) Segments() []mappedfile.SegmentInfo { return l.files.Segments() }

// SegmentSize returns the length of a file in bytes.
func (l *Log) SegmentSize() int64 { return l.files.SegmentSize() }

// Bounds returns the index of the first unit and the index after the last unit.
func (l *Log) Bounds() (first, next int64) {
	start, end := l.files.Bounds()
	return start / UnitSize, end / UnitSize
}

// Last returns the last unit, and false if the log is empty.
func (l *Log) Last() (Unit, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last, l.has
}

// Append adds a unit at the end. Units come in commit log order: a unit whose offset is not above the last unit's offset is in
// the log already. Append skips it and returns false.
func (l *Log) Append(u Unit) (appended bool, err error) {
	if err := u.check(); err != nil {
		return false, fmt.Errorf("append to the redo log: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.has && u.PhysicalOffset <= l.last.PhysicalOffset {
		return false, nil
	}
	if _, err := l.files.Append(u.AppendTo(l.scratch[:0])); err != nil {
		return false, fmt.Errorf("append to the redo log: %w", err)
	}
	l.last, l.has = u, true
	return true, nil
}

// read reads the unit at an index. Errors: [mappedfile.ErrOutOfRange]; a [*mappedfile.CorruptError] together with the unit if
// the unit is impossible; read errors. The caller holds mu.
func (l *Log) read(index int64) (Unit, error) {
	if first, next := l.Bounds(); index < first || index >= next {
		return Unit{}, fmt.Errorf("redo log unit %d: %w", index, mappedfile.ErrOutOfRange)
	}
	v, err := l.files.View(index*UnitSize, UnitSize)
	if err != nil {
		return Unit{}, fmt.Errorf("redo log unit %d: %w", index, err)
	}
	defer v.Release()
	var u Unit
	if err := mappedfile.Guard(v.File(), func() error { u = decode(v.Bytes()); return nil }); err != nil {
		return Unit{}, fmt.Errorf("redo log unit %d: %w", index, err)
	}
	if u.possible() {
		return u, nil
	}
	return u, l.corrupt(v.File(), index, u)
}

// corrupt returns the error for an impossible unit.
func (l *Log) corrupt(file string, index int64, u Unit) error {
	return l.files.Corrupt(file, index, fmt.Errorf("redo log unit %d: %w", index, u.check()))
}

// Replay yields all units from an index on, in order. It holds no lock while the caller works. An impossible unit is yielded
// with a [*mappedfile.CorruptError], and the iteration goes on.
func (l *Log) Replay(from int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		buf := make([]Entry, 0, batch)
		for {
			found, next, err := l.unitsFrom(from, buf)
			if err != nil {
				yield(Entry{Index: next}, err)
				return
			}
			for _, e := range found {
				var err error
				if !e.possible() {
					at := e.Index * UnitSize
					err = l.corrupt(path.Join(l.dir, mappedfile.SegmentName(at-at%l.files.SegmentSize())), e.Index, e.Unit)
				}
				if !yield(e, err) {
					return
				}
			}
			if len(found) == 0 {
				return
			}
			from = next
		}
	}
}

// unitsFrom copies the units from an index on into buf, up to the end of a file, without checking them. It returns the index of
// the next unit. At the end of the log it returns no units.
func (l *Log) unitsFrom(from int64, buf []Entry) (found []Entry, next int64, err error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	first, end := l.Bounds()
	from, v, err := l.files.ViewNext(max(from, first), end)
	defer v.Release()
	found = buf[:0]
	if err == nil {
		err = mappedfile.Guard(v.File(), func() error {
			for b := v.Bytes(); len(b) >= UnitSize && len(found) < cap(found); b = b[UnitSize:] {
				found = append(found, Entry{from + int64(len(found)), decode(b)})
			}
			return nil
		})
	}
	if err != nil {
		return nil, from, fmt.Errorf("redo log unit %d: %w", from, err)
	}
	return found, from + int64(len(found)), nil
}

// Sync makes written units durable if at least leastPages pages of 4096 bytes are dirty; 0 means any. It does not delay
// appends. The first failure is final: all later calls of Sync and Append return it.
func (l *Log) Sync(leastPages int) error { return l.files.Sync(leastPages) }

// Close closes the files without a sync. It may be called twice.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files.Close()
}

// Abandon closes the log as a crash would: it releases memory, syncs nothing and removes nothing.
func (l *Log) Abandon() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files.Abandon()
}
