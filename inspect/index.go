package inspect

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"path"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/message"
)

// IndexFile is one index file. It is valid until the next step of the iteration that yielded it.
type IndexFile struct {
	File string // path inside the store directory
	Size int64  // bytes
	// Header is the header on disk, even if it is invalid.
	index.Header
	// Shape is the file's layout. Known is true if it was inferred from the file itself. Otherwise Shape is that of the
	// neighbouring files, the default, or zero.
	Shape index.Shape
	Known bool

	report func(Finding)
	dump   *index.Dump // nil when there is no shape
	open   *file

	window      []byte // the entries that entry read last
	windowStart int32  // number of the first of them
}

// IndexFiles yields the index files in name order, which is time order. It reports damage, and still yields a
// damaged file if its header is readable. It infers the number of slots from the file's chains.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) IndexFiles(ctx context.Context, report func(Finding)) iter.Seq2[*IndexFile, error] {
	return func(yield func(*IndexFile, error) bool) {
		names, err := d.indexNames(report)
		if err != nil {
			yield(nil, err)
			return
		}
		neighbour := sync.OnceValue(d.indexShape)
		for _, n := range names {
			if err := ctx.Err(); err != nil {
				yield(nil, err)
				return
			}
			x, err := d.openIndex(path.Join(indexDir, n.name), neighbour, report)
			if x == nil && err == nil {
				continue // reported
			}
			more := yield(x, err)
			if x != nil {
				neighbour = func() index.Shape { return x.Shape }
				x.open.close()
			}
			if !more {
				return
			}
		}
	}
}

// indexShape returns the shape inferred from the index files, or else the one in the store's note, or else zero.
func (d *Dir) indexShape() index.Shape {
	s, known, err := index.InferDir(d.mapped(), indexDir)
	if !known || err != nil {
		n := d.note()
		return index.Shape{Slots: n.IndexSlots, Entries: n.IndexEntries}
	}
	return s
}

// indexNames lists the index files. It reports foreign names and files of a different size.
func (d *Dir) indexNames(report func(Finding)) ([]entry, error) {
	entries, err := d.list(indexDir)
	if err != nil {
		return nil, err
	}
	var names []entry
	var sizes []Segment
	for _, e := range entries {
		name := path.Join(indexDir, e.name)
		switch {
		case !isIndexName(e.name):
			report(foreign(name, "a name of 17 digits is expected here"))
		case !e.info.Mode().IsRegular():
			report(foreign(name, notRegular(e.info)))
		default:
			names = append(names, e)
			sizes = append(sizes, Segment{File: name, Length: e.info.Size()})
		}
	}
	size := inferSize(sizes)
	for _, s := range sizes {
		if s.Length != size {
			report(Finding{
				Kind: WrongSize, Severity: Error, File: s.File,
				Text: fmt.Sprintf("%d bytes, %d expected as in the other index files", s.Length, size),
			})
		}
	}
	return names, nil
}

func isIndexName(name string) bool {
	digits := 0
	for _, c := range name {
		if c >= '0' && c <= '9' {
			digits++
		}
	}
	return len(name) == 17 && digits == 17
}

// openIndex opens an index file and infers its shape. If the file is unusable, it reports that and returns nil, nil.
func (d *Dir) openIndex(name string, neighbour func() index.Shape, report func(Finding)) (*IndexFile, error) {
	f, err := d.open(name)
	if err != nil {
		return nil, err
	}
	x, err := newIndexFile(name, f, neighbour, report)
	if x == nil || err != nil {
		f.close()
		if find, ok := corruption(err, BadIndex); ok {
			report(find)
			return nil, nil
		}
		return nil, err
	}
	return x, nil
}

func newIndexFile(name string, f *file, neighbour func() index.Shape, report func(Finding)) (*IndexFile, error) {
	shape, known, err := index.InferShape(name, f, f.size)
	if err != nil {
		return nil, err
	}
	if !known && neighbour().Size() == f.size {
		shape = neighbour()
	}
	x := &IndexFile{File: name, Size: f.size, Shape: shape, Known: known, report: report, open: f}
	if shape.Slots == 0 {
		return x, x.readHeader()
	}
	if x.dump, err = index.ScanFile(name, f, f.size, shape.Slots); err != nil {
		return nil, err
	}
	x.Header = x.dump.Header
	if err := x.Check(shape); err != nil {
		report(Finding{Kind: BadIndex, Severity: Error, File: name, Text: err.Error()})
	}
	return x, nil
}

// readHeader reads the header of a file of unknown shape.
func (x *IndexFile) readHeader() error {
	var b [index.HeaderSize]byte
	if _, err := x.open.ReadAt(b[:], 0); err != nil {
		return err
	}
	var err error
	if x.Header, err = index.DecodeHeader(b[:]); err != nil {
		return err
	}
	if x.Keys() > 0 {
		x.report(Finding{
			Kind: BadIndex, Severity: Error, File: x.File,
			Text: fmt.Sprintf("the chains of its %d entries are inconsistent for every slot count", x.Keys()),
		})
	}
	return nil
}

// Slots yields the used slots in order. It reports invalid values and yields them unchanged.
func (x *IndexFile) Slots() iter.Seq2[index.SlotValue, error] {
	return func(yield func(index.SlotValue, error) bool) {
		if x.dump == nil {
			return
		}
		for v, err := range x.dump.Slots() {
			if !yield(v, x.reportDamage(err)) {
				return
			}
		}
	}
}

// Entries yields the entries in insertion order. It reports invalid entries and yields them unchanged.
func (x *IndexFile) Entries() iter.Seq2[index.Numbered, error] {
	return func(yield func(index.Numbered, error) bool) {
		if x.dump == nil {
			return
		}
		for e, err := range x.dump.Entries() {
			if e.Number == 0 {
				yield(e, err)
				return
			}
			if !yield(e, x.reportDamage(err)) {
				return
			}
		}
	}
}

// entryBatches is like Entries but yields up to n entries at a time. A batch is valid until the next.
func (x *IndexFile) entryBatches(n int) iter.Seq2[[]index.Numbered, error] {
	return func(yield func([]index.Numbered, error) bool) {
		if x.dump == nil {
			return
		}
		for batch, err := range x.dump.EntryBatches(n) {
			if !yield(batch, x.reportDamage(err)) {
				return
			}
		}
	}
}

// reportDamage reports a corruption error as a finding and returns any other error.
func (x *IndexFile) reportDamage(err error) error {
	if err == nil {
		return nil
	}
	if find, ok := corruption(err, BadIndex); ok {
		x.report(find)
		return nil
	}
	return err
}

// lookUp yields the physical offsets of the entries with any of the key hashes.
func (x *IndexFile) lookUp(hashes []int32) iter.Seq2[int64, error] {
	if _, sequential := x.open.ReaderAt.(*streamReader); sequential && x.entryPos(x.IndexCount) > indexHead {
		return x.scanFor(hashes)
	}
	return func(yield func(int64, error) bool) {
		for _, hash := range hashes {
			for off, err := range x.chain(hash) {
				if !yield(off, err) {
					return
				}
			}
		}
	}
}

// scanFor is lookUp in one pass over all entries. Chains run backwards, which a large compressed file cannot afford.
func (x *IndexFile) scanFor(hashes []int32) iter.Seq2[int64, error] {
	wanted := make(map[int32]bool)
	for _, hash := range hashes {
		wanted[hash], wanted[message.AbsHash(hash)] = true, true
	}
	return func(yield func(int64, error) bool) {
		for e, err := range x.Entries() {
			if (err != nil || wanted[e.KeyHash]) && !yield(e.PhysicalOffset, err) {
				return
			}
		}
	}
}

// chain yields the physical offsets of the entries with a key hash, signed or absolute, newest first. It reports a
// broken link and stops. Valid links lead to smaller numbers, so it cannot loop.
func (x *IndexFile) chain(hash int32) iter.Seq2[int64, error] {
	return func(yield func(int64, error) bool) {
		if x.dump == nil {
			return
		}
		number, err := x.newest(index.Slot(hash, x.Shape.Slots))
		for number > 0 && err == nil {
			var e index.Entry
			if e, err = x.entry(number); err != nil {
				break
			}
			if (e.KeyHash == hash || e.KeyHash == message.AbsHash(hash)) && !yield(e.PhysicalOffset, nil) {
				return
			}
			if bad := e.Check(number); bad != nil {
				x.report(Finding{Kind: BadIndex, Severity: Error, File: x.File, Offset: x.entryPos(number), Text: bad.Error()})
				return
			}
			number = e.Previous
		}
		if err != nil {
			yield(0, fmt.Errorf("%s: %w", x.File, err))
		}
	}
}

// newest returns the number of a slot's newest entry, or 0. It reports a number beyond the file and returns 0.
func (x *IndexFile) newest(slot int32) (int32, error) {
	var b [index.SlotSize]byte
	pos := index.HeaderSize + int64(slot)*index.SlotSize
	if _, err := x.open.ReadAt(b[:], pos); err != nil {
		return 0, err
	}
	n := int32(binary.BigEndian.Uint32(b[:]))
	if n < 0 || n >= x.Shape.Entries {
		x.report(Finding{
			Kind: BadIndex, Severity: Error, File: x.File, Offset: pos,
			Text: fmt.Sprintf("slot %d begins with entry %d, but the file has room for only %d", slot, n, x.Shape.Entries-1),
		})
		return 0, nil
	}
	return n, nil
}

// chainWindow is how many entries one read fetches.
const chainWindow = 200

// entry returns an entry inside the file. It also reads the preceding entries, because chains run backwards.
func (x *IndexFile) entry(number int32) (index.Entry, error) {
	if number < x.windowStart || int(number-x.windowStart) >= len(x.window)/index.EntrySize {
		x.windowStart = max(number+1-chainWindow, 0)
		size := int(number+1-x.windowStart) * index.EntrySize
		x.window = slices.Grow(x.window[:0], size)[:size]
		if _, err := x.open.ReadAt(x.window, x.entryPos(x.windowStart)); err != nil {
			x.window = nil
			return index.Entry{}, err
		}
	}
	return index.DecodeEntry(x.window[(number-x.windowStart)*index.EntrySize:])
}

// entryPos returns the file offset of an entry.
func (x *IndexFile) entryPos(number int32) int64 {
	return index.HeaderSize + int64(x.Shape.Slots)*index.SlotSize + int64(number)*index.EntrySize
}
