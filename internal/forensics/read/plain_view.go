package read

import (
	"bytes"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// plainView presents queues and settings in RocksDB as the files of a plain store, so that the other code needs
// no special cases. It reads each database as of its first use.
type plainView struct {
	fs.FS
	queues   func() (*viewNode, error)         // replaces consumequeue, unless the node is nil
	flushed  func() (*viewNode, error)         // queues without the units that are derived from the log
	settings map[string]func() ([]byte, error) // by the path of the JSON file
}

// newPlainView returns the view of a store. It returns the store's own files if RocksDB holds neither queues nor settings.
func newPlainView(d *Dir) fs.FS {
	v := &plainView{FS: d.FS}
	v.settings = d.rocksSettings(v)
	if len(v.settings) == 0 && !d.hasDatabase(d.queueDatabase()) {
		return d.FS
	}
	load := sync.OnceValues(func() (*rocksQueues, error) { return d.loadRocksQueues(len(v.settings) > 0) })
	v.flushed = sync.OnceValues(func() (*viewNode, error) {
		q, err := load()
		if q == nil {
			return nil, err
		}
		return q.nodes(q.queues), nil
	})
	v.queues = sync.OnceValues(func() (*viewNode, error) {
		q, _ := load()
		if q == nil || d.Clean() {
			return v.flushed()
		}
		return q.withUnflushed(d.WithFS(v))
	})
	return v
}

// lookup returns the node that replaces a name, or nil if the stored file counts.
func (v *plainView) lookup(name string) (*viewNode, error) {
	if content := v.settings[name]; content != nil {
		b, err := content()
		return &viewNode{name: path.Base(name), size: int64(len(b)), content: bytes.NewReader(b)}, err
	}
	parts := strings.Split(name, "/")
	if parts[0] != derive.QueueDir {
		return nil, nil
	}
	node, _ := v.queues() // QueueTree reports the error
	for _, part := range parts[1:] {
		if node != nil {
			node = node.children[part]
		}
	}
	return node, nil
}

// Open implements [fs.FS]. Use ReadDir to list a folder.
func (v *plainView) Open(name string) (fs.File, error) {
	node, err := v.lookup(name)
	switch {
	case err != nil:
		return nil, err
	case node == nil:
		return v.FS.Open(name)
	}
	return fileinfo.Open(node.info(), io.NewSectionReader(node.content, 0, node.size)), nil
}

// Stat implements [fs.StatFS].
func (v *plainView) Stat(name string) (fs.FileInfo, error) { return v.stat(name, fs.Stat) }

// Lstat implements [fs.ReadLinkFS].
func (v *plainView) Lstat(name string) (fs.FileInfo, error) { return v.stat(name, fs.Lstat) }

// ReadLink implements [fs.ReadLinkFS].
func (v *plainView) ReadLink(name string) (string, error) { return fs.ReadLink(v.FS, name) }

func (v *plainView) stat(name string, stored func(fs.FS, string) (fs.FileInfo, error)) (fs.FileInfo, error) {
	if node, _ := v.lookup(name); node != nil { // Open returns the error
		return node.info(), nil
	}
	return stored(v.FS, name)
}

// ReadDir implements [fs.ReadDirFS].
func (v *plainView) ReadDir(name string) (entries []fs.DirEntry, err error) {
	if node, _ := v.lookup(name); node != nil {
		if node.partial {
			entries, err = fs.ReadDir(v.FS, name)
			entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return node.children[e.Name()] != nil })
		}
		for _, child := range node.children {
			entries = append(entries, fs.FileInfoToDirEntry(child.info()))
		}
		fileinfo.Sort(entries)
		return entries, err
	}
	if entries, err = fs.ReadDir(v.FS, name); err != nil || name != derive.ConfigDir {
		return entries, err
	}
	for file := range v.settings {
		node, _ := v.lookup(file)
		entries = fileinfo.With(entries, node.info())
	}
	return entries, nil
}

// viewNode is a file or a folder that exists only in the view.
type viewNode struct {
	name     string
	size     int64
	content  io.ReaderAt // nil for a folder
	partial  bool        // the stored folder has further entries
	children map[string]*viewNode
}

// child returns the node of that name, and adds it if needed.
func (n *viewNode) child(name string) *viewNode {
	if n.children == nil {
		n.children = make(map[string]*viewNode)
	}
	if n.children[name] == nil {
		n.children[name] = &viewNode{name: name}
	}
	return n.children[name]
}

func (n *viewNode) info() fs.FileInfo {
	if n.content == nil {
		return fileinfo.Folder(n.name)
	}
	return fileinfo.File(n.name, n.size)
}
