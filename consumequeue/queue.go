package consumequeue

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Queue is the consume queue of one topic and queue id. [Table.Ensure] creates it.
//
// One goroutine at a time may append, set, truncate, delete and repair. Any number may read meanwhile, and one may sync.
type Queue struct {
	table *Table
	topic string
	id    int32
	// removed is true once the table has removed the queue. Each put reads it, so it lies far from what appends write.
	removed atomic.Bool
	dir     string
	segs    *mappedfile.Queue

	reserved   atomic.Int64 // see Reserved
	unmappedAt atomic.Int64 // the end at the last call of Unmap, or 0
	overlay    *overlay     // nil unless Table.InMemory has changed the queue

	_ [16]byte // makes the size 320 bytes, at which the fields above get a cache line of their own

	loadMu sync.Mutex
	loaded atomic.Bool // max is known; set once, under loadMu

	// min and max are the queue offsets of the first readable unit and after the last unit. They are stored under loadMu
	// until loaded is set, and after that only by the appending goroutine. While a queue is started in the middle of a
	// file, min is already the offset of its first unit and max is still lower.
	min, max atomic.Int64

	edges atomic.Pointer[edges]
	// untidy is true if other bytes than zeros follow the end that was found.
	untidy atomic.Bool
	grown  atomic.Bool // the queue is in the table's list of grown queues

	dirty     atomic.Bool // the queue is in the table's list of queues to sync
	files     bool        // there is a segment; only the appending goroutine uses this field
	short     bool        // the last segment must be repaired first; only the appending goroutine uses this field
	leftovers bool        // the last removal of files has failed

	patched atomic.Bool // units were set in place since the last sync

	scratch [UnitSize]byte // for the appending goroutine: keeps the unit's bytes off the heap

	_       [72]byte     // separates next from the fields above, because another processor writes it
	next    atomic.Int64 // see NextOffset
	shelved atomic.Bool  // see counter
	_       [60]byte
}

// Topic returns the topic's name, which is also the folder's name.
func (q *Queue) Topic() string { return q.topic }

// ID returns the queue id.
func (q *Queue) ID() int32 { return q.id }

// Dir returns the folder of the queue's files, relative to the store directory.
func (q *Queue) Dir() string { return q.dir }

// Removed reports whether [Table.Remove] or [Table.Shelve] has taken the queue from its table. A caller that keeps a queue
// must check this before it uses the queue again.
func (q *Queue) Removed() bool { return q.removed.Load() }

// Segments lists the queue's files.
func (q *Queue) Segments() []mappedfile.SegmentInfo { return q.segs.Segments() }

// NextOffset returns the queue offset for the next message. It is ahead of the queue's end, because a message is written to
// the log before it is queued. This package only stores the value for the code that assigns offsets; it starts at 0. The
// caller protects Advance and SetNext with one lock of its own. Without that lock, NextOffset may include a message that is
// still being written.
func (q *Queue) NextOffset() int64 { return q.counter().Load() }

// Advance assigns n queue offsets.
func (q *Queue) Advance(n int64) { q.counter().Add(n) }

// SetNext sets the queue offset for the next message, and unlike [Queue.SetMax] leaves the end of the units alone.
func (q *Queue) SetNext(n int64) { q.counter().Store(n) }

// Reserved returns the offset that [Queue.Reserve] has set, or 0. Any goroutine may call it.
func (q *Queue) Reserved() int64 { return q.reserved.Load() }

// Reserve records that no new message gets a queue offset before next, although the units may end earlier. This package only
// stores the value, in memory. [Queue.Resume] clears it.
func (q *Queue) Reserve(next int64) { q.reserved.Store(next) }

// Bounds returns the queue offsets of the first unit and after the last one. They are equal if there are no units. The
// first offset is the start of the first file until [Queue.SetMin] raises it. If the files cannot be read, both are the
// start of the first file, and reading returns the error.
func (q *Queue) Bounds() (first, end int64) {
	if err := q.load(); err != nil {
		start, _ := q.segs.Bounds()
		return start / UnitSize, start / UnitSize
	}
	first = q.min.Load()
	return first, max(first, q.max.Load())
}

// Get returns the unit at a queue offset. If no file holds the offset, or it is not before the end, the error is
// [mappedfile.ErrOutOfRange]. Get does not allocate if the file is mapped.
func (q *Queue) Get(index int64) (Unit, error) {
	if err := q.load(); err != nil {
		return Unit{}, err
	}
	if index < 0 || index >= q.max.Load() {
		return Unit{}, q.outOfRange(index)
	}
	if u, ok := q.edges.Load().unit(index); ok {
		return u, nil
	}
	u, err := q.unit(index)
	if err == nil && u.Size == 0 && !q.overlay.covers(index) {
		again := []Unit{u}
		err = q.readAgain(index, again)
		u = again[0]
	}
	return u, err
}

// Peek is Get for a caller that reads a few units of many queues. It maps no file of a queue that has no mapping yet.
func (q *Queue) Peek(index int64) (Unit, error) {
	if _, known := q.edges.Load().unit(index); known || q.overlay.covers(index) || q.segs.Stats().Mapped > 0 {
		return q.Get(index)
	}
	b := make([]byte, UnitSize)
	if err := q.ReadRaw(index, b); err != nil {
		return Unit{}, err
	}
	return decode(b), nil
}

// unit is Get without the check against the end.
func (q *Queue) unit(index int64) (Unit, error) {
	if q.overlay.covers(index) {
		b, err := q.overlaid(index)
		if err != nil {
			return Unit{}, err
		}
		return decode(b), nil
	}
	if q.staysUnmapped() {
		if b := make([]byte, UnitSize); q.ReadRaw(index, b) == nil { // after a failure, mapping the file reports the cause
			return decode(b), nil
		}
	}
	v, err := q.segs.Peek(index*UnitSize, UnitSize)
	if err != nil {
		return Unit{}, q.fail(index, err)
	}
	defer v.Release()
	v.Load(0, UnitSize, nil)
	var u Unit
	err = mappedfile.Guard(v.File(), func() error {
		u = decode(v.Bytes())
		return nil
	})
	return u, err
}

// Read fills dst with the units from a queue offset on and returns their number. It is less than len(dst) if the queue ends
// or the next file is missing, and 0 at the end. If no file holds from, or it is after the end, the error is
// [mappedfile.ErrOutOfRange]. Read does not allocate.
func (q *Queue) Read(from int64, dst []Unit) (int, error) {
	if err := q.load(); err != nil {
		return 0, err
	}
	end := q.max.Load()
	if from < 0 || from > max(end, q.min.Load()) {
		return 0, q.outOfRange(from)
	}
	n := 0
	for n < len(dst) && from < end {
		got, err := q.readSegment(from, dst[n:min(int64(len(dst)), int64(n)+end-from)])
		if err != nil {
			if n > 0 && errors.Is(err, mappedfile.ErrOutOfRange) {
				break
			}
			return n, err
		}
		n += got
		from += int64(got)
	}
	return n, nil
}

// ReadRaw fills b with the encoded units from a queue offset on. Unlike [Queue.Read] it maps no file, which suits a single
// pass over many queues. If a unit is in no file or not before the end, the error is [mappedfile.ErrOutOfRange].
func (q *Queue) ReadRaw(from int64, b []byte) error {
	if err := q.load(); err != nil {
		return err
	}
	if from < 0 || from > q.max.Load()-int64(len(b)/UnitSize) {
		return q.outOfRange(from)
	}
	for off, size := from*UnitSize, q.segs.SegmentSize(); len(b) > 0; {
		if q.overlay.covers(off / UnitSize) {
			units, err := q.overlaid(off / UnitSize)
			copy(b, units)
			return err
		}
		n := min(int64(len(q.overlay.inFiles(off/UnitSize, b))), size-off%size)
		if err := q.segs.ReadAt(b[:n], off); err != nil {
			return q.fail(off/UnitSize, err)
		}
		b, off = b[n:], off+n
	}
	return nil
}

// readSegment reads units up to the end of the segment that holds the first one.
func (q *Queue) readSegment(from int64, dst []Unit) (int, error) {
	if q.overlay.covers(from) {
		b, err := q.overlaid(from)
		n := min(len(dst), len(b)/UnitSize)
		for i := range dst[:n] {
			dst[i] = decode(b[i*UnitSize:])
		}
		return n, err
	}
	v, err := q.segs.ViewFrom(from * UnitSize)
	if err != nil {
		return 0, q.fail(from, err)
	}
	defer v.Release()
	n := min(len(dst), len(q.overlay.inFiles(from, v.Bytes()))/UnitSize)
	if n == 0 {
		return 0, q.outOfRange(from)
	}
	v.Load(0, n*UnitSize, nil)
	zeros := false
	err = mappedfile.Guard(v.File(), func() error {
		b := v.Bytes()
		for i := range dst[:n] {
			dst[i] = decode(b[i*UnitSize:])
			zeros = zeros || dst[i].Size == 0
		}
		return nil
	})
	if err == nil && zeros {
		err = q.readAgain(from, dst[:n])
	}
	return n, err
}

// readAgain reads units from their file instead of its mapping. When another program cuts a file, the rest of
// that page turns into zeros. Readers would pass over them for good, although the file may be restored.
func (q *Queue) readAgain(from int64, units []Unit) error {
	b := make([]byte, len(units)*UnitSize)
	err := q.segs.ReadAt(b, from*UnitSize)
	if errors.Is(err, io.EOF) {
		return q.fail(from, fmt.Errorf("%w: the file was cut short while in use; restore it", mappedfile.ErrFault))
	}
	for i := 0; err == nil && i < len(units); i++ {
		units[i] = decode(b[i*UnitSize:])
	}
	return nil
}

// MaxPhysical returns the byte position in the commit log after the record of the last unit that is not a filler. It
// returns -1 if there is no such unit or the files cannot be read.
func (q *Queue) MaxPhysical() int64 {
	if err := q.load(); err != nil {
		q.table.opts.Logger.Warn("read the last unit of a queue", "topic", q.topic, "queue", q.id, "err", err)
		return -1
	}
	end := q.max.Load()
	if u, ok := q.edges.Load().unit(end - 1); ok && u.real() {
		return u.End()
	}
	if q.staysUnmapped() {
		if u, err := q.Peek(end - 1); err == nil && u.real() {
			return u.End()
		}
	}
	u, ok, err := q.lastReal(0, end)
	if err != nil {
		q.table.opts.Logger.Warn("read the last unit of a queue", "topic", q.topic, "queue", q.id, "err", err)
	}
	if !ok {
		return -1
	}
	return u.End()
}

// Sync makes appended and set units durable if at least leastPages pages of 4096 bytes are dirty, or a file is full; 0
// means all. The first failure is final: every later Sync and Append returns it.
func (q *Queue) Sync(leastPages int) error {
	defer q.unmapAgain()
	if err := q.segs.Sync(leastPages); err != nil {
		return fmt.Errorf("sync queue %s/%d: %w", q.topic, q.id, err)
	}
	return nil
}

// Settle prepares a queue for many units: it makes the names of new files durable now. Otherwise that happens when the next
// file is created, and takes longer the more the files hold by then. Errors are those of [Queue.Sync].
func (q *Queue) Settle() error {
	if err := q.segs.Settle(); err != nil {
		return fmt.Errorf("sync queue %s/%d: %w", q.topic, q.id, err)
	}
	return nil
}

// load finds the end of the queue, once.
func (q *Queue) load() error {
	if q.loaded.Load() {
		return nil
	}
	q.loadMu.Lock()
	defer q.loadMu.Unlock()
	if q.loaded.Load() {
		return nil
	}
	end, e, err := q.findEnd()
	if err != nil {
		return err
	}
	if err := q.endAt(end); err != nil {
		return err
	}
	q.edges.Store(e)
	return nil
}

// endAt makes index the end of the queue. The caller holds loadMu.
func (q *Queue) endAt(index int64) error {
	if err := q.segs.SetEnd(index * UnitSize); err != nil {
		return q.fail(index, err)
	}
	if q.max.Swap(index) != index {
		q.edges.Store(nil)
	}
	if q.min.Load() > index {
		q.min.Store(index)
	}
	q.loaded.Store(true)
	return nil
}

// SetMax makes index the end of the queue in memory only, while [Queue.TruncateAfter] changes the files. Later units stay on disk,
// are not read, and are overwritten by appends. SetMax is for recovery and for readers that know the end better than
// [Queue.FindEnd]; before appending, use [Queue.TruncateAfter]. If index is outside the files, the error is
// [mappedfile.ErrOutOfRange].
func (q *Queue) SetMax(index int64) error {
	if index < 0 {
		return q.outOfRange(index)
	}
	q.loadMu.Lock()
	defer q.loadMu.Unlock()
	return q.endAt(index)
}

// outOfRange returns the error for an offset that no file holds or that is not before the end.
func (q *Queue) outOfRange(index int64) error { return q.fail(index, mappedfile.ErrOutOfRange) }

// fail adds the queue and the unit to an error.
func (q *Queue) fail(index int64, err error) error {
	return fmt.Errorf("queue %s/%d: unit %d: %w", q.topic, q.id, index, err)
}
