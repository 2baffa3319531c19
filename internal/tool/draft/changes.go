package draft

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Change makes one file of the store like that of the draft. It has either patches, or a removal, a new file or both.
type Change struct {
	File    string
	Removes bool   // the store's file goes
	New     string // this synced file of the scratch directory takes the name
	Patches []Patch
}

// Patch is new content for a range of a file.
type Patch struct {
	Offset int64
	Bytes  []byte
}

// Changes returns the differences between the files of the draft and of the store, by name. Folders do not count. Ignores selects
// the files and folders to leave out.
func (d *FS) Changes(ignores func(name string) bool) (all []Change, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, before := map[string]*entry{}, map[string]*entry{}
	if err := d.collect(".", d.root, now, ignores); err != nil {
		return nil, err
	}
	for _, e := range d.originals {
		before[e.origin] = e
		isFile := e.children == nil // a link may lead to a folder
		if now[e.origin] == nil && isFile && !ignores(e.origin) {
			all = append(all, Change{File: e.origin, Removes: true})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(now)) {
		c, err := d.changeOf(name, before[name], now[name])
		if err != nil {
			return nil, err
		}
		if c.New != "" || len(c.Patches) > 0 {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b Change) int { return strings.Compare(a.File, b.File) })
	return all, nil
}

// collect adds the files at or below a name. It leaves out the folders that nobody has listed, unless they have moved.
func (d *FS) collect(name string, e *entry, files map[string]*entry, ignores func(string) bool) error {
	switch {
	case ignores(name), e.children == nil && (e == d.root || e.isDir()) && e.origin == name:
		return nil
	case !e.isDir():
		files[name] = e
		return nil
	}
	children, err := d.list(e)
	for child, c := range children {
		err = errors.Join(err, d.collect(path.Join(name, child), c, files, ignores))
	}
	return err
}

// changeOf compares the entries of a name. Before may be nil.
func (d *FS) changeOf(name string, before, now *entry) (c Change, err error) {
	c.File = name
	if before == now && now.modified.IsZero() {
		return c, nil
	}
	if before != nil {
		isReplaced := before != now
		patches, sameSize, err := d.compare(name, now, isReplaced)
		if err != nil || sameSize && (!isReplaced || len(patches) == 0) {
			c.Patches = patches
			return c, err
		}
	}
	f := &file{entry: now, d: d, name: name}
	err = f.open()
	if err == nil && now.own == "" {
		err = f.moveToScratch()
	}
	if err == nil {
		err = f.under.Sync()
	}
	c.Removes, c.New = before != nil, now.own
	return c, errors.Join(err, f.closeUnder())
}

// piece is the number of bytes that are compared at a time. Each gives at most one patch.
const piece = 1 << 20

// compare returns the patches that turn a file of the store into that of an entry, if they have the same size. With onlyFirst,
// it stops at the first one.
func (d *FS) compare(name string, e *entry, onlyFirst bool) (patches []Patch, sameSize bool, err error) {
	stored, err := d.store.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, false, err
	}
	f := &file{entry: e, d: d, name: name}
	defer func() { err = errors.Join(err, stored.Close(), f.closeUnder()) }()
	size, err := stored.Size()
	if err := errors.Join(err, f.open()); err != nil || size != e.size {
		return nil, false, err
	}
	old, fresh := make([]byte, min(size, piece)), make([]byte, min(size, piece))
	for at := int64(0); at < size && (!onlyFirst || len(patches) == 0); at += piece {
		old, fresh = old[:min(piece, size-at)], fresh[:min(piece, size-at)]
		if err := errors.Join(readFull(stored, old, at), readFull(unlocked{f}, fresh, at)); err != nil {
			return nil, false, err
		}
		if !bytes.Equal(old, fresh) {
			from, to := differingRange(old, fresh)
			patches = append(patches, Patch{at + int64(from), slices.Clone(fresh[from:to])})
		}
	}
	return patches, true, nil
}

func readFull(f io.ReaderAt, b []byte, off int64) error {
	if n, err := f.ReadAt(b, off); n < len(b) {
		return err
	}
	return nil
}

// differingRange returns the bounds of the bytes in which two unequal slices of one length differ.
func differingRange(a, b []byte) (from, to int) {
	for a[from] == b[from] {
		from++
	}
	for to = len(a); a[to-1] == b[to-1]; {
		to--
	}
	return from, to
}

var _ mappedfile.FS = (*FS)(nil)
