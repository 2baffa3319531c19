package mappedfile

import (
	"errors"
	"hash/fnv"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// asidePrefix starts the names of temporary files in the store's root.
const asidePrefix = "rocketstore.new."

// asideName returns the temporary name of a new file. It is in the store's root, because RocketMQ treats every file in a
// segment directory as a segment.
func asideName(name string) string {
	const longest = 200 // file names are limited to 255 bytes
	flat := strings.ReplaceAll(name, "/", ".")
	if len(flat) > longest {
		h := fnv.New64a()
		_, _ = h.Write([]byte(name))
		flat = strconv.FormatUint(h.Sum64(), 16)
	}
	return asidePrefix + flat
}

// RemoveAside removes the temporary files that a killed process left. Only the store's writer may call it.
func RemoveAside(fsys FS) error {
	entries, err := fsys.ReadDir(".")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.IsDir() { // a folder on a separate disk holds its own temporary files
			err = removeAside(fsys, e.Name())
		} else {
			err = removeOne(fsys, ".", e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func removeAside(fsys FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil // the code that needs the folder reports the error
	}
	for _, e := range entries {
		if err := removeOne(fsys, dir, e); err != nil {
			return err
		}
	}
	return nil
}

func removeOne(fsys FS, dir string, e fs.DirEntry) error {
	if !strings.HasPrefix(e.Name(), asidePrefix) || !e.Type().IsRegular() {
		return nil
	}
	return fsys.Remove(path.Join(dir, e.Name()))
}
