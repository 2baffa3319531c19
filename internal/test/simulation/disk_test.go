package simulation

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing/fstest"

	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
)

// death is the way in which a process has ended.
type death int

const (
	alive death = iota
	killed
	powerCut
)

func (d death) String() string { return [...]string{"a clean stop", "a kill", "a power cut"}[d] }

var errDead = errors.New("the process is dead")

// fault waits for a call of the file layer, and makes it fail or ends the process there.
type fault struct {
	ops    []crashfs.Op // nil: any
	folder string       // prefix of the file's name
	skip   int          // matching calls that pass first
	times  int          // matching calls that fail in a row
	err    syscall.Errno
	death  death
}

// harm is what faults have done to the process so far.
type harm struct {
	fired    []string // not yet in the trace
	recent   bool     // a call has failed, and the store may not have recovered yet
	lasting  bool     // a call has failed in a way that only a new Open repairs
	unsynced bool     // a write or a sync of the commit log has failed, or an open or a map that it may need
	death    death
}

// disk is the store's file layer: a crashfs with faults and hard links. The model reads power, which has neither.
type disk struct {
	mu      sync.Mutex // held during each call
	power   *crashfs.FS
	rules   faultfs.Rules
	ruled   mappedfile.FS // power with the rules; see files
	room    *room         // nil for the disk of a second store
	boot    int           // 0: unknown
	fault   *fault
	handles int // open files and mappings
	links   map[string]bool
	// removing receives each segment of the log that the store gives up, even if its removal then fails.
	removing func(start int64, b []byte)
	// listing receives the list of kept files and the one that is about to replace it.
	listing func(old, next *kept.List)
	harm
}

// call runs f unless the process is dead or the fault strikes.
func (d *disk) call(op crashfs.Op, name string, f func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.strike(op, name)
	switch {
	case err == nil:
		return f()
	case d.death == alive && (op == crashfs.OpSync || op == crashfs.OpSyncRange):
		d.power.Fail(op, "", err) // the kernel drops the pages
		defer d.power.Fail(op, "", nil)
		return f()
	}
	return &fs.PathError{Op: string(op), Path: name, Err: err}
}

func (d *disk) strike(op crashfs.Op, name string) error {
	f := d.fault
	switch {
	case d.death != alive:
		return errDead
	case f == nil || f.ops != nil && !slices.Contains(f.ops, op) || !strings.HasPrefix(name, f.folder):
		return nil
	case f.skip > 0:
		f.skip--
		return nil
	}
	f.times--
	if f.times <= 0 {
		d.fault = nil
	}
	if d.death = f.death; d.death != alive {
		d.fired = append(d.fired, fmt.Sprintf("%s at %s %s", [...]string{killed: "kill", powerCut: "power cut"}[d.death], op, name))
		return errDead
	}
	d.fired, d.recent = append(d.fired, fmt.Sprintf("%s %s: %v", op, name, f.err)), true
	d.lasting = d.lasting || f.err == syscall.EIO || op != crashfs.OpSyncDir && slices.Contains(writesAndSyncs, op)
	ofLog := strings.HasPrefix(strings.TrimPrefix(name, layout.AsidePrefix), "commitlog") || name == "." // its first sync includes the parent
	ofLog = ofLog && !layout.IsKept(name)
	d.unsynced = d.unsynced || ofLog && (op == "open" || op == "map" || slices.Contains(writesAndSyncs, op))
	return f.err
}

var (
	writesAndSyncs = []crashfs.Op{crashfs.OpWrite, crashfs.OpSync, crashfs.OpSyncRange, crashfs.OpSyncDir, crashfs.OpSyncAll}
	grows          = []crashfs.Op{crashfs.OpCreate, crashfs.OpMkdir, crashfs.OpWrite, crashfs.OpAllocate, crashfs.OpTruncate, crashfs.OpRename}
)

// locked runs f between two calls of the file layer.
func (d *disk) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *disk) state() (h harm) {
	d.locked(func() { h = d.harm })
	return h
}

func (d *disk) die(how death) { d.locked(func() { d.death = max(d.death, how) }) }

func (d *disk) BootID() string { return strings.TrimPrefix(strconv.Itoa(d.boot), "0") }

// Linked reports whether a snapshot shares the file.
func (d *disk) Linked(name string) (linked bool) {
	d.locked(func() { linked = d.links[name] })
	return linked
}

func (d *disk) OpenFile(name string, flag int, perm fs.FileMode) (f mappedfile.File, err error) {
	op := crashfs.OpOpen
	if flag&os.O_CREATE != 0 {
		op = crashfs.OpCreate
	}
	err = d.call(op, name, func() error {
		if d.links[name] && flag&(os.O_RDWR|os.O_WRONLY) != 0 { // a copy replaces it, as on a real disk
			delete(d.links, name)
			d.room.unshare(func() { writeFile(d.power, name, readFile(d.power, name)) })
		}
		inner, err := d.files().OpenFile(name, flag, perm)
		if err == nil {
			f, d.handles = &file{File: inner, disk: d}, d.handles+1
		}
		return err
	})
	return f, err
}

func (d *disk) MkdirAll(name string, perm fs.FileMode) error {
	return d.call(crashfs.OpMkdir, name, func() error { return d.files().MkdirAll(name, perm) })
}

func (d *disk) Rename(oldname, newname string) error {
	return d.call(crashfs.OpRename, newname, func() error {
		if newname == layout.KeptList && d.listing != nil {
			d.listing(must(kept.ReadList(d.power)), must(kept.DecodeList(readFile(d.power, oldname))))
		}
		d.links[newname], d.links[oldname] = d.links[oldname], false
		return d.files().Rename(oldname, newname)
	})
}

func (d *disk) Remove(name string) error {
	if start, ok := mappedfile.ParseSegmentName(path.Base(name)); ok && path.Dir(name) == "commitlog" {
		d.locked(func() {
			if b := readFile(d.power, name); b != nil {
				d.removing(start, b)
			}
		})
	}
	return d.call(crashfs.OpRemove, name, func() error {
		delete(d.links, name)
		return d.files().Remove(name)
	})
}

func (d *disk) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = d.call(crashfs.OpReadDir, name, func() (err error) { entries, err = d.files().ReadDir(name); return err })
	return entries, err
}

func (d *disk) SyncDir(name string) error {
	return d.call(crashfs.OpSyncDir, name, func() error { return d.files().SyncDir(name) })
}

func (d *disk) SyncAll() error { return d.call(crashfs.OpSyncAll, ".", d.power.SyncAll) }

func (d *disk) Lock(name string) (lock io.Closer, err error) {
	err = d.call(crashfs.OpCreate, name, func() (err error) { lock, err = d.files().Lock(name); return err })
	return lock, err
}

type file struct {
	mappedfile.File
	disk *disk
}

func (f *file) ReadAt(b []byte, off int64) (n int, err error) {
	err = f.disk.call(crashfs.OpRead, f.Name(), func() (err error) { n, err = f.File.ReadAt(b, off); return err })
	return n, err
}

// ReadUncached is a read with O_DIRECT: it writes the dirty pages, and then returns what a power cut would leave.
func (f *file) ReadUncached(b []byte, off int64) (ok bool) {
	f.disk.locked(func() {
		if f.disk.death == alive && f.File.Sync() == nil {
			stored := readFile(f.disk.power.Image(0), f.Name())
			ok = copy(b, stored[min(off, int64(len(stored))):]) == len(b)
		}
	})
	return ok
}

// WriteAt may write the first sectors of b if a fault strikes it. The files of config/ are too short for that.
func (f *file) WriteAt(b []byte, off int64) (n int, err error) {
	was := f.disk.state().death
	struck := true
	err = f.disk.call(crashfs.OpWrite, f.Name(), func() error {
		struck = false
		return f.disk.grow(f.Name(), func() (err error) { n, err = f.File.WriteAt(b, off); return err })
	})
	if part := (off+int64(len(b))/2)/512*512 - off; struck && was == alive && part > 0 && path.Dir(f.Name()) != "config" {
		n, _ = f.File.WriteAt(b[:part], off)
	}
	return n, err
}

func (f *file) Allocate(off, n int64) error {
	return f.disk.call(crashfs.OpAllocate, f.Name(), func() error {
		return f.disk.grow(f.Name(), func() error { return f.File.Allocate(off, n) })
	})
}

func (f *file) Truncate(size int64) error {
	return f.disk.call(crashfs.OpTruncate, f.Name(), func() error { return f.File.Truncate(size) })
}

func (f *file) Sync() error { return f.disk.call(crashfs.OpSync, f.Name(), f.File.Sync) }

func (f *file) Map(size int64, access mappedfile.Access) (m mappedfile.Mapping, err error) {
	err = f.disk.call(crashfs.OpMap, f.Name(), func() error {
		inner, err := f.File.Map(size, access)
		if err == nil {
			m, f.disk.handles = &mapping{inner, f}, f.disk.handles+1
		}
		return err
	})
	return m, err
}

func (f *file) Close() error {
	err := f.File.Close()
	if err == nil {
		f.disk.locked(func() { f.disk.handles-- })
	}
	return err
}

type mapping struct {
	mappedfile.Mapping
	file *file
}

func (m *mapping) SyncRange(off, n int) error {
	return m.file.disk.call(crashfs.OpSyncRange, m.file.Name(), func() error { return m.Mapping.SyncRange(off, n) })
}

func (m *mapping) Unmap() (err error) {
	m.file.disk.locked(func() {
		if m.Bytes() != nil {
			m.file.disk.handles--
		}
		err = m.Mapping.Unmap()
	})
	return err
}

// must returns v. The simulation's own calls meet no faults, so an error is a bug.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// readFile returns the content of a file, or nil if there is none.
func readFile(fsys mappedfile.FS, name string) []byte { return readPrefix(fsys, name, math.MaxInt64) }

// readPrefix is readFile for at most n bytes.
func readPrefix(fsys mappedfile.FS, name string, n int64) []byte {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	return prefix(f, n)
}

func content(f mappedfile.File) []byte { return prefix(f, math.MaxInt64) }

func prefix(f mappedfile.File, n int64) []byte {
	b := make([]byte, min(n, must(f.Size())))
	must(io.ReadFull(io.NewSectionReader(f, 0, int64(len(b))), b))
	return b
}

// writeFile durably replaces a file with a new one.
func writeFile(fsys mappedfile.FS, name string, b []byte) {
	check(fsys.MkdirAll(path.Dir(name), 0o750))
	_ = fsys.Remove(name) // it may not exist
	f := must(fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o640))
	if len(b) > 0 {
		must(f.WriteAt(b, 0))
	}
	check(errors.Join(f.Sync(), f.Close(), fsys.SyncDir(path.Dir(name))))
}

// copyFiles returns the present content of a file layer, for package inspect.
func copyFiles(fsys mappedfile.FS) fstest.MapFS {
	files := fstest.MapFS{}
	for dirs := []string{"."}; len(dirs) > 0; dirs = dirs[1:] {
		for _, e := range must(fsys.ReadDir(dirs[0])) {
			name := path.Join(dirs[0], e.Name())
			if e.IsDir() {
				files[name], dirs = &fstest.MapFile{Mode: fs.ModeDir}, append(dirs, name)
			} else {
				files[name] = &fstest.MapFile{Data: readFile(fsys, name)}
			}
		}
	}
	return files
}

// checkNames checks that the table of files has everything in a folder.
func (w *world) checkNames(dir string) {
	for _, e := range must(w.disk.power.ReadDir(dir)) {
		name := path.Join(dir, e.Name())
		if f := layout.Of(name); !f.Known() || f.Is(layout.Folder) != e.IsDir() {
			fail("the store has left %s, which package layout does not list", name)
		} else if f.Is(layout.Listed) {
			w.checkNames(name)
		}
	}
}
