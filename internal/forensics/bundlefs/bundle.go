// Package bundlefs presents the members of an archive as a file system, and finds the store among them.
package bundlefs

import (
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// Bundle is a file system of members. After the last one is added, goroutines may share it.
type Bundle struct{ entries map[string]*Member }

// Member is a file or folder in a bundle.
type Member struct {
	Name     string // whole path
	Dir      bool
	Size     int64
	Modified time.Time
	In       io.ReaderAt // has the content from At on, for random access
	At       int64
	Stream   func() (io.ReadCloser, error) // opens the content if In is nil

	children []*Member
}

// New returns an empty bundle.
func New() *Bundle { return &Bundle{entries: map[string]*Member{".": {Name: ".", Dir: true}}} }

// maxName is the longest path that a system opens, in bytes.
const maxName = 4096

// Add inserts a member and its parent folders. A later member replaces an earlier one of the same name.
func (a *Bundle) Add(e Member) {
	e.Name = clean(e.Name)
	if !fs.ValidPath(e.Name) || e.Name == "." || len(e.Name) > maxName || isFromMac(&e) {
		return
	}
	if old := a.entries[e.Name]; old != nil {
		if old.Dir == e.Dir {
			e.children = old.children
			*old = e
		}
		return
	}
	parent := path.Dir(e.Name)
	if a.entries[parent] == nil {
		a.Add(Member{Name: parent, Dir: true, Modified: e.Modified})
	}
	if up := a.entries[parent]; up != nil && up.Dir {
		up.children = append(up.children, &e)
		a.entries[e.Name] = &e
	}
}

// Link adds a hard link to an earlier file.
func (a *Bundle) Link(name, target string) {
	if first := a.entries[clean(target)]; first != nil && !first.Dir {
		link := *first
		link.Name = name
		a.Add(link)
	}
}

func clean(name string) string { return path.Clean(strings.TrimPrefix(name, "/")) }

// Root returns the uppermost folder that isRoot accepts, or else the whole bundle. It searches level by level.
// A folder with a commit log outranks the others, because many folders have a "config".
func (a *Bundle) Root(isRoot func(fs.FS) bool) (fs.FS, error) {
	const maxDepth = 16
	level := []*Member{a.entries["."]}
	for range maxDepth {
		var below []*Member
		var roots, withLog []string
		for _, e := range level {
			if sub, err := fs.Sub(a, e.Name); e.Dir && err == nil && isRoot(sub) {
				roots = append(roots, e.Name)
				if a.entries[path.Join(e.Name, layout.CommitLog)] != nil {
					withLog = append(withLog, e.Name)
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
func (a *Bundle) appendOtherStores(roots []string, e *Member) []string {
	has := func(name string) bool { return a.entries[path.Join(e.Name, name)] != nil }
	if !e.Dir || e.Name == roots[0] {
		return roots
	}
	if has(layout.CommitLog) && (has(layout.Config) || has(layout.Queues)) {
		return append(roots, e.Name)
	}
	for _, child := range e.children {
		roots = a.appendOtherStores(roots, child)
	}
	return roots
}

// isFromMac reports whether a member holds the attributes that macOS adds to an archive.
func isFromMac(e *Member) bool {
	return e.Name == "__MACOSX" || !e.Dir && strings.HasPrefix(path.Base(e.Name), "._")
}

// IsMember reports whether info describes a member of a bundle.
func IsMember(info fs.FileInfo) bool {
	_, ok := info.(memberInfo)
	return ok
}

// Open implements fs.FS.
func (a *Bundle) Open(name string) (fs.File, error) {
	e := a.entries[name]
	switch {
	case !fs.ValidPath(name):
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrInvalid}
	case e == nil:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	case e.Dir:
		var entries []fs.DirEntry
		for _, child := range e.children {
			entries = append(entries, fs.FileInfoToDirEntry(child.info()))
		}
		return fileinfo.OpenFolder(e.info(), entries), nil
	case e.In != nil:
		return fileinfo.Open(e.info(), io.NewSectionReader(e.In, e.At, e.Size)), nil
	}
	body, err := e.Stream()
	return memberStream{body, e}, err
}

// Stat implements fs.StatFS.
func (a *Bundle) Stat(name string) (fs.FileInfo, error) {
	if e := a.entries[name]; e != nil && fs.ValidPath(name) {
		return e.info(), nil
	}
	return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
}

// memberInfo is the type by which [IsMember] knows a member.
type memberInfo struct{ fs.FileInfo }

func (e *Member) info() fs.FileInfo {
	mode := fs.FileMode(0o444)
	if e.Dir {
		mode = fs.ModeDir | 0o555
	}
	return memberInfo{fileinfo.New(path.Base(e.Name), e.Size, mode, e.Modified)}
}

// memberStream is an open member that can only be read sequentially.
type memberStream struct {
	io.ReadCloser
	e *Member
}

func (f memberStream) Stat() (fs.FileInfo, error) { return f.e.info(), nil }
