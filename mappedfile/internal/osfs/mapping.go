package osfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/sys/fence"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
)

// Advice is a hint for [Mapping.Advise].
type Advice int

// The hints, modelled on madvise(2).
const (
	Normal Advice = iota
	Random
	WillNeed
	DontNeed
	Populate // fault the pages in for writing
)

// Map maps the first size bytes. The mapping stays valid after the file is closed.
func (f *File) Map(size int64, writable bool) (*Mapping, error) {
	have, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size <= 0 || size > have || int64(int(size)) != size {
		return nil, &fs.PathError{Op: "map", Path: f.name, Err: fmt.Errorf("cannot map %d of %d bytes", size, have)}
	}
	m, err := mapFile(f.File, int(size), writable)
	if err != nil {
		return nil, &fs.PathError{Op: "map", Path: f.name, Err: volume.Portable(err)}
	}
	if test := fence.Current(); test != nil {
		test.Add(m, writable)
	}
	mapping := &Mapping{m: m, name: f.name}
	writesOnWindows := runtime.GOOS == "windows" && writable
	if runtime.GOOS == "darwin" || writesOnWindows {
		mapping.file = f
	}
	return mapping, nil
}

// Mapping is a file's bytes in memory.
type Mapping struct {
	m    []byte
	name string
	// file is set where msync leaves the bytes in the drive's cache. On macOS and Windows, only the sync of a file empties it.
	file *File
}

// Bytes returns the mapped memory, which is valid until Unmap.
func (m *Mapping) Bytes() []byte { return m.m }

// SyncRange makes the pages of n bytes at off durable.
func (m *Mapping) SyncRange(off, n int) error {
	if n <= 0 {
		return nil
	}
	lo, hi := wholePages(off, n, len(m.m))
	if err := msync(m.m[lo:hi]); err != nil {
		return &fs.PathError{Op: "msync", Path: m.name, Err: volume.Portable(err)}
	}
	if m.file == nil {
		return nil
	}
	if err := m.file.Sync(); !errors.Is(err, fs.ErrClosed) && !errors.Is(err, syscall.EBADF) {
		return err
	}
	flag := os.O_RDONLY
	if runtime.GOOS == "windows" { // it syncs only for writers
		flag = os.O_RDWR
	}
	f, err := m.file.dir.OpenInPlace(m.name, flag) // a mapping may outlive its file
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// Advise tells the kernel how n bytes at off will be used.
func (m *Mapping) Advise(off, n int, a Advice) error {
	lo, hi := wholePages(off, n, len(m.m))
	if lo >= hi {
		return nil
	}
	if err := advise(m.m[lo:hi], a); err != nil {
		return &fs.PathError{Op: "madvise", Path: m.name, Err: err}
	}
	return nil
}

// Unmap ends the mapping without a sync. A second call does nothing.
func (m *Mapping) Unmap() error {
	if m.m == nil {
		return nil
	}
	if test := fence.Current(); test != nil {
		test.Remove(m.m)
	}
	b := m.m
	m.m = nil
	return unmap(b)
}
