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
	return d.asideOf(name, info), nil
}

// asideOf returns the temporary name for a copy. It is in the store's root, unless the file is on another device. Then it
// is in the file's top-level folder, so that the rename works.
func (d *Dir) asideOf(name string, file fs.FileInfo) string {
	aside := AsideName(name)
	root, err := d.root.Stat(".")
	if d.under == "" && (err != nil || device(root) == device(file)) {
		return aside
	}
	top, _, _ := strings.Cut(name, "/")
	return path.Join(top, aside)
}
