// Package faultfs wraps a [mappedfile.FS] with a hook that can fail, block, delay, change or count its calls.
// [WithRules] adds the restrictions of macOS and Windows. Only tests import it.
//
// The wrapper hides the optional methods of the file layer and of its files, such as SyncAll and Fd. To offer one, embed
// the wrapper in a type that has it.
package faultfs

import (
	"io/fs"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
)

// Op is a kind of call. It is the type that [crashfs.FS.Fail] takes.
type Op = crashfs.Op

// The calls of an FS, of a File and of a Mapping that a hook receives.
const (
	Open    = crashfs.OpOpen // also if it creates the file
	Mkdir   = crashfs.OpMkdir
	Rename  = crashfs.OpRename
	Remove  = crashfs.OpRemove
	ReadDir = crashfs.OpReadDir
	SyncDir = crashfs.OpSyncDir

	Read     = crashfs.OpRead
	Write    = crashfs.OpWrite
	Allocate = crashfs.OpAllocate
	Truncate = crashfs.OpTruncate
	Sync     = crashfs.OpSync
	Map      = crashfs.OpMap
	Close    = Op("close")

	SyncRange = crashfs.OpSyncRange
	Advise    = Op("madvise")
)

// Call is one call on its way to the file layer. A hook may change Off, N and Data before it calls Do.
type Call struct {
	Op      Op
	Name    string            // an open file keeps the name that it was opened with
	NewName string            // of Rename
	Flag    int               // of Open
	Off, N  int64             // the range in bytes; for Truncate and Map, N is the size
	Data    []byte            // of Read and Write, which use its length instead of N
	Advice  mappedfile.Advice // of Advise

	do func(Call) error
}

// Do passes the call on to the file layer.
func (c Call) Do() error { return c.do(c) }

// Hook runs instead of a call, on the caller's goroutine, and the caller receives its error. A hook that returns nil
// without calling Do fakes a success. It must not fake Open or Map.
type Hook func(Call) error

func (h Hook) run(c Call, do func(Call) error) error {
	c.do = do
	return h(c)
}

// Wrap returns a file layer that passes calls of every kind to hook.
func Wrap(fsys mappedfile.FS, hook Hook) mappedfile.FS { return &hookedFS{FS: fsys, hook: hook} }

// On returns a file layer that passes calls of one kind to hook. If op is a call of the FS, the files are not wrapped
// and keep their optional methods.
func On(fsys mappedfile.FS, op Op, hook Hook) mappedfile.FS {
	h := &hookedFS{FS: fsys, hook: func(c Call) error {
		if c.Op != op {
			return c.Do()
		}
		return hook(c)
	}}
	switch op {
	case Open, Mkdir, Rename, Remove, ReadDir, SyncDir:
		h.plainFiles = true
	}
	return h
}

// AsDisk returns a file layer that only passes calls on. A store in memory never waits for a sync, but one on this layer does.
func AsDisk(fsys mappedfile.FS) mappedfile.FS {
	return &hookedFS{FS: fsys, hook: Call.Do, plainFiles: true}
}

type hookedFS struct {
	mappedfile.FS
	hook       Hook
	plainFiles bool
}

func (h *hookedFS) PinsOpenFiles() bool { return inuse.Pins(h.FS) }

func (h *hookedFS) OpenFile(name string, flag int, perm fs.FileMode) (f mappedfile.File, err error) {
	err = h.hook.run(Call{Op: Open, Name: name, Flag: flag}, func(Call) (err error) {
		f, err = h.FS.OpenFile(name, flag, perm)
		return err
	})
	if err != nil || h.plainFiles {
		return f, err
	}
	return &file{f, h.hook}, nil
}

func (h *hookedFS) MkdirAll(name string, perm fs.FileMode) error {
	return h.hook.run(Call{Op: Mkdir, Name: name}, func(Call) error { return h.FS.MkdirAll(name, perm) })
}

func (h *hookedFS) Rename(from, to string) error {
	return h.hook.run(Call{Op: Rename, Name: from, NewName: to}, func(Call) error { return h.FS.Rename(from, to) })
}

func (h *hookedFS) Remove(name string) error {
	return h.hook.run(Call{Op: Remove, Name: name}, func(Call) error { return h.FS.Remove(name) })
}

func (h *hookedFS) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = h.hook.run(Call{Op: ReadDir, Name: name}, func(Call) (err error) { entries, err = h.FS.ReadDir(name); return err })
	return entries, err
}

func (h *hookedFS) SyncDir(name string) error {
	return h.hook.run(Call{Op: SyncDir, Name: name}, func(Call) error { return h.FS.SyncDir(name) })
}

type file struct {
	mappedfile.File
	hook Hook
}

func (f *file) ReadAt(b []byte, off int64) (int, error) {
	return f.transfer(Read, b, off, f.File.ReadAt)
}

func (f *file) WriteAt(b []byte, off int64) (int, error) {
	return f.transfer(Write, b, off, f.File.WriteAt)
}

// transfer runs a read or a write. After an error, n is the count of the hook's last Do.
func (f *file) transfer(op Op, b []byte, off int64, do func([]byte, int64) (int, error)) (n int, err error) {
	c := Call{Op: op, Name: f.Name(), Off: off, N: int64(len(b)), Data: b}
	if err := f.hook.run(c, func(c Call) (err error) { n, err = do(c.Data, c.Off); return err }); err != nil {
		return n, err
	}
	return len(b), nil
}

func (f *file) Allocate(off, n int64) error {
	return f.hook.run(Call{Op: Allocate, Name: f.Name(), Off: off, N: n}, func(c Call) error { return f.File.Allocate(c.Off, c.N) })
}

func (f *file) Truncate(size int64) error {
	return f.hook.run(Call{Op: Truncate, Name: f.Name(), N: size}, func(c Call) error { return f.File.Truncate(c.N) })
}

func (f *file) Sync() error {
	return f.hook.run(Call{Op: Sync, Name: f.Name()}, func(Call) error { return f.File.Sync() })
}

func (f *file) Close() error {
	return f.hook.run(Call{Op: Close, Name: f.Name()}, func(Call) error { return f.File.Close() })
}

func (f *file) Map(size int64, access mappedfile.Access) (mappedfile.Mapping, error) {
	m := &mapping{name: f.Name(), hook: f.hook}
	err := f.hook.run(Call{Op: Map, Name: m.name, N: size}, func(c Call) (err error) {
		m.Mapping, err = f.File.Map(c.N, access)
		return err
	})
	if err != nil {
		return nil, err
	}
	return m, nil
}

type mapping struct {
	mappedfile.Mapping
	name string
	hook Hook
}

func (m *mapping) SyncRange(off, n int) error {
	c := Call{Op: SyncRange, Name: m.name, Off: int64(off), N: int64(n)}
	return m.hook.run(c, func(c Call) error { return m.Mapping.SyncRange(int(c.Off), int(c.N)) })
}

func (m *mapping) Advise(off, n int, a mappedfile.Advice) error {
	c := Call{Op: Advise, Name: m.name, Off: int64(off), N: int64(n), Advice: a}
	return m.hook.run(c, func(c Call) error { return m.Mapping.Advise(int(c.Off), int(c.N), a) })
}
