// Package indexfile reads the files of the key index. It infers their shape, reports damage and continues after it.
package indexfile

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/storefs"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// File is one index file. It is valid until the next step of the iteration that yielded it.
type File struct {
	File string // path inside the store directory
	Size int64  // bytes
	// Header is the header on disk, even if it is invalid.
	index.Header
	// Shape is the file's layout. Known is true if it was inferred from the file itself. Otherwise Shape is that of the
	// neighbouring files, the default, or zero.
	Shape index.Shape
	Known bool

	report func(finding.Finding)
	dump   *index.Dump // nil when there is no shape
	open   *storefs.File

	window      []byte // the entries that entry read last
	windowStart int32  // number of the first of them
}

// All yields the index files in name order, which is time order. It reports damage, and still yields a
// damaged file if its header is readable. It infers the number of slots from the file's chains.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func All(ctx context.Context, t storefs.Tree, report func(finding.Finding)) iter.Seq2[*File, error] {
	return func(yield func(*File, error) bool) {
		names, err := List(t, report)
		if err != nil {
			yield(nil, err)
			return
		}
		neighbour := sync.OnceValue(func() index.Shape { return Shape(t) })
		for _, n := range names {
			if err := ctx.Err(); err != nil {
				yield(nil, err)
				return
			}
			x, err := openIndex(t, path.Join(derive.IndexDir, n.Name), neighbour, report)
			if x == nil && err == nil {
				continue // reported
			}
			more := yield(x, err)
			if x != nil {
				neighbour = func() index.Shape { return x.Shape }
				x.open.Close()
			}
			if !more {
				return
			}
		}
	}
}

// Shape returns the shape inferred from the index files, or else the one in the store's marker, or else zero.
func Shape(t storefs.Tree) index.Shape {
	s, known, err := index.InferDir(t.Mapped(), derive.IndexDir)
	if !known || err != nil {
		n := t.Marker()
		return index.Shape{Slots: n.IndexSlots, Entries: n.IndexEntries}
	}
	return s
}

// List returns the index files. It reports foreign names and files of a different size.
func List(t storefs.Tree, report func(finding.Finding)) ([]storefs.Entry, error) {
	entries, err := t.List(derive.IndexDir)
	if err != nil {
		return nil, err
	}
	var names []storefs.Entry
	var sizes []derive.Segment
	for _, e := range entries {
		name := path.Join(derive.IndexDir, e.Name)
		switch {
		case !IsName(e.Name):
			report(finding.Foreign(name, "a name of 17 digits is expected here"))
		case !e.Info.Mode().IsRegular():
			report(finding.Foreign(name, storefs.NotRegular(e.Info)))
		default:
			names = append(names, e)
			sizes = append(sizes, derive.Segment{File: name, Length: e.Info.Size()})
		}
	}
	size := derive.CommonSize(sizes).Bytes
	for _, s := range sizes {
		if s.Length != size {
			report(finding.Finding{
				Kind: finding.WrongSize, Severity: finding.Error, File: s.File,
				Text: fmt.Sprintf("%d bytes, %d expected as in the other index files", s.Length, size),
			})
		}
	}
	return names, nil
}

// IsName reports whether a name has the 17 digits of an index file.
func IsName(name string) bool { return len(name) == 17 && strings.Trim(name, "0123456789") == "" }

// openIndex opens an index file and infers its shape. If the file is unusable, it reports that and returns nil, nil.
func openIndex(t storefs.Tree, name string, neighbour func() index.Shape, report func(finding.Finding)) (*File, error) {
	f, err := t.Open(name)
	if err != nil {
		return nil, err
	}
	x, err := newIndexFile(name, f, neighbour, report)
	if x == nil || err != nil {
		f.Close()
		return nil, finding.ReportDamage(err, finding.BadIndex, report)
	}
	return x, nil
}

func newIndexFile(name string, f *storefs.File, neighbour func() index.Shape, report func(finding.Finding)) (*File, error) {
	shape, known, err := index.InferShape(name, f, f.Size)
	if err != nil {
		return nil, err
	}
	if !known && neighbour().Size() == f.Size {
		shape = neighbour()
	}
	x := &File{File: name, Size: f.Size, Shape: shape, Known: known, report: report, open: f}
	if shape.Slots == 0 {
		return x, x.readHeader()
	}
	if x.dump, err = index.ScanFile(name, f, f.Size, shape.Slots); err != nil {
		return nil, err
	}
	x.Header = x.dump.Header
	if err := x.Check(shape); err != nil {
		report(finding.Finding{Kind: finding.BadIndex, Severity: finding.Error, File: name, Text: err.Error()})
	}
	return x, nil
}

// readHeader reads the header of a file of unknown shape.
func (x *File) readHeader() error {
	var b [index.HeaderSize]byte
	if _, err := x.open.ReadAt(b[:], 0); err != nil {
		return err
	}
	var err error
	if x.Header, err = index.DecodeHeader(b[:]); err != nil {
		return err
	}
	if x.Keys() > 0 {
		x.report(finding.Finding{
			Kind: finding.BadIndex, Severity: finding.Error, File: x.File,
			Text: fmt.Sprintf("the chains of its %d entries are inconsistent for every slot count", x.Keys()),
		})
	}
	return nil
}

// Slots yields the used slots in order. It reports invalid values and yields them unchanged.
func (x *File) Slots() iter.Seq2[index.SlotValue, error] { return reporting(x, (*index.Dump).Slots) }

// Entries yields the entries in insertion order. It reports invalid entries and yields them unchanged.
func (x *File) Entries() iter.Seq2[index.Numbered, error] {
	return func(yield func(index.Numbered, error) bool) {
		if x.dump == nil {
			return
		}
		for e, err := range x.dump.Entries() {
			if e.Number == 0 {
				yield(e, err)
				return
			}
			if !yield(e, finding.ReportDamage(err, finding.BadIndex, x.report)) {
				return
			}
		}
	}
}

// EntryBatches is like [File.Entries] but yields up to n entries at a time. A batch is valid until the next.
func EntryBatches(x *File, n int) iter.Seq2[[]index.Numbered, error] {
	return reporting(x, func(d *index.Dump) iter.Seq2[[]index.Numbered, error] { return d.EntryBatches(n) })
}

// reporting yields a list of the file, and reports its damage instead of yielding that. A file without a shape has no lists.
func reporting[T any](x *File, list func(*index.Dump) iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		if x.dump == nil {
			return
		}
		for item, err := range list(x.dump) {
			if !yield(item, finding.ReportDamage(err, finding.BadIndex, x.report)) {
				return
			}
		}
	}
}

// Mute stops the findings about the slots and entries of a file.
func Mute(x *File) { x.report = finding.Ignore }

// LookUp yields the physical offsets of the entries with any of the key hashes.
func LookUp(x *File, hashes []int32) iter.Seq2[int64, error] {
	if x.open.Sequential() && EntryPos(x.Shape, x.IndexCount) > storefs.IndexPrefix {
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

// scanFor is LookUp in one pass over all entries. Chains run backwards, which a large compressed file cannot afford.
func (x *File) scanFor(hashes []int32) iter.Seq2[int64, error] {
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
func (x *File) chain(hash int32) iter.Seq2[int64, error] {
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
				x.report(finding.Finding{
					Kind: finding.BadIndex, Severity: finding.Error, File: x.File, Offset: EntryPos(x.Shape, number),
					Text: bad.Error(),
				})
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
func (x *File) newest(slot int32) (int32, error) {
	var b [index.SlotSize]byte
	pos := index.HeaderSize + int64(slot)*index.SlotSize
	if _, err := x.open.ReadAt(b[:], pos); err != nil {
		return 0, err
	}
	n := int32(binary.BigEndian.Uint32(b[:]))
	if n < 0 || n >= x.Shape.Entries {
		x.report(finding.Finding{
			Kind: finding.BadIndex, Severity: finding.Error, File: x.File, Offset: pos,
			Text: fmt.Sprintf("slot %d begins with entry %d, but the file has room for only %d", slot, n, x.Shape.Entries-1),
		})
		return 0, nil
	}
	return n, nil
}

// chainWindow is how many entries one read fetches.
const chainWindow = 200

// entry returns an entry inside the file. It also reads the preceding entries, because chains run backwards.
func (x *File) entry(number int32) (index.Entry, error) {
	if number < x.windowStart || int(number-x.windowStart) >= len(x.window)/index.EntrySize {
		x.windowStart = max(number+1-chainWindow, 0)
		size := int(number+1-x.windowStart) * index.EntrySize
		x.window = slices.Grow(x.window[:0], size)[:size]
		if _, err := x.open.ReadAt(x.window, EntryPos(x.Shape, x.windowStart)); err != nil {
			x.window = nil
			return index.Entry{}, err
		}
	}
	return index.DecodeEntry(x.window[(number-x.windowStart)*index.EntrySize:])
}

// EntryPos returns the file offset of an entry.
func EntryPos(shape index.Shape, number int32) int64 {
	return index.HeaderSize + int64(shape.Slots)*index.SlotSize + int64(number)*index.EntrySize
}
