package raftdir

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
)

// walDisk is the file layer of raft-wal with two changes. It syncs a directory only where the system can, which Windows
// cannot. And it knows the open files, because raft-wal forgets them when it finds damage.
type walDisk struct {
	walfs.FS
	open sync.Map // the keys are *walFile
}

func (d *walDisk) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := d.FS.Create(dir, name, size)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return nil, err
	}
	return d.OpenWriter(dir, name)
}

func (d *walDisk) OpenWriter(dir, name string) (types.WritableFile, error) {
	return d.openFile(dir, name, os.O_RDWR)
}

func (d *walDisk) OpenReader(dir, name string) (types.ReadableFile, error) {
	return d.openFile(dir, name, os.O_RDONLY)
}

func (d *walDisk) openFile(dir, name string, flag int) (types.WritableFile, error) {
	f, err := os.OpenFile(filepath.Join(dir, name), flag, 0)
	if err != nil {
		return nil, err
	}
	file := &walFile{File: f, disk: d}
	d.open.Store(file, nil)
	return file, nil
}

func (*walDisk) Delete(dir, name string) error {
	if err := os.Remove(filepath.Join(dir, name)); err != nil {
		return err
	}
	return safefile.SyncDir(dir)
}

// closeAll closes the files that are still open.
func (d *walDisk) closeAll() (err error) {
	for f := range d.open.Range {
		err = errors.Join(err, f.(*walFile).Close())
	}
	return err
}

type walFile struct {
	*os.File
	disk  *walDisk
	named atomic.Bool // the file's name is durable
}

func (f *walFile) Sync() error {
	if err := f.File.Sync(); err != nil || f.named.Load() {
		return err
	}
	err := safefile.SyncDir(filepath.Dir(f.Name()))
	f.named.Store(err == nil)
	return err
}

func (f *walFile) Close() error {
	f.disk.open.Delete(f)
	return f.File.Close()
}
