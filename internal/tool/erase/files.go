package erase

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/index"
	"github.com/rocketstore/rocketstore/internal/format/kept"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
	"github.com/rocketstore/rocketstore/internal/text/mapfail"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// area is a part of the directory. Its value is the kind of the copies there.
type area string

const (
	inLog        area = "stale"
	inCompaction area = "compaction"
	inTiered     area = "tiered"
	inLost       area = layout.LostAndFound
	elsewhere    area = "" // searched, but never changed
)

// file is a file that may hold text of messages.
type file struct {
	name    string
	outside string // its path in Plan.outside, if it lies there
	info    fs.FileInfo
	area    area
	base    int64      // physical offset of a segment of the log, or -1
	raw     bool       // it holds nothing but bytes of a log
	kept    *kept.File // nil unless the list of kept files has it

	chosen  []span // the pieces to change
	remains []span // the damaged records and scraps that are not known as copies, and the records with last errors
}

// isLive reports whether a piece lies at its physical offset, or has kept that offset in a kept file.
func (f *file) isLive(in *piece) bool {
	if in.condition == scrap {
		return false
	}
	return f.kept != nil || f.base >= 0 && in.rec.PhysicalOffset == f.base+int64(in.at)
}

func areaOf(name string) area {
	switch top, _, _ := strings.Cut(name, "/"); {
	case top == layout.LostAndFound || top == layout.OwnLostAndFound:
		return inLost
	case top == path.Dir(name) && (top == derive.CommitLogDir || derive.IsNumberedLogFolder(top)):
		return inLog
	case strings.HasPrefix(name, compactlog.LogRoot+"/"), strings.HasPrefix(name, compactlog.OwnRoot+"/") && path.Base(path.Dir(name)) == "log":
		return inCompaction
	case path.Base(path.Dir(name)) == string(tiered.Records):
		return inTiered
	}
	return elsewhere
}

// holdsOnlyNumbers reports whether a file is a queue or a table of offsets, even if a repair has moved it aside.
func holdsOnlyNumbers(name string) bool {
	if _, moved, ok := strings.Cut(name, "/aside/"); ok && areaOf(name) == inLost {
		name = moved
	}
	top, _, _ := strings.Cut(name, "/")
	_, segment := mappedfile.ParseSegmentName(path.Base(name))
	tables := []string{layout.Queues, layout.Extensions, layout.BatchQueues, layout.Transactions, layout.TimerLog}
	return layout.IsWheel(name) || name == layout.KeptList || segment && slices.Contains(tables, top)
}

// listFiles finds the files of the whole directory.
func (p *Plan) listFiles(ctx context.Context) error {
	rawName := regexp.MustCompile(`^(([0-9a-f]{8})?\d{20}(\.\d+)*(\.delete)?|old\.\d+|compacted\..+\.\d+)$`)
	segments := map[string]fs.FileInfo{}
	for dirs := []string{derive.CommitLogDir, "."}; len(dirs) > 0 && ctx.Err() == nil; dirs = dirs[1:] {
		entries, err := p.fsys.ReadDir(dirs[0])
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !p.excuses(dirs[0], err) {
			return err
		}
		mayChange := dirs[0] == recovery.IndexDir || areaOf(dirs[0]+"/file") != elsewhere
		if err == nil && mayChange {
			p.folders = append(p.folders, dirs[0])
		}
		for _, e := range entries {
			name := path.Join(dirs[0], e.Name())
			info, err := fileinfo.Identified(e)
			_, isIndex := index.ParseFileName(e.Name())
			ofLogOrIndex := areaOf(name) == inLog || name == recovery.IndexDir || isIndex
			switch {
			case err != nil:
				return err
			case name == derive.CommitLogDir, name == recovery.LockFile, name == layout.Reserve, strings.HasPrefix(name, layout.EraseJournal), holdsOnlyNumbers(name):
			case strings.HasPrefix(e.Name(), layout.AsidePrefix) && strings.Count(name, "/") < 2: // Apply removes it
			case e.IsDir():
				dirs = append(dirs, name)
			case holdsKeyHashes(name):
				p.keyHashes = append(p.keyHashes, name)
			case e.Type() == fs.ModeSymlink && ofLogOrIndex:
				return fmt.Errorf("%s is a symbolic link: put its target there, or mount that disk", name)
			case e.Type() == fs.ModeSymlink:
				p.cannotReach(name, "a symbolic link, which is not followed")
			case !e.Type().IsRegular() || info.Size() == 0:
			case isIndex && (dirs[0] == recovery.IndexDir || areaOf(name) == inLost):
				p.indexes = append(p.indexes, &indexFile{name: name, info: info, area: areaOf(name)})
			case os.SameFile(segments[e.Name()], info) && !isLinked(p.fsys, name):
				// A directory of the log lies inside the store, and so has two names.
			default:
				f := &file{name: name, info: info, area: areaOf(name), base: -1}
				f.raw = f.area != elsewhere && rawName.MatchString(e.Name())
				if start, ok := mappedfile.ParseSegmentName(e.Name()); ok && f.area == inLog && segments[e.Name()] == nil {
					f.base, segments[e.Name()] = start, info
				}
				p.files = append(p.files, f)
			}
		}
	}
	return ctx.Err()
}

// excuses reports whether the work can continue without a file or folder, and then records it as unreachable.
func (p *Plan) excuses(name string, err error) bool {
	if !errors.Is(err, fs.ErrPermission) || name == "." || name == recovery.IndexDir || strings.HasPrefix(name, derive.CommitLogDir) {
		return false
	}
	p.cannotReach(name, "no permission to read it")
	return true
}

func isLinked(fsys mappedfile.FS, name string) bool {
	s, ok := fsys.(interface{ Linked(name string) bool })
	return ok && s.Linked(name)
}

// walk visits every piece of every file.
func (p *Plan) walk(ctx context.Context, visit func(*file, *piece)) error {
	for i, f := range p.files {
		p.progress(p.files, i)
		err := p.view(f, func(c contents) error {
			for in := range c.pieces() {
				visit(f, in)
				if ctx.Err() != nil {
					break
				}
			}
			return ctx.Err()
		})
		if err != nil && !p.excuses(f.name, err) {
			return err
		}
	}
	return nil
}

// progress reports that the first files of a list are done.
func (p *Plan) progress(files []*file, n int) {
	if p.opts.Progress == nil {
		return
	}
	var done, total int64
	for i, f := range files {
		total += f.info.Size()
		if i < n {
			done = total
		}
	}
	p.opts.Progress(done, total)
}

// view maps a file while use runs.
func (p *Plan) view(f *file, use func(contents) error) (err error) {
	fsys, name := p.locate(f)
	h, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.Close()) }()
	m, err := h.Map(f.info.Size(), mappedfile.ReadOnly)
	if err != nil {
		return mapfail.Error(name, f.info.Size(), err)
	}
	defer func() { err = errors.Join(err, m.Unmap()) }()
	nextData := func(at int) int {
		if next, known := sparse.NextData(h, int64(at)); known {
			return int(min(next, f.info.Size()))
		}
		return at
	}
	b := m.Bytes()
	if f.kept != nil { // its tables hold only numbers
		b = b[:min(int64(len(b)), f.kept.Bytes)]
	}
	return mappedfile.Guard(f.name, func() error { return use(contents{b, f.base, nextData}) })
}
