package draft

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// content says where the bytes of a file are: in the scratch file if there is one, else in the view if there is one, else in the store.
type content struct {
	own      string // the name of the scratch file
	view     []byte // a private mapping of the whole file of the store; it is zero from size on
	unmap    func() error
	mappings int  // that use the view
	writable bool // the view may differ from the store

	isOpened bool // size is known
	size     int64
	perm     fs.FileMode
	modified time.Time // zero while the file is known to be unchanged
}

func (c *content) dropView() error {
	if c.view == nil {
		return nil
	}
	c.view, c.writable = nil, false
	return c.unmap()
}

// file is an open file of a draft. Its unexported methods need the lock of the draft.
type file struct {
	*entry
	d    *FS
	name string

	under   mappedfile.File // in the scratch directory, or else in the store
	underOf string          // the value of own when under was opened
}

// open makes under the file that the entry now rests on. Another open file may have moved it to the scratch directory.
func (f *file) open() (err error) {
	if f.under != nil && f.underOf == f.own {
		return nil
	}
	if err := f.closeUnder(); err != nil {
		return err
	}
	var under mappedfile.File
	if f.own != "" {
		under, err = f.d.scratch.OpenFile(f.own, os.O_RDWR, 0)
	} else {
		under, err = f.d.store.OpenFile(f.origin, os.O_RDONLY, 0)
	}
	if err != nil {
		return err
	}
	f.under, f.underOf = under, f.own
	if !f.isOpened {
		f.size, err = under.Size()
		f.isOpened = err == nil
	}
	return err
}

func (f *file) closeUnder() error {
	under := f.under
	f.under = nil
	if under == nil {
		return nil
	}
	return under.Close()
}

// create moves the content to a new scratch file.
func (f *file) create(perm fs.FileMode) error {
	if f.mappings > 0 {
		return inuse.Err
	}
	name := f.d.newName()
	made, err := f.d.scratch.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, perm)
	if err != nil {
		return err
	}
	err = made.Truncate(f.size)
	if err == nil && f.size > 0 {
		_, err = sparse.Copy(made, io.NewSectionReader(unlocked{f}, 0, f.size))
	}
	if err := errors.Join(err, made.Close()); err != nil {
		return err
	}
	f.own, f.isOpened, f.perm, f.modified = name, true, perm, time.Now()
	return errors.Join(f.dropView(), f.open())
}

// moveToScratch is create for a file of the store.
func (f *file) moveToScratch() error { return f.create(safefile.ModeOfCopy(f.d.store, f.origin)) }

// mapView makes sure that a file of the store has its view.
func (f *file) mapView() (err error) {
	if f.view != nil || f.size == 0 {
		return nil
	}
	if native, ok := f.under.(interface{ Fd() uintptr }); ok {
		f.view, f.unmap, err = mapPrivate(native.Fd(), int(f.size))
		return err
	}
	view := make([]byte, f.size)
	if n, err := f.under.ReadAt(view, 0); n < len(view) {
		return err
	}
	f.view, f.unmap = view, func() error { return nil }
	return nil
}

// prepareChange makes the first size bytes writable.
func (f *file) prepareChange(size int64) error {
	f.modified = time.Now()
	if f.own != "" {
		return nil
	}
	if err := f.mapView(); err != nil {
		return err
	}
	f.perm, f.writable = 0o640, true
	if size > int64(len(f.view)) {
		return f.moveToScratch()
	}
	return nil
}

func (f *file) resize(size int64) error {
	if size == f.size {
		return nil
	}
	if err := f.prepareChange(size); err != nil {
		return err
	}
	var err error
	if f.own != "" {
		err = f.under.Truncate(size)
	} else if size < f.size {
		err = mappedfile.Guard(f.name, func() error {
			for page := range slices.Chunk(f.view[size:f.size], mappedfile.PageSize) {
				if !sparse.AllZero(page) { // a written page needs memory
					clear(page)
				}
			}
			return nil
		})
	}
	if err == nil {
		f.size = size
	}
	return err
}

// unlocked reads a file for a caller that holds the lock.
type unlocked struct{ f *file }

func (u unlocked) ReadAt(b []byte, off int64) (n int, err error) {
	f := u.f
	if f.view == nil || off < 0 {
		return f.under.ReadAt(b, off)
	}
	err = mappedfile.Guard(f.name, func() error {
		n = copy(b, f.view[min(off, f.size):f.size])
		return nil
	})
	if err == nil && n < len(b) {
		err = io.EOF
	}
	return n, err
}

// do runs an operation on the file.
func (f *file) do(op string, run func() error) error {
	return f.d.locked(op, f.name, func() error {
		if err := f.open(); err != nil {
			return err
		}
		return run()
	})
}

func (f *file) Name() string { return f.name }
func (f *file) Sync() error  { return nil }
func (f *file) Close() error { return f.d.locked("close", f.name, f.closeUnder) }

func (f *file) Size() (size int64, err error) {
	err = f.do("stat", func() error {
		size = f.size
		return nil
	})
	return size, err
}

func (f *file) ReadAt(b []byte, off int64) (n int, err error) {
	err = f.do("read", func() (err error) {
		n, err = unlocked{f}.ReadAt(b, off)
		return err
	})
	return n, err
}

func (f *file) WriteAt(b []byte, off int64) (n int, err error) {
	err = f.do("write", func() (err error) {
		end := off + int64(len(b))
		if err := f.prepareChange(end); err != nil {
			return err
		}
		f.size = max(f.size, end)
		if f.own != "" {
			n, err = f.under.WriteAt(b, off)
			return err
		}
		return mappedfile.Guard(f.name, func() error {
			n = copy(f.view[off:], b)
			return nil
		})
	})
	return n, err
}

func (f *file) Truncate(size int64) error {
	return f.do("truncate", func() error { return f.resize(size) })
}

func (f *file) Allocate(off, n int64) error {
	return f.do("allocate", func() error {
		if err := f.resize(max(f.size, off+n)); err != nil || f.own == "" {
			return err
		}
		return f.under.Allocate(off, n)
	})
}

func (f *file) Map(size int64, access mappedfile.Access) (m mappedfile.Mapping, err error) {
	err = f.do("map", func() (err error) {
		if f.own != "" {
			m, err = f.under.Map(size, access)
			return err
		}
		if size <= 0 || size > f.size {
			return fs.ErrInvalid
		}
		if err := f.mapView(); err != nil {
			return err
		}
		f.writable = f.writable || access == mappedfile.ReadWrite
		f.mappings++
		m = &mapping{d: f.d, e: f.entry, bytes: f.view[:size:size]}
		return nil
	})
	return m, err
}

// mapping is a use of a view.
type mapping struct {
	d     *FS
	e     *entry
	bytes []byte
}

func (m *mapping) Bytes() []byte          { return m.bytes }
func (*mapping) SyncRange(_, _ int) error { return nil }

// Advise does nothing: the kernel would drop the changed pages with the others.
func (*mapping) Advise(int, int, mappedfile.Advice) error { return nil }

// Unmap keeps the view only if it has changed. A process can have only so many mappings, and a store may have more files.
func (m *mapping) Unmap() error {
	return m.d.locked("unmap", m.e.origin, func() error {
		if m.bytes == nil {
			return nil
		}
		m.bytes = nil
		m.e.mappings--
		if m.e.mappings > 0 || !m.e.modified.IsZero() {
			return nil
		}
		if m.e.writable {
			patches, _, err := m.d.compare(m.e.origin, m.e, true)
			if err != nil || len(patches) > 0 {
				m.e.perm, m.e.modified = 0o640, time.Now()
				return err
			}
		}
		return m.e.dropView()
	})
}
