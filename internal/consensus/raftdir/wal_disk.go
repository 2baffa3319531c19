package raftdir

import (
	"errors"
	"io"
	"os"
	"sync"

	"github.com/hashicorp/raft-wal/types"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// walDisk is the file layer under raft-wal's segments. It knows the open files, because raft-wal forgets one in which it
// finds damage. It ignores the directory in each call, which is always the raft folder.
type walDisk struct {
	folder mappedfile.FS
	open   sync.Map // the keys are *walFile
}

func (d *walDisk) ListDir(string) (names []string, err error) {
	entries, err := d.folder.ReadDir(".")
	for _, e := range entries {
		if !e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (d *walDisk) Create(_, name string, size uint64) (types.WritableFile, error) {
	f, err := d.openFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return nil, err
	}
	if err := f.Allocate(0, int64(size)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (d *walDisk) OpenWriter(_, name string) (types.WritableFile, error) {
	return d.openFile(name, os.O_RDWR)
}

func (d *walDisk) OpenReader(_, name string) (types.ReadableFile, error) {
	return d.openFile(name, os.O_RDONLY)
}

func (d *walDisk) openFile(name string, flag int) (*walFile, error) {
	f, err := d.folder.OpenFile(name, flag, 0o640)
	if err != nil {
		return nil, err
	}
	file := &walFile{File: f, disk: d}
	d.open.Store(file, nil)
	return file, nil
}

func (d *walDisk) Delete(_, name string) error { return safefile.Remove(d.folder, name) }

// close closes the folder, and the files that are still open.
func (d *walDisk) close() (err error) {
	for f := range d.open.Range {
		err = errors.Join(err, f.(*walFile).Close())
	}
	return errors.Join(err, d.folder.(io.Closer).Close())
}

// walFile is the file of a segment. One goroutine writes and syncs it at a time.
type walFile struct {
	mappedfile.File
	disk  *walDisk
	named bool // the file's name is durable

	direct   *directWriter // nil until the first large write
	noDirect bool          // the file system has refused it
}

func (f *walFile) Sync() error {
	if err := f.File.Sync(); err != nil || f.named {
		return err
	}
	err := f.disk.folder.SyncDir(".")
	f.named = err == nil
	return err
}

func (f *walFile) Close() error {
	_, isOpen := f.disk.open.LoadAndDelete(f)
	if !isOpen {
		return nil
	}
	if f.direct != nil {
		_ = f.direct.file.Close() // the syncs have reported its errors
	}
	return f.File.Close()
}
