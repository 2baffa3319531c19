package agreement

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"testing/fstest"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// home holds the files of a store, in memory or in a directory. Tools that write RocketMQ's large timer files need the
// directory, where those are sparse.
type home struct {
	memory mappedfile.FS // or nil
	dir    string

	lacksSettings bool // it has only the messages of its source
}

// inMemory returns a copy of the subject.
func (x *trial) inMemory() *home {
	fsys := memfs.New()
	for name, f := range x.Files {
		if f.Mode.IsDir() {
			check(fsys.MkdirAll(name, 0o750))
		} else {
			check(fsys.WriteFile(name, bytes.Clone(f.Data)))
		}
	}
	return &home{memory: fsys}
}

// onDisk returns a copy of the subject.
func (x *trial) onDisk() *home {
	h := x.newDir()
	check(os.CopyFS(h.dir, x.Files))
	return h
}

// newDir returns a directory that does not exist yet.
func (x *trial) newDir() *home { return &home{dir: filepath.Join(golden.TempDir(x.t), "store")} }

// files returns the present files.
func (h *home) files() fs.FS {
	if h.memory == nil {
		return os.DirFS(h.dir)
	}
	return freeze(h.memory)
}

func freeze(fsys mappedfile.FS) fstest.MapFS {
	files := fstest.MapFS{}
	for dirs := []string{"."}; len(dirs) > 0; dirs = dirs[1:] {
		for _, e := range must(fsys.ReadDir(dirs[0])) {
			name := path.Join(dirs[0], e.Name())
			if e.IsDir() {
				files[name], dirs = &fstest.MapFile{Mode: fs.ModeDir | 0o750}, append(dirs, name)
				continue
			}
			f := must(fsys.OpenFile(name, os.O_RDONLY, 0))
			files[name] = &fstest.MapFile{Data: make([]byte, must(f.Size())), Mode: 0o640}
			if b := files[name].Data; len(b) > 0 {
				must(f.ReadAt(b, 0))
			}
			check(f.Close())
		}
	}
	return files
}
