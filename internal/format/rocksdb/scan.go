package rocksdb

import (
	"bytes"
	"iter"
	"os"
	"slices"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Pair is a key with its value. Both are valid until the next step of the scan.
type Pair struct{ Key, Value []byte }

// Scan yields the pairs of a family whose keys are in [from, to), in key order. A nil bound means no bound. An unknown
// family has no pairs. An error ends the scan; it matches fs.ErrNotExist if a running broker has removed a table.
func (db *DB) Scan(family string, from, to []byte) iter.Seq2[Pair, error] {
	return db.scan(family, from, to, false)
}

// Deleted yields the deleted keys of a family that no compaction has dropped yet. Their values mean nothing.
func (db *DB) Deleted(family string) iter.Seq2[Pair, error] { return db.scan(family, nil, nil, true) }

func (db *DB) scan(family string, from, to []byte, hidden bool) iter.Seq2[Pair, error] {
	return func(yield func(Pair, error) bool) {
		for _, f := range db.families {
			if f.name != family {
				continue
			}
			m := &merger{fsys: db.fsys, from: from, to: to, hidden: hidden, deleted: slices.Clone(f.deleted)}
			if err := m.run(f, yield); err != nil {
				yield(Pair{}, err)
			}
			return
		}
	}
}

// merger merges the sorted runs of a family. It opens a table only when the scan reaches the table's first key.
type merger struct {
	fsys     mappedfile.FS
	from, to []byte
	hidden   bool     // yield the keys that are not visible instead
	waiting  []*table // by smallest key
	cursors  []*cursor
	deleted  []deletedRange
}

func (m *merger) run(f *family, yield func(Pair, error) bool) error {
	defer m.close()
	if err := m.start(f); err != nil {
		return err
	}
	var previous []byte
	for first := true; ; first = false {
		c, err := m.smallest()
		if err != nil || c == nil || m.isPastEnd(c.key) {
			return err
		}
		if first || !bytes.Equal(c.key, previous) {
			previous = append(previous[:0], c.key...)
			if m.isVisible(&c.entry) != m.hidden && !yield(Pair{c.key, c.value}, nil) {
				return nil
			}
		}
		if err := m.advance(c); err != nil {
			return err
		}
	}
}

func (m *merger) start(f *family) error {
	for _, t := range f.tables {
		if bytes.Compare(t.largest, m.from) >= 0 && !m.isPastEnd(t.smallest) {
			m.waiting = append(m.waiting, t)
		}
	}
	slices.SortFunc(m.waiting, func(a, b *table) int { return bytes.Compare(a.smallest, b.smallest) })
	i, _ := slices.BinarySearchFunc(f.logged, m.from, func(e entry, key []byte) int { return bytes.Compare(e.key, key) })
	m.cursors = []*cursor{{logged: f.logged[i:]}}
	return m.advance(m.cursors[0])
}

func (m *merger) isPastEnd(key []byte) bool { return m.to != nil && bytes.Compare(key, m.to) >= 0 }

func (m *merger) isVisible(e *entry) bool {
	for _, r := range m.deleted {
		if e.sequence < r.sequence && bytes.Compare(r.from, e.key) <= 0 && bytes.Compare(e.key, r.to) < 0 {
			return false
		}
	}
	return !e.deleted && bytes.Compare(e.key, m.from) >= 0
}

// smallest returns the cursor that has the next entry, or nil at the end.
func (m *merger) smallest() (*cursor, error) {
	for {
		var c *cursor
		if len(m.cursors) > 0 {
			c = slices.MinFunc(m.cursors, func(a, b *cursor) int { return compareEntries(a.entry, b.entry) })
		}
		if len(m.waiting) == 0 {
			return c, nil
		}
		if precedesWaiting := c != nil && bytes.Compare(c.key, m.waiting[0].smallest) < 0; precedesWaiting {
			return c, nil
		}
		if err := m.open(m.waiting[0]); err != nil {
			return nil, err
		}
		m.waiting = m.waiting[1:]
	}
}

func (m *merger) open(t *table) error {
	f, err := m.fsys.OpenFile(t.name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	c := &cursor{table: t, file: f, block: &block{}}
	m.cursors = append(m.cursors, c)
	x, err := t.loadIndex(f)
	if err != nil {
		return err
	}
	i, _ := slices.BinarySearchFunc(x.blocks, m.from, func(b indexedBlock, key []byte) int { return bytes.Compare(b.limit, key) })
	c.blocks = x.blocks[i:]
	m.deleted = append(m.deleted, x.deleted...)
	return m.advance(c)
}

// advance moves a cursor to its next entry, or removes the cursor at its end.
func (m *merger) advance(c *cursor) error {
	ok, err := c.next()
	if !ok {
		c.close()
		m.cursors = slices.DeleteFunc(m.cursors, func(other *cursor) bool { return other == c })
	}
	return err
}

func (m *merger) close() {
	for _, c := range m.cursors {
		c.close()
	}
}

// cursor is a position in one table or, if table is nil, in the logged entries.
type cursor struct {
	entry
	logged []entry

	table  *table
	file   mappedfile.File
	block  *block
	offset uint64         // of block
	blocks []indexedBlock // not read yet
}

func (c *cursor) next() (ok bool, err error) {
	if c.table == nil {
		if ok = len(c.logged) > 0; ok {
			c.entry, c.logged = c.logged[0], c.logged[1:]
		}
		return ok, nil
	}
	for !c.block.next() {
		if c.block.Err() != nil || len(c.blocks) == 0 {
			return false, errorAt(c.table.name, c.offset, c.block.Err())
		}
		if c.block, err = c.table.readBlock(c.file, c.blocks[0].handle); err != nil {
			return false, err
		}
		c.offset, c.blocks = c.blocks[0].offset, c.blocks[1:]
	}
	key, sequence, kind := c.block.splitKey(c.block.key)
	if kind != kindPut && kind != kindDelete && kind != kindSingleDelete {
		c.block.Fail(unsupported("keys of kind %d", kind))
	}
	c.entry = entry{key, c.block.value, sequence, kind != kindPut}
	return c.block.Err() == nil, errorAt(c.table.name, c.offset, c.block.Err())
}

func (c *cursor) close() {
	if c.file != nil {
		_ = c.file.Close() // the file was only read
	}
}
