package volume

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// KeepModes takes from each entry of a copied store the permissions that its original does not grant. An entry whose
// original is unknown, as in an archive, is left to its owner alone. store may be nil.
func KeepModes(store fs.FS, copied string) error {
	if runtime.GOOS == "windows" { // it has no such modes
		return nil
	}
	return fs.WalkDir(os.DirFS(copied), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		_, links := describe(info)
		sharesMode := !info.IsDir() && links > 1 // with its original
		refused := info.Mode() & 0o077 &^ granted(store, name, info)
		if refused == 0 || sharesMode {
			return nil
		}
		return unlessUnsupported(os.Chmod(filepath.Join(copied, name), info.Mode()&^refused))
	})
}

// granted returns the permissions that the original of a copy grants to the copy's group and to others.
func granted(store fs.FS, name string, copied fs.FileInfo) fs.FileMode {
	if store == nil {
		return 0
	}
	original, err := fs.Stat(store, name)
	if err != nil {
		return 0
	}
	named, err := fs.Lstat(store, name)
	linkedFile := err == nil && named.Mode().Type() == fs.ModeSymlink && !original.IsDir() // the folders of its target may guard it
	from, links := describe(original)
	to, _ := describe(copied)
	mode := original.Mode().Perm()
	switch {
	case links == 0, linkedFile:
		return 0
	case from.gid != to.gid:
		everybody := mode & (mode >> 3) & 0o007
		return everybody<<3 | everybody
	default:
		return mode
	}
}
