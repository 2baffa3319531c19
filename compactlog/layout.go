package compactlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/sys/volume"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// What an unfinished round leaves in a queue's folders.
const (
	// planFile commits a round of ours. While it exists, RocketMQ refuses to start instead of serving a mix of files.
	// For that it needs the length of a log file. With any other, RocketMQ starts, and neither serves nor copies the queue.
	planFile = "0-unfinished-round"

	theirOutput    = "compacting"
	theirOldSuffix = ".delete"
)

// plan is the content of planFile. The new files replace all that start before a position.
type plan struct {
	NewEnd  int64 `json:"newEnd"` // position after the last new file
	OldEnd  int64 `json:"oldEnd"`
	Covered int64 `json:"covered"`
}

// found is a file on the disk.
type found struct {
	path   string
	length int64
}

// byStart holds files by their first position.
type byStart map[int64]found

func (b byStart) starts() []int64 { return slices.Sorted(maps.Keys(b)) }

// folder is the listing of a folder with log files or queue files.
type folder struct {
	live, old, output byStart // old and output belong to a round of RocketMQ
	hasPlan           bool
	stamp             string // changes when a round replaces files
}

func listFolder(fsys mappedfile.FS, dir string) (folder, error) {
	f := folder{live: byStart{}, old: byStart{}}
	entries, err := list(fsys, dir)
	for _, e := range entries {
		base, old := strings.CutSuffix(e.Name(), theirOldSuffix)
		start, numbered := mappedfile.ParseSegmentName(base)
		name := path.Join(dir, e.Name())
		switch {
		case base == planFile:
			f.hasPlan = true
		case base == theirOutput && e.IsDir():
			output, failure := listFolder(fsys, name)
			f.output, err = output.live, cmp.Or(err, failure)
		case numbered && isFile(e) && isOffset(start):
			info, failure := e.Info()
			switch {
			case failure != nil:
				err = cmp.Or(err, volume.UnlessMissing(failure))
			case old:
				f.old[start] = found{name, info.Size()}
			default:
				f.live[start] = found{name, info.Size()}
				if f.stamp == "" && len(entries) > 1 { // a lone file changes with each append
					f.stamp = fmt.Sprint(start, info.ModTime().UnixNano())
				}
			}
		}
	}
	f.stamp += fmt.Sprint(len(f.old), f.hasPlan)
	return f, err
}

// layout says which files make up a log, even in the middle of a round.
type layout struct {
	logs, units         byStart
	logFiles, unitFiles folder
	plan                *plan // of our unfinished round
	theirs, undo        bool  // RocketMQ's round is unfinished; its old files count
}

func (y *layout) stamp() string { return y.logFiles.stamp + y.unitFiles.stamp }

func (l *Log) readLayout() (*layout, error) {
	logs, err := listFolder(l.dir.fsys, l.logDir)
	units, unitErr := listFolder(l.dir.fsys, l.unitDir)
	y := &layout{logs: maps.Clone(logs.live), units: maps.Clone(units.live), logFiles: logs, unitFiles: units}
	switch {
	case err != nil || unitErr != nil:
	case logs.hasPlan:
		err = l.followPlan(y)
	default:
		y.followTheirs()
	}
	return y, cmp.Or(err, unitErr)
}

// readPlan returns the text of a planFile, without the zeros that follow it.
func readPlan(fsys mappedfile.FS, name string) ([]byte, error) {
	f, err := openRegular(fsys, name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read
	b, err := io.ReadAll(io.NewSectionReader(f, 0, 256))
	return bytes.TrimRight(b, "\x00"), err
}

// followPlan chooses the new files, wherever they lie by now.
func (l *Log) followPlan(y *layout) error {
	name, p, out := path.Join(l.logDir, planFile), new(plan), l.output()
	b, err := readPlan(l.dir.fsys, name)
	if err != nil {
		return err
	}
	if json.Unmarshal(b, p) != nil || p.NewEnd < 0 || p.OldEnd < p.NewEnd || !isOffset(p.Covered) {
		return &mappedfile.CorruptError{File: name, Err: errors.New("unreadable plan of a round; restore " + Root + " from a backup")}
	}
	y.plan = p
	for dir, files := range map[string]byStart{out.logDir: y.logs, out.unitDir: y.units} {
		if _, err := l.dir.fsys.ReadDir(dir); err != nil && p.NewEnd > 0 {
			return fmt.Errorf("%s needs the new files of its round; restore them: %w", name, err)
		}
		waiting, err := listFolder(l.dir.fsys, dir)
		if err != nil {
			return err
		}
		maps.DeleteFunc(files, func(start int64, _ found) bool { return start >= p.NewEnd && start < p.OldEnd })
		maps.Copy(files, waiting.live)
	}
	return nil
}

// followTheirs reads RocketMQ's steps. It renames the old log files, moves the new ones up and deletes the old ones, and then
// does the same with the queue files. So the old log files are complete until the last new one has moved.
//
// An old file stays behind if a pull was reading it. So a renamed file counts only if its queue file has lost its log file.
func (y *layout) followTheirs() {
	logs, units := y.logFiles, y.unitFiles
	y.theirs = len(logs.old)+len(logs.output)+len(units.old)+len(units.output) > 0
	y.undo = len(logs.output) > 0 || len(units.output)+len(units.old) == 0
	switch {
	case !y.theirs:
	case !y.undo:
		clear(y.units)
	case len(logs.old) > 0:
		var moved int64 // the new files before this position have moved up
		if len(logs.output) > 0 {
			moved = logs.output.starts()[0]
		}
		maps.DeleteFunc(y.logs, func(start int64, _ found) bool { return start < moved && y.units[start].path == "" })
		for start, f := range logs.old {
			hasUnits := y.units[start].path != ""
			lostItsLog := start < moved || y.logs[start].path == ""
			if hasUnits && lostItsLog {
				y.logs[start] = f
			}
		}
	}
}

// settle makes the folders hold just the chosen files. A crash at any step leads to the same choice again.
func (l *Log) settle(y *layout) error {
	fsys := l.dir.fsys
	steps := []func() error{
		func() error { return l.keepOnly(l.logDir, y.logFiles, y.logs) },
		func() error { return l.keepOnly(l.unitDir, y.unitFiles, y.units) },
		func() error { return safefile.RemoveAll(fsys, path.Join(l.unitDir, theirOutput)) },
		func() error { return safefile.RemoveAll(fsys, path.Join(l.logDir, theirOutput)) },
	}
	if y.plan != nil {
		steps = append(steps,
			func() error { return l.dir.setCovered(l.name, y.plan.Covered) },
			func() error { return safefile.Remove(fsys, path.Join(l.logDir, planFile)) })
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// keepOnly gives the chosen files their names in a folder, and removes the others. RocketMQ's old files are the sign of its
// round, so they change last.
func (l *Log) keepOnly(dir string, present folder, chosen byStart) error {
	fsys := l.dir.fsys
	for _, start := range present.live.starts() {
		if chosen[start].path != "" {
			continue
		}
		if err := fsys.Remove(present.live[start].path); err != nil {
			return err
		}
	}
	if len(present.old) > 0 {
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	for _, start := range chosen.starts() {
		f, name := chosen[start], fileName(dir, start)
		if f.path == name {
			continue
		}
		if err := fsys.Rename(f.path, name); err != nil {
			return err
		}
		chosen[start] = found{name, f.length}
	}
	for _, start := range present.old.starts() {
		if err := volume.UnlessMissing(fsys.Remove(present.old[start].path)); err != nil {
			return err
		}
	}
	return volume.UnlessMissing(fsys.SyncDir(dir))
}

func fileName(dir string, start int64) string { return path.Join(dir, mappedfile.SegmentName(start)) }
