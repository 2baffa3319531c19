package osfs

import (
	"hash/fnv"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// AsideName returns the temporary name of a new file. It is in the store's root, because RocketMQ treats every file in a
// segment directory as a segment.
func AsideName(name string) string {
	const longest = 200 // file names are limited to 255 bytes
	flat := strings.ReplaceAll(name, "/", ".")
	if len(flat) > longest {
		h := fnv.New64a()
		_, _ = h.Write([]byte(name))
		flat = strconv.FormatUint(h.Sum64(), 16)
	}
	return layout.AsidePrefix + flat
}

// Aside returns a temporary name that can be renamed to the existing file name.
func (d *Dir) Aside(name string) (string, error) {
	info, err := d.root.Stat(d.path(name))
	if err != nil {
		return "", err
	}
	return d.asideOf(name, info)
}

// asideOf returns the temporary name for a copy. It is in the store's root, unless the file is on another device. Then it
// is below the file's top-level folder, so that the rename works. It has a folder of its own there, which goes with it, because
// RocketMQ 5 passes over a folder among the segments, but not over a file.
func (d *Dir) asideOf(name string, file fs.FileInfo) (string, error) {
	aside := AsideName(name)
	root, err := d.root.Stat(".")
	onOtherDevice := err == nil && device(root) != device(file)
	if d.under == "" && !onOtherDevice {
		return aside, nil
	}
	top, _, _ := strings.Cut(name, "/")
	folder := path.Join(top, aside)
	return path.Join(folder, aside), d.MkdirAll(folder, 0o750)
}

// removeAsideFolder removes the folder of a temporary file that is gone, if it had one.
func (d *Dir) removeAsideFolder(name string) {
	if base := path.Base(name); strings.HasPrefix(base, layout.AsidePrefix) && path.Base(path.Dir(name)) == base {
		_ = d.root.Remove(d.path(path.Dir(name))) // otherwise the next writer does it
	}
}
