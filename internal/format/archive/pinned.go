package archive

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// PlanFile is in a queue's log folder while a round of ours swaps files.
const PlanFile = "0-unfinished-round"

const (
	maxTries = 1000
	// A swap is short, and RocketMQ does not start on a copy of one. After this many pauses its process counts as dead.
	maxPauses = 40
	pause     = 5 * time.Millisecond
)

// PinnedDir is the folder compaction/, opened for reading. It is not safe for concurrent use.
type PinnedDir struct {
	*compactlog.Dir
	view *view
}

// OpenPinned reads the names and sizes under compaction/.
func OpenPinned(fsys mappedfile.FS) (*PinnedDir, error) {
	v := &view{FS: fsys}
	d, err := compactlog.Open(v, compactlog.Options{ReadOnly: true})
	return &PinnedDir{d, v}, err
}

// PinnedQueue holds the files of one queue open. They are what a kill at one moment would have left.
//
// A round replaces files by renaming others over them, and an open file survives that. So pinning opens all files of a queue,
// until a second listing shows the same ones. Only the newest pair can then still grow.
type PinnedQueue struct {
	Files   map[string]mappedfile.File // by path
	Folders map[string][]fs.DirEntry   // those that exist

	name      compactlog.Name
	infos     map[string]fs.FileInfo
	positions map[string]mappedfile.File
}

// Pin opens the files of a queue. Until the next call, d.Open reads those instead of the present ones.
func (d *PinnedDir) Pin(n compactlog.Name) (*PinnedQueue, error) {
	fsys, q := d.view.FS, &PinnedQueue{name: n, Files: map[string]mappedfile.File{}}
	for try, pauses := 0, 0; try < maxTries; try++ {
		now, err := list(fsys, n)
		switch {
		case err != nil:
		case now.isSwapping() && pauses < maxPauses:
			pauses++
			time.Sleep(pause)
		case q.positions != nil && q.agreesWith(now):
			d.view.queue = q
			return q, nil
		default:
			err = q.follow(fsys, now)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			q.Close()
			return nil, err
		}
	}
	q.Close()
	return nil, fmt.Errorf("%s/%s: the files change faster than they can be opened; try again, or stop the store", compactlog.LogRoot, n)
}

// Close ignores errors, because the files were only read.
func (q *PinnedQueue) Close() {
	closeAll(q.Files)
	closeAll(q.positions)
}

func closeAll(files map[string]mappedfile.File) {
	for _, f := range files {
		_ = f.Close()
	}
	clear(files)
}

// Folders returns the three folders of a queue: of its log files, its queue files and our own files.
func Folders(n compactlog.Name) [3]string {
	return [3]string{compactlog.LogRoot + "/" + n.String(), compactlog.UnitRoot + "/" + n.String(), compactlog.OwnRoot + "/" + n.String()}
}

// list returns a Queue without open files.
func list(fsys mappedfile.FS, n compactlog.Name) (*PinnedQueue, error) {
	q, roots := &PinnedQueue{Folders: map[string][]fs.DirEntry{}, infos: map[string]fs.FileInfo{}}, Folders(n)
	for dirs := []string{roots[0], roots[1]}; len(dirs) > 0; dirs = dirs[1:] {
		entries, err := fsys.ReadDir(dirs[0])
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		var described []fs.DirEntry
		for _, e := range entries {
			info, err := e.Info()
			name := path.Join(dirs[0], e.Name())
			switch {
			case err != nil:
				return nil, err
			case e.IsDir():
				dirs = append(dirs, name)
			case e.Type().IsRegular() || e.Type() == fs.ModeSymlink:
				q.infos[name] = info
				if name == path.Join(roots[0], PlanFile) {
					dirs = append(dirs, path.Join(roots[2], "new/round"))
				}
			}
			described = append(described, fs.FileInfoToDirEntry(info))
		}
		q.Folders[dirs[0]] = described
	}
	return q, nil
}

func (q *PinnedQueue) isSwapping() bool {
	for name := range q.infos {
		if path.Base(name) == PlanFile || strings.HasSuffix(name, ".delete") {
			return true
		}
	}
	return false
}

// same compares two files. Outside the operating system they have no identity, and the caller must keep rounds away.
func same(a, b fs.FileInfo) bool {
	if a == nil || b == nil || a.Size() != b.Size() {
		return false
	}
	hasIdentity := os.SameFile(a, a)
	return !hasIdentity || os.SameFile(a, b)
}

// follow opens the files of a newer listing, and then the positions. After an error positions is nil.
func (q *PinnedQueue) follow(fsys mappedfile.FS, now *PinnedQueue) error {
	q.Drop(func(name string) bool { return !same(q.infos[name], now.infos[name]) })
	closeAll(q.positions)
	q.infos, q.Folders, q.positions = now.infos, now.Folders, nil
	for name, info := range q.infos {
		if q.Files[name] != nil {
			continue
		}
		if f, err := fsys.OpenFile(name, os.O_RDONLY, 0); err == nil {
			q.Files[name] = f
		} else if info.Mode().IsRegular() || !errors.Is(err, fs.ErrNotExist) { // a broken link stays broken
			return err
		}
	}
	q.positions = map[string]mappedfile.File{}
	for _, name := range []string{compactlog.PositionFile, compactlog.PositionFile + ".bak"} {
		if f, err := fsys.OpenFile(name, os.O_RDONLY, 0); err == nil { // a log can do without
			q.positions[name] = f
		}
	}
	return nil
}

// agreesWith reports whether a later listing has the same files. It may have newer pairs, of which q then drops its halves.
func (q *PinnedQueue) agreesWith(now *PinnedQueue) bool {
	for name, info := range q.infos {
		if !same(info, now.infos[name]) {
			return false
		}
	}
	horizon := ""
	for name := range now.infos {
		if q.infos[name] != nil {
			continue
		}
		if !q.IsLive(name) || now.isSwapping() {
			return false
		}
		horizon = min(cmp.Or(horizon, path.Base(name)), path.Base(name))
	}
	isNewer := func(name string) bool { return horizon != "" && q.IsLive(name) && path.Base(name) >= horizon }
	for name := range q.infos {
		if isNewer(name) && strings.HasPrefix(name, compactlog.LogRoot) { // not just appended: logs are listed first
			return false
		}
	}
	q.Drop(isNewer)
	return true
}

// IsLive reports whether a path is that of a log file or queue file in its ordinary place.
func (q *PinnedQueue) IsLive(name string) bool {
	_, numbered := mappedfile.ParseSegmentName(path.Base(name))
	roots := Folders(q.name)
	return numbered && slices.Contains(roots[:2], path.Dir(name))
}

// Drop closes and forgets some files.
func (q *PinnedQueue) Drop(unwanted func(name string) bool) {
	maps.DeleteFunc(q.Files, func(name string, f mappedfile.File) bool {
		drop := unwanted(name)
		if drop {
			_ = f.Close() // only read
		}
		return drop
	})
	for dir, entries := range q.Folders {
		q.Folders[dir] = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return unwanted(path.Join(dir, e.Name())) })
	}
}

// view is a file layer that shows the pinned files of one queue.
type view struct {
	mappedfile.FS
	queue *PinnedQueue
}

func (v *view) covers(name string) bool {
	if v.queue == nil {
		return false
	}
	roots := Folders(v.queue.name)
	return strings.HasPrefix(name, compactlog.PositionFile) ||
		slices.ContainsFunc(roots[:], func(root string) bool { return strings.HasPrefix(name+"/", root+"/") })
}

func (v *view) ReadDir(name string) ([]fs.DirEntry, error) {
	if !v.covers(name) {
		return v.FS.ReadDir(name)
	}
	if entries, ok := v.queue.Folders[name]; ok {
		return entries, nil
	}
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}

func (v *view) OpenFile(name string, flag int, perm fs.FileMode) (mappedfile.File, error) {
	if !v.covers(name) {
		return v.FS.OpenFile(name, flag, perm)
	}
	if f := cmp.Or(v.queue.Files[name], v.queue.positions[name]); f != nil {
		return borrowed{f}, nil
	}
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}

type borrowed struct{ mappedfile.File }

func (borrowed) Close() error { return nil }

// Positions holds [compactlog.Log.Covered] of each queue.
type Positions map[compactlog.Name]int64

// Text returns the content of a position file.
func (p Positions) Text() []byte {
	last := map[string]int64{}
	for n, covered := range p {
		if covered > 0 {
			last[fmt.Sprintf("%s_%d", n.Topic, n.QueueID)] = covered - 1
		}
	}
	text, _ := json.MarshalIndent(map[string]any{"empty": len(last) == 0, "queueOffsetMap": last}, "", "\t") // these types cannot fail
	return text
}
