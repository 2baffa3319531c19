package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/codec"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The files of the catalog. Each holds one table.
const (
	// BaseFile has the result of the records that retention has deleted. It may be the only copy of a value.
	BaseFile = layout.Catalog
	// CacheFile has the table of the last checkpoint. It counts only while the log agrees with it.
	CacheFile = layout.CatalogCache
)

// AppendTo appends the content of a file to b: the byte 1, the three numbers of Last, the log's start at the last pruning, the
// entries, each after its physical offset, and a big-endian CRC-32 of all that. The entries of [Table.KeepEarlier] come last.
func (t *Table) AppendTo(b []byte) []byte {
	from := len(b)
	b = append(b, version)
	for _, n := range [...]int64{t.Last.At, t.Last.Next, t.Last.Sum, t.prunedTo} {
		b = binary.AppendVarint(b, n)
	}
	for _, e := range append(slices.AppendSeq(t.Removals(), t.Values("")), t.earlier...) {
		b = e.appendTo(binary.AppendVarint(b, e.At))
	}
	return codec.AppendCRC(b, from)
}

// DecodeTable decodes the content of a file. The result does not alias it.
func DecodeTable(b []byte) (*Table, error) {
	b, ok := codec.CutCRC(b)
	if !ok {
		return nil, fmt.Errorf("%w: wrong checksum", ErrInvalid)
	}
	t, d := NewTable(), codec.NewReader(b)
	d.Byte(version, version)
	for _, n := range [...]*int64{&t.Last.At, &t.Last.Next, &t.Last.Sum, &t.prunedTo} {
		*n = d.Varint(-1, math.MaxInt64)
	}
	for d.More() {
		if e := readEntry(&d, d.Varint(-1, math.MaxInt64)); e.Before > 0 && !e.IsRemoval() {
			t.earlier = append(t.earlier, e)
		} else {
			t.add(e)
		}
	}
	if err := d.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return t, nil
}

// Save replaces a file with the table, atomically and durably.
func (t *Table) Save(fsys mappedfile.FS, name string) error {
	return safefile.Replace[mappedfile.File](fsys, name, t.AppendTo(nil), 0o640)
}

// Read reads a file. A missing one is empty, and a damaged one gives a [*mappedfile.CorruptError].
func Read(fsys mappedfile.FS, name string) (*Table, error) {
	b, err := safefile.Read(fsys, name, layout.Limit(name))
	if errors.Is(err, fs.ErrNotExist) {
		return NewTable(), nil
	} else if err != nil {
		return nil, err
	}
	t, err := DecodeTable(b)
	if err != nil {
		return nil, &mappedfile.CorruptError{File: name, Err: fmt.Errorf("%w; restore the file, or remove it to go on with the values in the log", err)}
	}
	return t, nil
}

// KeepEarlier lets Rewind return to the values of old, until the log before a physical offset is deleted. A crash may prevent
// that deletion, and a cut may then take the records that have changed the values.
func (t *Table) KeepEarlier(old *Table, before int64) {
	t.earlier = nil
	for _, key := range t.ChangedValues(old) {
		e := old.stateOf(key)
		e.Before = before
		t.earlier = append(t.earlier, e)
	}
}

// EarlierBytes returns the size of the values that only [Table.KeepEarlier] keeps.
func (t *Table) EarlierBytes() (n int64) {
	for i := range t.earlier {
		n += t.earlier[i].Size()
	}
	return n
}

// Revert gives the keys that a record changes their values in old.
func (t *Table) Revert(r Record, old *Table) {
	for _, e := range r.Entries {
		if !e.IsRemoval() {
			t.add(old.stateOf(e.Name))
		}
	}
}

// stateOf returns the entry that sets a key to its present value, or deletes it.
func (t *Table) stateOf(key string) Entry {
	if e, ok := t.Value(key); ok {
		return e
	}
	return Entry{Kind: DeleteValue, Name: key}
}

// Rewind lets the table read the whole log again. BaseFile is written before its segments go, so it may be ahead of the log's start.
func (t *Table) Rewind(logStart int64) {
	t.Last.At, t.prunedTo = min(t.Last.At, logStart-1), min(t.prunedTo, logStart)
	for _, e := range t.earlier {
		if logStart < e.Before {
			t.add(e)
		}
	}
	t.earlier = nil
	clear(t.trims)
	t.forgetDeletions(func(e Entry) bool { return e.At >= logStart })
}

// Load returns the best table that the files offer, and whether that is the cache. The caller applies the log's records after
// Last. recordAt reads the record at a physical offset.
func Load(fsys mappedfile.FS, logStart int64, recordAt func(physical int64) (Record, error)) (t *Table, cached bool, err error) {
	cache, err := Read(fsys, CacheFile)
	lacksRemovals := err == nil && cache.prunedTo > logStart
	if lacksRemovals || errors.Is(err, mappedfile.ErrCorrupt) {
		cache = NewTable()
	} else if err != nil {
		return nil, false, err
	}
	if cache.Last.At >= logStart {
		if r, err := recordAt(cache.Last.At); err == nil && r.Position == cache.Last {
			return cache, true, nil
		}
		cache = NewTable()
	}
	base, err := Read(fsys, BaseFile)
	if err != nil {
		return nil, false, err
	}
	if cache.Last.At > base.Last.At { // another program has deleted segments
		return cache, true, nil
	}
	base.Rewind(logStart)
	return base, false, nil
}
