// Package newdir finishes a new directory: the result of a conversion, a snapshot, an import or a rebuild.
//
// Such a directory must not pass for complete before all of it is durable. So it grows under another name, or with a mark,
// and one atomic step reveals it.
package newdir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Many is the number of files or folders from which one sync of their file system is faster.
const Many = 256

// Finish makes all names under the folder work durable, calls reveal, and makes the names at the top of fsys durable.
// The caller has synced the content of the files.
func Finish(fsys mappedfile.FS, work string, reveal func() error) error {
	if err := syncFolders(fsys, work); err != nil {
		return err
	}
	if err := reveal(); err != nil {
		return err
	}
	return fsys.SyncDir(".")
}

// Publish finishes a directory of the operating system by renaming it. The path work lies below the parent of the path final.
func Publish(work, final string) error {
	parent, name := filepath.Split(filepath.Clean(final))
	work, err := filepath.Rel(filepath.Clean(parent), work)
	if err != nil {
		return err
	}
	work = filepath.ToSlash(work)
	return In(filepath.Clean(parent), func(fsys mappedfile.FS) error {
		return Finish(fsys, work, func() error { return fsys.Rename(work, name) })
	})
}

// In opens a directory of the operating system for the time of a call.
func In(dir string, use func(mappedfile.FS) error) error {
	fsys, err := mappedfile.OpenDir(dir, nil)
	if err != nil {
		return err
	}
	return errors.Join(use(fsys), fsys.(io.Closer).Close())
}

func syncFolders(fsys mappedfile.FS, top string) error {
	d, atOnce := fsys.(safefile.Device)
	folders := []string{top}
	for i := 0; i < len(folders); i++ {
		atOnce = atOnce && d.OnDevice(folders[i])
		entries, err := volume.List(fsys.ReadDir, folders[i])
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.IsDir() {
				folders = append(folders, path.Join(folders[i], e.Name()))
			}
		}
	}
	if atOnce && len(folders) >= Many {
		return d.SyncDevice()
	}
	for _, dir := range folders {
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// Resolve returns the absolute path at which the system would create a directory. Unlike [filepath.Abs], it follows a
// symbolic link before it applies a later "..". It keeps a link at the end of the path.
func Resolve(name string) string {
	if runtime.GOOS == "windows" { // it applies ".." first, and has a working directory on each drive
		if abs, err := filepath.Abs(name); err == nil {
			name = abs
		}
		if filepath.Dir(name) == name {
			return name // C:\ must keep its separator
		}
	}
	name = cmp.Or(strings.TrimRight(filepath.FromSlash(name), string(filepath.Separator)), name)
	parent, base := filepath.Split(name)
	if wd, err := os.Getwd(); parent == "" && err == nil {
		parent = wd
	}
	if parent != name && parent != "" {
		parent = follow(Resolve(parent))
	}
	return filepath.Join(parent, base)
}

func follow(name string) string {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		return target
	}
	return name // it does not exist yet
}

// CheckOutside returns an error if the resolved path of a new directory lies in one of a store's directories.
func CheckOutside(resolved string, store ...string) error {
	for _, own := range store {
		ownInfo, _ := os.Stat(own) // nil is the same as no file
		for p := follow(resolved); p != filepath.Dir(p); p = filepath.Dir(p) {
			info, _ := os.Stat(p)
			isNewStore := info == nil && p == Resolve(own)
			if isNewStore || os.SameFile(info, ownInfo) {
				return fmt.Errorf("%s is inside the source: want a directory outside of %s, which belongs to the store", resolved, own)
			}
		}
	}
	return nil
}

// FreeSpace returns the free bytes on the disk of a directory, or math.MaxInt64 if they are unknown.
func FreeSpace(dir string) int64 {
	if fsys, err := mappedfile.OpenDir(dir, &mappedfile.DirOptions{ReadOnly: true}); err == nil {
		defer func() { _ = fsys.(io.Closer).Close() }() // read-only
		if u, err := mappedfile.DiskUsage(fsys); err == nil {
			return u.Total - u.Used
		}
	}
	return math.MaxInt64
}
