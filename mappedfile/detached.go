package mappedfile

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// mayDetach reports whether the queue's mappings can do without descriptors. Another file layer may need the file for its mapping.
func (q *Queue) mayDetach() bool {
	_, ok := q.fsys.(osFS)
	return ok && q.opts.Many && runtime.GOOS == "linux"
}

// detach closes the file of a new handle.
func (h *handle) detach() {
	f := h.file.(osFile)
	h.file = &detachedFile{seg: h.seg, dir: f.Dir()}
	if err := f.Close(); err != nil {
		h.seg.q.opts.Logger.Warn("closing a mapped segment", "file", h.seg.name, "err", err)
	}
}

// detachedFile stands for the closed file of a mapping. It opens the file for each call; appends and reads through the
// mapping rarely need one.
type detachedFile struct {
	seg *segment
	dir *osfs.Dir
}

// errReopen marks the error of a call that did nothing, because its detached file could not be opened.
var errReopen = errors.New("reopen a mapped file")

// use calls do with the open file. Unlike OpenFile it never replaces a hard-linked file with a copy, because the mapping
// would keep writing to the old one.
func (d *detachedFile) use(flag int, do func(f File) error) error {
	var f osFile
	if err := d.seg.q.withFiles(func() (err error) { f.File, err = d.dir.OpenInPlace(d.seg.name, flag); return err }); err != nil {
		return fmt.Errorf("%w: %w", errReopen, err)
	}
	return errors.Join(do(f), f.Close())
}

func (d *detachedFile) Name() string { return d.seg.name }

func (d *detachedFile) Close() error { return nil }

func (d *detachedFile) Sync() error { return d.use(os.O_RDONLY, File.Sync) }

func (d *detachedFile) Allocate(off, n int64) error {
	return d.use(os.O_RDWR, func(f File) error { return f.Allocate(off, n) })
}

func (d *detachedFile) Truncate(size int64) error {
	return d.use(os.O_RDWR, func(f File) error { return f.Truncate(size) })
}

func (d *detachedFile) ReadAt(b []byte, off int64) (n int, err error) {
	err = d.use(os.O_RDONLY, func(f File) (err error) { n, err = f.ReadAt(b, off); return err })
	return n, err
}

func (d *detachedFile) WriteAt(b []byte, off int64) (n int, err error) {
	err = d.use(os.O_RDWR, func(f File) (err error) { n, err = f.WriteAt(b, off); return err })
	return n, err
}

func (d *detachedFile) Size() (size int64, err error) {
	err = d.use(os.O_RDONLY, func(f File) (err error) { size, err = f.Size(); return err })
	return size, err
}

func (d *detachedFile) Map(size int64, access Access) (m Mapping, err error) {
	flag := os.O_RDONLY
	if access == ReadWrite {
		flag = os.O_RDWR
	}
	err = d.use(flag, func(f File) (err error) { m, err = f.Map(size, access); return err })
	return m, err
}

func (d *detachedFile) CopiesOnWrite() (copies bool) {
	_ = d.use(os.O_RDONLY, func(f File) error { copies = copiesOnWrite(f); return nil }) // after a failure, a fault stays a fault
	return copies
}

func (d *detachedFile) Usage() (u Usage, err error) {
	err = d.use(os.O_RDONLY, func(f File) (err error) { u, err = f.(osFile).Usage(); return err })
	return u, err
}
