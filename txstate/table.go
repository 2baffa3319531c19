package txstate

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/rocketstore/rocketstore/internal/format/slots"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// maxNumber is the greatest number of a record. The end of its file still fits an int64 offset.
const maxNumber = math.MaxInt64/RecordSize - 1<<32

// Table is the state table of one store. Its methods may be called from many goroutines. Appending, resolving and cutting wait
// for one another; reading waits only while one of them changes bytes.
// Lock order: mu before any lock of package mappedfile.
type Table struct {
	files *slots.Files

	// mu is held for writing by methods that change bytes, the end or the set, and for reading by methods that read records,
	// because records change in place.
	mu      sync.RWMutex
	set     openSet          // guarded by mu
	begun   int64            // guarded by mu: in an empty table, the number of the first record to come
	scratch [RecordSize]byte // guarded by mu: an encoded record for the file layer
}

// Open opens the table in dir, usually [Dir]. A missing directory is an empty table, and nothing is created before the first
// append. Open does not recover: it ends the table after the last written record and leaves later bytes alone.
// Before the first Append, call Repair and TruncateAfter(Next()).
//
// A file whose name or length contradicts Options.SegmentSize is a [*mappedfile.CorruptError].
func Open(fsys mappedfile.FS, dir string, o *Options) (*Table, error) {
	files, err := slots.Open(fsys, dir, slots.Format{
		Table: "transaction state table", Entry: "record", Size: RecordSize, DefaultSegmentSize: DefaultSegmentSize,
		Possible: func(b []byte) bool { return decode(b).possible() },
		Offset:   func(b []byte) int64 { return decode(b).CommitOffset },
	}, (*slots.Options)(o))
	if err != nil {
		return nil, err
	}
	t := &Table{files: files, begun: files.Written() / RecordSize}
	t.set.reset(t.first(), t.next())
	return t, nil
}

// Notices returns what opening found: unknown files, short and empty files, gaps between files.
func (t *Table) Notices() []mappedfile.Notice { return t.files.Notices() }

// Segments lists the files.
func (t *Table) Segments() []mappedfile.SegmentInfo { return t.files.Segments() }

// SegmentSize returns the length of a file in bytes.
func (t *Table) SegmentSize() int64 { return t.files.SegmentSize() }

// Bounds returns the number of the first record and the number after the last one. The first records of a file may be fillers.
func (t *Table) Bounds() (first, next int64) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.first(), t.next()
}

// Next returns the number after the last record. A prepared message receives its number earlier, when it is appended to the
// commit log.
func (t *Table) Next() int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.next()
}

// empty reports whether the table has no record. The caller holds mu.
func (t *Table) empty() bool {
	first, end := t.files.Bounds()
	return first == end
}

func (t *Table) first() int64 {
	if t.empty() {
		return t.begun
	}
	first, _ := t.files.Bounds()
	return first / RecordSize
}

func (t *Table) next() int64 {
	if t.empty() {
		return t.begun
	}
	return t.files.Written() / RecordSize
}

// Get reads the record with a number. Errors: [ErrNotFound]; a [*mappedfile.CorruptError] together with the record if the record
// is impossible; read errors.
func (t *Table) Get(number int64) (Record, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.read(number)
}

// read is Get for a caller that holds mu.
func (t *Table) read(number int64) (Record, error) {
	if number < 0 || number > maxNumber {
		return Record{}, notFound(number)
	}
	v, err := t.files.View(number*RecordSize, RecordSize)
	if err != nil {
		return Record{}, readFailed(number, err)
	}
	defer v.Release()
	var r Record
	if err := mappedfile.Guard(v.File(), func() error { r = decode(v.Bytes()); return nil }); err != nil {
		return Record{}, readFailed(number, err)
	}
	if r.possible() {
		return r, nil
	}
	return r, t.corrupt(v.File(), number, r)
}

// corrupt returns the error for an impossible record.
func (t *Table) corrupt(file string, number int64, r Record) error {
	return t.files.Corrupt(file, number, fmt.Errorf("transaction record %d: %w", number, r.check()))
}

// notFound returns ErrNotFound with the number.
func notFound(number int64) error {
	return fmt.Errorf("transaction record %d: %w", number, ErrNotFound)
}

// readFailed returns the error for a record that could not be read.
func readFailed(number int64, err error) error {
	if errors.Is(err, mappedfile.ErrOutOfRange) {
		return notFound(number)
	}
	return fmt.Errorf("transaction record %d: %w", number, err)
}

// Sync makes written records durable if at least leastPages pages of 4096 bytes are dirty; 0 means any. It does not delay appends
// or updates. The first failure is final: all later calls of Sync and Append return it.
func (t *Table) Sync(leastPages int) error { return t.files.Sync(leastPages) }

// Close closes the files without a sync. It may be called twice.
func (t *Table) Close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.files.Close()
}

// Abandon closes the table as a crash would: it releases memory, syncs nothing and removes nothing.
func (t *Table) Abandon() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.files.Abandon()
}
