package inspect

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/advice"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/dledger"
	"github.com/rocketstore/rocketstore/internal/sparse"
	"github.com/rocketstore/rocketstore/internal/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Names inside a store directory.
const (
	commitLogDir   = recovery.CommitLogDir
	queueDir       = recovery.QueueDir
	extDir         = recovery.ExtensionDir
	batchQueueDir  = recovery.BatchQueueDir
	indexDir       = recovery.IndexDir
	transactionDir = "transaction"
	configDir      = "config"
	raftDir        = "raft" // the state of a member of a replicated broker

	temporaryPrefix = "rocketstore.new." // starts the name of a segment that is being created
)

// ErrNoStore means that a directory contains none of a store's files.
var ErrNoStore = errors.New("not a store directory: none of commitlog, consumequeue, index, transaction, checkpoint and config is there")

// Dir is a read-only view of a store directory. It keeps no file open between calls.
type Dir struct {
	// Store, if set, puts real paths into the advice in the text of findings and in reports. Set it before the first call.
	Store advice.Store
	// TieredDir is the broker's tieredStoreFilePath, if that lies outside the store. Set it before the first call.
	TieredDir string

	fsys fs.FS
	auditHook

	// lineOf detects, on first use, which line of RocketMQ wrote the store.
	lineOf func() (*recovery.Identity, error)
	// keepsStates detects, on first use, whether the store should have a state table although its folder is missing.
	keepsStates func() bool
	// ledger opens the DLedger log on first use. It returns nil if there is none.
	ledger func() (*ledgerLog, error)
	// logFolders are the folders beside commitlog that hold segments of the log.
	logFolders []string
	// followed, if not nil, is called for each symbolic link that list resolves.
	followed func(name string)
}

// Open returns a Dir for fsys, whose root must be the store directory. It fails with [ErrNoStore] or a read error. A
// Dir needs no closing.
func Open(fsys fs.FS) (*Dir, error) {
	entries, err := fs.ReadDir(fsys, ".")
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == derive.ImportDir }) {
		return nil, derive.ErrImportUnfinished
	}
	d := &Dir{fsys: fsys}
	if !slices.ContainsFunc(entries, marksStore) {
		return nil, ErrNoStore
	}
	d.lineOf, d.keepsStates = sync.OnceValues(d.findLine), sync.OnceValue(d.findKeepsStates)
	d.ledger, d.logFolders = sync.OnceValues(d.findLedger), d.findLogFolders(entries)
	d.auditHook = d.audited
	d.fsys = newPlainView(d.withFS(fsys))
	return d, nil
}

// marksStore reports whether a top-level entry shows that its directory is a store.
func marksStore(e fs.DirEntry) bool {
	switch e.Name() {
	case commitLogDir, queueDir, extDir, batchQueueDir, indexDir, transactionDir, recovery.CheckpointFile, configDir:
		return true
	}
	return e.IsDir() && strings.HasPrefix(e.Name(), dledger.FolderPrefix)
}

// Clean reports whether the store was stopped cleanly. If not, a broker is running on it or was killed.
func (d *Dir) Clean() bool { return !d.exists(recovery.AbortFile) }

// entry is a folder entry with symbolic links resolved.
type entry struct {
	name string
	info fs.FileInfo
}

// folderInfo describes a folder by its directory entry alone, which saves a system call per topic and queue.
type folderInfo struct{ fs.DirEntry }

func (folderInfo) Size() int64        { return 0 }
func (folderInfo) Mode() fs.FileMode  { return fs.ModeDir }
func (folderInfo) ModTime() time.Time { return time.Time{} }
func (folderInfo) Sys() any           { return nil }

// list returns the entries of a folder sorted by name, or none if the folder is missing. It skips entries that
// disappear meanwhile, and the lost+found of a volume.
func (d *Dir) list(dir string) ([]entry, error) {
	names, err := volume.ReadDir(d.fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	entries := make([]entry, 0, len(names))
	for _, n := range names {
		if n.IsDir() {
			entries = append(entries, entry{n.Name(), folderInfo{n}})
			continue
		}
		info, err := n.Info()
		if err == nil && info.Mode().Type() == fs.ModeSymlink {
			if target, err := fs.Stat(d.fsys, path.Join(dir, n.Name())); err == nil {
				info = target // a broken link keeps its own info
				if d.followed != nil {
					d.followed(path.Join(dir, n.Name()))
				}
			}
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		default:
			entries = append(entries, entry{n.Name(), info})
		}
	}
	return entries, nil
}

// notRegular describes what was found instead of a regular file.
func notRegular(info fs.FileInfo) string {
	switch {
	case info.IsDir():
		return "a folder instead of a regular file"
	case info.Mode().Type() == fs.ModeSymlink:
		return "a broken link instead of a regular file"
	}
	return "not a regular file"
}

// exists reports whether a file or folder exists.
func (d *Dir) exists(name string) bool {
	_, err := fs.Stat(d.fsys, name)
	return err == nil
}

// file is an open file with random access.
type file struct {
	io.ReaderAt
	closer io.Closer
	size   int64
}

// close ignores errors, because the file was only read.
func (f *file) close() { _ = f.closer.Close() }

// open opens a regular file. It rejects pipes and devices, which could block.
func (d *Dir) open(name string) (*file, error) {
	info, err := fs.Stat(d.fsys, name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errNotRegular(name)
	}
	return d.openListed(name, info.Size())
}

// openListed opens a file that is known to be regular.
func (d *Dir) openListed(name string, size int64) (*file, error) {
	f, err := d.fsys.Open(name)
	if err != nil {
		return nil, err
	}
	if r, ok := f.(io.ReaderAt); ok {
		return &file{r, f, size}, nil
	}
	s := &streamReader{open: func() (fs.File, error) { return d.fsys.Open(name) }, f: f, size: size}
	if path.Dir(name) == indexDir {
		s.headLimit = indexHead
	}
	return &file{s, s, size}, nil
}

// mapped returns the directory as a mappedfile.FS.
func (d *Dir) mapped() mappedfile.FS { return readFS{mappedfile.IOFS(d.fsys), d} }

func errNotRegular(name string) error { return fmt.Errorf("%s: not a regular file", name) }

// readFS is like mappedfile.IOFS, but reads sequential files with bounded memory.
type readFS struct {
	mappedfile.FS
	dir *Dir
}

// OpenFile opens a file for reading.
func (r readFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	info, err := fs.Stat(r.dir.fsys, name)
	if err == nil && !info.Mode().IsRegular() {
		return nil, errNotRegular(name)
	}
	f, err := r.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	open, err := r.dir.open(name)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return readFile{f, open}, nil
}

// readFile redirects the reads of a mappedfile.File to open.
type readFile struct {
	mappedfile.File
	open *file
}

// ReadAt implements io.ReaderAt.
func (f readFile) ReadAt(b []byte, off int64) (int, error) { return f.open.ReadAt(b, off) }

// Close implements io.Closer.
func (f readFile) Close() error { return errors.Join(f.File.Close(), f.open.closer.Close()) }

// lenientFS treats unreadable files as missing, so that the caller continues with the rest.
type lenientFS struct{ mappedfile.FS }

// OpenFile opens a file for reading.
func (p lenientFS) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	f, err := p.FS.OpenFile(name, flag, perm)
	return f, asNotExist(name, err)
}

// ReadDir lists a folder.
func (p lenientFS) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := p.FS.ReadDir(name)
	return entries, asNotExist(name, err)
}

func asNotExist(name string, err error) error {
	if err != nil {
		return &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return err
}

// nextByte returns the position of the first non-zero byte in [pos, size), or size.
func nextByte(f *file, pos, size int64) (int64, error) { return sparse.NextByte(f.ReaderAt, pos, size) }
