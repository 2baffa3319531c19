// Package bundlefs presents a zip archive or an uncompressed tar archive as a file system, without unpacking it.
package bundlefs

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// ErrNoBundle means that a file is neither a zip archive nor a tar archive.
var ErrNoBundle = errors.New("neither a zip archive nor a tar archive")

// Open returns a bundle of size bytes as a file system. If isRoot rejects the bundle's own root, the uppermost folder that it
// accepts becomes the root.
func Open(r io.ReaderAt, size int64, isRoot func(fs.FS) bool) (fs.FS, error) {
	a := &bundle{entries: map[string]*member{".": {name: ".", dir: true}}}
	var magic [4]byte
	if _, err := r.ReadAt(magic[:], 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if packer := compressorOf(magic[:]); packer != "" {
		return nil, fmt.Errorf("%w, but a file compressed with %s: decompress it first, because reading needs random access", ErrNoBundle, packer)
	}
	var err error
	if bytes.HasPrefix(magic[:], []byte("PK")) {
		err = a.zip(r, size)
	} else {
		err = a.tar(r, size)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoBundle, err)
	}
	return a.findRoot(isRoot)
}

// findRoot searches level by level. A folder with a commit log outranks the others, because many folders have a "config".
func (a *bundle) findRoot(isRoot func(fs.FS) bool) (fs.FS, error) {
	const maxDepth = 16
	level := []*member{a.entries["."]}
	for range maxDepth {
		var below []*member
		var roots, withLog []string
		for _, e := range level {
			if sub, err := fs.Sub(a, e.name); e.dir && err == nil && isRoot(sub) {
				roots = append(roots, e.name)
				if a.entries[path.Join(e.name, layout.CommitLog)] != nil {
					withLog = append(withLog, e.name)
				}
			}
			below = append(below, e.children...)
		}
		if len(withLog) > 0 {
			roots = withLog
		}
		if len(roots) == 1 {
			roots = a.appendOtherStores(roots, a.entries["."])
		}
		if len(roots) > 1 {
			return nil, fmt.Errorf("the archive holds several stores, such as %q and %q: unpack it, and name one", roots[0], roots[1])
		}
		if len(roots) == 1 {
			return fs.Sub(a, roots[0])
		}
		level = below
	}
	return a, nil
}

// appendOtherStores appends the stores at or below e that lie outside roots[0]. A commit log alone may be that of another disk.
func (a *bundle) appendOtherStores(roots []string, e *member) []string {
	has := func(name string) bool { return a.entries[path.Join(e.name, name)] != nil }
	if !e.dir || e.name == roots[0] {
		return roots
	}
	if has(layout.CommitLog) && (has(layout.Config) || has(layout.Queues)) {
		return append(roots, e.name)
	}
	for _, child := range e.children {
		roots = a.appendOtherStores(roots, child)
	}
	return roots
}

// isFromMac reports whether a member holds the attributes that macOS adds to an archive.
func isFromMac(e *member) bool {
	return e.name == "__MACOSX" || !e.dir && strings.HasPrefix(path.Base(e.name), "._")
}

// IsMember reports whether info describes a member of a bundle.
func IsMember(info fs.FileInfo) bool {
	_, ok := info.(memberInfo)
	return ok
}

// compressorOf names the compression format that starts with the given bytes, or returns "".
func compressorOf(magic []byte) string {
	for _, p := range []struct{ name, begins string }{
		{"gzip", "\x1f\x8b"}, {"bzip2", "BZh"}, {"xz", "\xfd7zX"}, {"zstd", "\x28\xb5\x2f\xfd"}, {"lz4", "\x04\x22\x4d\x18"},
	} {
		if bytes.HasPrefix(magic, []byte(p.begins)) {
			return p.name
		}
	}
	return ""
}

// bundle implements fs.FS for a bundle.
type bundle struct{ entries map[string]*member }

// member is a file or folder in a bundle.
type member struct {
	name     string // whole path
	dir      bool
	size     int64
	at       int64 // of its bytes in a tar archive
	modified time.Time
	open     func() (fs.File, error)
	children []*member
}

// maxName is the longest path that a system opens, in bytes.
const maxName = 4096

// add inserts a member and its parent folders. A later member replaces an earlier one of the same name.
func (a *bundle) add(e *member) {
	e.name = path.Clean(strings.TrimPrefix(e.name, "/"))
	if !fs.ValidPath(e.name) || e.name == "." || len(e.name) > maxName || isFromMac(e) {
		return
	}
	if old := a.entries[e.name]; old != nil {
		if old.dir == e.dir {
			e.children = old.children
			*old = *e
		}
		return
	}
	parent := path.Dir(e.name)
	if a.entries[parent] == nil {
		a.add(&member{name: parent, dir: true, modified: e.modified})
	}
	if up := a.entries[parent]; up != nil && up.dir {
		up.children = append(up.children, e)
		a.entries[e.name] = e
	}
}

// zip indexes a zip archive.
func (a *bundle) zip(r io.ReaderAt, size int64) error {
	z, err := zip.NewReader(r, size)
	if err != nil {
		return err
	}
	for _, f := range z.File {
		name := strings.ReplaceAll(f.Name, `\`, "/") // some tools of Windows write these, and no file of a store has one
		e := &member{name: name, dir: f.FileInfo().IsDir() || strings.HasSuffix(name, "/"), size: int64(f.UncompressedSize64), modified: f.Modified}
		switch mode := f.Mode(); {
		case !mode.IsRegular() && !mode.IsDir():
			continue
		case f.Method == zip.Store && f.CompressedSize64 == f.UncompressedSize64:
			at, err := f.DataOffset()
			if err != nil || at < 0 || e.size < 0 || at > size-e.size {
				return fmt.Errorf("%s: the member extends outside the archive", f.Name)
			}
			e.open = e.section(r, at)
		default:
			e.open = func() (fs.File, error) {
				body, err := f.Open()
				return memberStream{body, e}, err
			}
		}
		a.add(e)
	}
	return nil
}

// tar indexes a tar archive.
func (a *bundle) tar(r io.ReaderAt, size int64) error {
	s := io.NewSectionReader(r, 0, size)
	t := tar.NewReader(s)
	for n := 0; ; n++ {
		h, err := t.Next()
		if errors.Is(err, io.EOF) && n > 0 {
			return nil
		}
		if err != nil {
			return err
		}
		e := &member{name: h.Name, size: h.Size, modified: h.ModTime}
		switch {
		case h.Typeflag == tar.TypeDir:
			e.dir, e.size = true, 0
		case h.Typeflag == tar.TypeGNUSparse || h.PAXRecords["GNU.sparse.major"] != "" || h.PAXRecords["GNU.sparse.map"] != "":
			return fmt.Errorf("%s: stored with holes; make the archive without --sparse", h.Name)
		case h.Typeflag == tar.TypeLink:
			if first := a.entries[path.Clean(strings.TrimPrefix(h.Linkname, "/"))]; first != nil && !first.dir {
				e.size, e.at = first.size, first.at
				e.open = e.section(r, e.at)
				a.add(e)
			}
			continue
		case h.Typeflag != tar.TypeReg:
			continue
		}
		at, err := s.Seek(0, io.SeekCurrent)
		if err != nil || e.size < 0 || at > size-e.size {
			return fmt.Errorf("%s: the archive is truncated inside this member", h.Name)
		}
		e.at, e.open = at, e.section(r, at)
		a.add(e)
	}
}

// section returns the open function of an uncompressed member.
func (e *member) section(r io.ReaderAt, at int64) func() (fs.File, error) {
	return func() (fs.File, error) { return memberFile{io.NewSectionReader(r, at, e.size), e}, nil }
}

// Open implements fs.FS.
func (a *bundle) Open(name string) (fs.File, error) {
	e := a.entries[name]
	switch {
	case !fs.ValidPath(name):
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrInvalid}
	case e == nil:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	case e.dir:
		return &memberDir{e: e}, nil
	}
	return e.open()
}

// Stat implements fs.StatFS.
func (a *bundle) Stat(name string) (fs.FileInfo, error) {
	if e := a.entries[name]; e != nil && fs.ValidPath(name) {
		return e.info(), nil
	}
	return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
}

// memberInfo is the type by which [IsMember] knows a member.
type memberInfo struct{ fs.FileInfo }

func (e *member) info() fs.FileInfo {
	mode := fs.FileMode(0o444)
	if e.dir {
		mode = fs.ModeDir | 0o555
	}
	return memberInfo{fileinfo.New(path.Base(e.name), e.size, mode, e.modified)}
}

// memberFile is an open member with random access.
type memberFile struct {
	*io.SectionReader
	e *member
}

func (f memberFile) Stat() (fs.FileInfo, error) { return f.e.info(), nil }

func (f memberFile) Close() error { return nil }

// memberStream is an open member that can only be read sequentially.
type memberStream struct {
	io.ReadCloser
	e *member
}

func (f memberStream) Stat() (fs.FileInfo, error) { return f.e.info(), nil }

// memberDir is an open folder.
type memberDir struct {
	e    *member
	read int
}

func (d *memberDir) Stat() (fs.FileInfo, error) { return d.e.info(), nil }

func (d *memberDir) Close() error { return nil }

func (d *memberDir) Read([]byte) (int, error) {
	return 0, &fs.PathError{Op: "read", Path: d.e.name, Err: errors.New("is a directory")}
}

// ReadDir implements fs.ReadDirFile.
func (d *memberDir) ReadDir(n int) ([]fs.DirEntry, error) {
	sorted := slices.SortedFunc(slices.Values(d.e.children), func(a, b *member) int { return strings.Compare(a.name, b.name) })
	rest := sorted[min(d.read, len(sorted)):]
	if n > 0 {
		if len(rest) == 0 {
			return nil, io.EOF
		}
		rest = rest[:min(n, len(rest))]
	}
	d.read += len(rest)
	entries := make([]fs.DirEntry, len(rest))
	for i, e := range rest {
		entries[i] = fs.FileInfoToDirEntry(e.info())
	}
	return entries, nil
}
