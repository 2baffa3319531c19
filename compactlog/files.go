package compactlog

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"sync"

	paths "github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	filePerm fs.FileMode = 0o640
	dirPerm  fs.FileMode = 0o750

	maxOpen = 256       // files that all logs of a Dir keep open
	chunk   = 256 << 10 // bytes that are read or written at a time
)

// list returns the entries of a folder, which may be missing.
func list(fsys mappedfile.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(dir)
	return entries, volume.UnlessMissing(err)
}

// entryOf returns the folder entry of a path, or nil.
func entryOf(fsys mappedfile.FS, name string) (fs.DirEntry, error) {
	entries, err := list(fsys, path.Dir(name))
	for _, e := range entries {
		if e.Name() == path.Base(name) {
			return e, nil
		}
	}
	return nil, err
}

// isFile rules out folders, and pipes and devices, which could block.
func isFile(e fs.DirEntry) bool { return e.Type().IsRegular() || e.Type() == fs.ModeSymlink }

func isFolder(e fs.DirEntry) bool { return e.IsDir() || e.Type() == fs.ModeSymlink }

func openRegular(fsys mappedfile.FS, name string) (mappedfile.File, error) {
	if e, err := entryOf(fsys, name); e == nil || !isFile(e) {
		return nil, cmp.Or[error](err, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist})
	}
	return fsys.OpenFile(name, os.O_RDONLY, 0)
}

func readFile(fsys mappedfile.FS, name string) ([]byte, error) {
	f, err := openRegular(fsys, name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	return safefile.ReadSized(name, f, paths.Limit(name))
}

// create makes a file appear whole, with its full length, because RocketMQ does not start otherwise.
func (l *Log) create(name string, content []byte, size int64) error {
	fsys, temporary := l.dir.fsys, path.Join(l.scratch, "file")
	if !l.hasFolders {
		if err := safefile.MakeDirs(fsys, dirPerm, l.logDir, l.unitDir, l.scratch); err != nil {
			return err
		}
		l.hasFolders = true
	}
	f, err := fsys.OpenFile(temporary, os.O_RDWR|os.O_CREATE, filePerm)
	if err != nil {
		return err
	}
	if err := errors.Join(setContent(f, content, size), f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(temporary, name); err != nil {
		return err
	}
	if err := fsys.SyncDir(path.Dir(name)); err != nil {
		return err
	}
	return fsys.SyncDir(l.scratch)
}

// setContent durably replaces all that a file holds. Zeros follow the content up to size.
func setContent(f mappedfile.File, content []byte, size int64) error {
	if err := f.Truncate(0); err != nil {
		return err
	}
	if len(content) > 0 {
		if _, err := f.WriteAt(content, 0); err != nil {
			return err
		}
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	return f.Sync()
}

// openFiles keeps the files of a log open between uses. A user holds one of the log's two locks, and closeAll needs both.
type openFiles struct {
	dir  *Dir
	mu   sync.Mutex
	kept map[string]mappedfile.File
}

func (o *openFiles) use(name string, do func(mappedfile.File) error) (err error) {
	o.mu.Lock()
	f, kept := o.kept[name]
	if !kept {
		flag := os.O_RDWR
		if o.dir.readOnly {
			flag = os.O_RDONLY
		}
		f, err = o.dir.fsys.OpenFile(name, flag, 0)
		if kept = err == nil && o.dir.open.Load() < maxOpen; kept {
			o.kept[name] = f
			o.dir.open.Add(1)
		}
	}
	o.mu.Unlock()
	switch {
	case err != nil:
		return err
	case kept:
		return do(f)
	}
	return errors.Join(do(f), f.Close())
}

func (o *openFiles) closeAll() (err error) {
	for _, f := range o.kept {
		err = errors.Join(err, f.Close())
		o.dir.open.Add(-1)
	}
	clear(o.kept)
	return err
}

// read fills b. A missing file, or a missing part of one, reads as zeros.
func (o *openFiles) read(name string, b []byte, at int64) error {
	n := 0
	err := o.use(name, func(f mappedfile.File) (err error) {
		n, err = f.ReadAt(b, at)
		return err
	})
	clear(b[n:])
	if errors.Is(err, io.EOF) {
		return nil
	}
	return volume.UnlessMissing(err)
}

func (o *openFiles) write(name string, b []byte, at int64) error {
	return o.use(name, func(f mappedfile.File) error {
		_, err := f.WriteAt(b, at)
		return err
	})
}

func (o *openFiles) sync(name string) error { return o.use(name, mappedfile.File.Sync) }

func (o *openFiles) writeDurably(name string, b []byte, at int64) error {
	if err := o.write(name, b, at); err != nil {
		return err
	}
	return o.sync(name)
}

// zeroFrom durably clears the rest of a file, which may be missing.
func (o *openFiles) zeroFrom(name string, at int64) error {
	return volume.UnlessMissing(o.use(name, func(f mappedfile.File) error {
		const page = 4096 // a longer write might need room on a full disk
		zeros := make([]byte, page)
		size, err := f.Size()
		for ; at < size && err == nil; at += page - at%page {
			if at, err = sparse.NextByte(f, at, size); at < size && err == nil {
				_, err = f.WriteAt(zeros[:min(page-at%page, size-at)], at)
			}
		}
		if err != nil {
			return err
		}
		return f.Sync()
	}))
}
