package rocksdb

import (
	"errors"
	"fmt"
	"path"
)

// The tags of the fields in a manifest record.
const (
	tagComparator   = 1
	tagFirstLog     = 2
	tagNextFile     = 3
	tagLastSequence = 4
	tagCompaction   = 5
	tagRemovedTable = 6
	tagPreviousLog  = 9
	tagOldestLog    = 10
	tagNewTable     = 103
	tagFamily       = 200
	tagNewFamily    = 201
	tagDropFamily   = 202
	tagMaxFamily    = 203
	tagAtomicGroup  = 300
	tagOptional     = 1 << 13 // a bit: readers may skip the field

	endOfTableFields = 1
)

// edit is one record of the manifest: a change to one family.
type edit struct {
	family    uint64
	newName   string
	dropped   bool
	firstLog  uint64
	removed   []uint64
	added     []*table
	remaining uint64 // records that must follow before this one counts
}

// readManifest finds the families and their live tables.
func (db *DB) readManifest(name string) error {
	b, err := db.readFile(name)
	if err != nil {
		return err
	}
	var group []edit
	empty := true
	err = readRecords(name, b, func(record []byte) error {
		e, err := decodeEdit(record)
		group = append(group, e)
		if err != nil || e.remaining > 0 {
			return err
		}
		for _, e := range group {
			if err := db.apply(e); err != nil {
				return err
			}
		}
		group, empty = group[:0], false
		return nil
	})
	if err == nil && empty {
		return errorAt(name, 0, errors.New("the manifest has no complete record"))
	}
	return err
}

func (db *DB) apply(e edit) error {
	if e.newName != "" {
		db.families[e.family] = newFamily(e.newName)
	}
	f := db.families[e.family]
	if f == nil {
		return fmt.Errorf("unknown column family %d", e.family)
	}
	if e.dropped {
		delete(db.families, e.family)
	}
	f.firstLog = max(f.firstLog, e.firstLog)
	for _, number := range e.removed { // first, since a table that changes its level is removed and added
		delete(f.tables, number)
	}
	for _, t := range e.added {
		t.name = path.Join(db.dir, fmt.Sprintf("%06d.sst", t.number))
		f.tables[t.number] = t
	}
	return nil
}

func decodeEdit(b []byte) (e edit, err error) {
	d := newDecoder(b)
	for d.More() {
		switch tag := d.number(); tag {
		case tagComparator:
			if name := string(d.text()); name != "leveldb.BytewiseComparator" {
				d.Fail(unsupported("keys ordered by %q", name))
			}
		case tagFirstLog:
			e.firstLog = d.number()
		case tagNextFile, tagLastSequence, tagPreviousLog, tagOldestLog, tagMaxFamily:
			d.number()
		case tagCompaction:
			d.number()
			d.text()
		case tagRemovedTable:
			d.number() // level
			e.removed = append(e.removed, d.number())
		case tagNewTable:
			e.added = append(e.added, decodeNewTable(d))
		case tagFamily:
			e.family = d.number()
		case tagNewFamily:
			e.newName = string(d.text())
		case tagDropFamily:
			e.dropped = true
		case tagAtomicGroup:
			e.remaining = d.number()
		default:
			if tag&tagOptional == 0 {
				d.Fail(unsupported("manifest tag %d", tag))
			}
			d.text()
		}
	}
	return e, d.Err()
}

func decodeNewTable(d *decoder) *table {
	d.number() // level
	t := &table{number: d.number(), size: d.number()}
	t.smallest, _, _ = d.splitKey(d.text())
	t.largest, _, _ = d.splitKey(d.text())
	d.number() // first sequence number
	d.number() // last sequence number
	for d.Err() == nil && d.number() != endOfTableFields {
		d.text()
	}
	return t
}
