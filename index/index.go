package index

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// DamagedHeader is the kind of a [mappedfile.Notice] about an index file with an impossible header.
const DamagedHeader = "damaged header"

// Index is the key index of one store: the files of one directory. One goroutine may put while any number of goroutines
// query and another one syncs.
//
// Lock order: syncMu before mu.
type Index struct {
	fsys  mappedfile.FS
	dir   string
	opts  Options
	shape Shape
	rules rules

	syncMu sync.Mutex // held by Sync, and while files are unmapped that a sync may be using

	mu      sync.RWMutex
	files   []*file             // guarded by mu, oldest first
	hashes  []int32             // guarded by mu: hashes of the record being put
	empty   []string            // guarded by mu: names of files of length 0, which are not part of the index
	newest  string              // guarded by mu: the greatest name so far
	expired string              // path of a file that DeleteBefore has yet to remove, or ""
	notices []mappedfile.Notice // set by Open
	failed  error               // guarded by mu: the first failed sync or fault; nothing is written after it
	closed  bool                // guarded by mu
	adopted *adopted            // guarded by mu: see Adopt
}

// Open opens the index files in dir; a missing directory is an empty index. It neither changes nor repairs anything. It
// reports oddities as notices: a name that no index file has ([mappedfile.ForeignFile]), a file of length 0
// ([mappedfile.EmptySegment]), an impossible header ([DamagedHeader]). If the size of a file does not fit the shape, the
// error is a [*mappedfile.CorruptError] with the name and both sizes.
func Open(fsys mappedfile.FS, dir string, o *Options) (*Index, error) {
	opts, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	x := &Index{
		fsys: fsys, dir: dir, opts: opts, shape: Shape{opts.Slots, opts.Entries}, rules: rulesOf(opts.Dialect),
	}
	l, err := list(fsys, dir)
	if err != nil {
		return nil, err
	}
	for _, name := range l.foreign {
		x.notice(mappedfile.ForeignFile, name, "not the name of an index file")
	}
	for _, name := range l.names {
		if err := x.openOne(name); err != nil {
			return nil, errors.Join(err, x.Close())
		}
	}
	if len(x.files) == 1 {
		x.files[0].beginYouth()
	}
	return x, nil
}

// openOne opens one file of the directory.
func (x *Index) openOne(name string) error {
	f, err := openFile(x.fsys, &file{name: name, path: path.Join(x.dir, name), shape: x.shape}, x.opts.ReadOnly)
	if err != nil {
		return err
	}
	x.newest = name
	if f == nil {
		x.empty = append(x.empty, name)
		x.notice(mappedfile.EmptySegment, name, "index file of length 0")
		return nil
	}
	if f.damaged != nil {
		x.notice(DamagedHeader, name, f.damaged.Error())
	}
	x.files = append(x.files, f)
	return nil
}

func (x *Index) notice(kind, name, text string) {
	x.notices = append(x.notices, mappedfile.Notice{Kind: kind, File: path.Join(x.dir, name), Text: text})
}

// Notices returns the oddities that [Open] found.
func (x *Index) Notices() []mappedfile.Notice { return slices.Clone(x.notices) }

// Shape returns the shape of all files.
func (x *Index) Shape() Shape { return x.shape }

// FileInfo describes one index file.
type FileInfo struct {
	Name   string // 17 digits
	Header Header // its IndexCount is at least 1
	Shape
	Damaged error // why the header is impossible, a [*mappedfile.CorruptError]; nil if it is possible
}

// Files lists the files, oldest first, without those of length 0. If the index is read-only, the headers are those at the
// time of [Open].
func (x *Index) Files() []FileInfo {
	x.mu.RLock()
	defer x.mu.RUnlock()
	infos := make([]FileInfo, 0, len(x.files))
	for _, f := range x.files {
		infos = append(infos, FileInfo{f.name, f.header, f.shape, f.damaged})
	}
	return infos
}

// writable returns the reason why nothing can be written: [mappedfile.ErrClosed], [mappedfile.ErrReadOnly], or an earlier
// failure.
func (x *Index) writable() error {
	switch {
	case x.closed:
		return fmt.Errorf("index: %w", mappedfile.ErrClosed)
	case x.opts.ReadOnly:
		return fmt.Errorf("index: %w", mappedfile.ErrReadOnly)
	}
	return x.failed
}

// fail stores the first error after which nothing may be written, and returns it.
func (x *Index) fail(err error) error {
	if x.failed == nil {
		x.failed = err
	}
	return err
}

// Close closes the files without a sync; call [Index.Sync] first to make the last entries durable. A second call does
// nothing.
func (x *Index) Close() error {
	x.syncMu.Lock()
	defer x.syncMu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed {
		return nil
	}
	x.closed = true
	var errs []error
	for _, f := range x.files {
		errs = append(errs, f.close())
	}
	return errors.Join(errs...)
}
