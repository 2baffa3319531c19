package restore

import (
	"context"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/saved"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/fileinfo"
)

// FS shows a point as a store that has crashed and has no queues. Its files fetch with ctx, and keep one pack and about
// one kept file in memory.
func FS(ctx context.Context, l *history.Listing, at Point) (fs.FS, error) {
	h, err := choose(ctx, l, at)
	if err != nil {
		return nil, err
	}
	p, err := newPlan(ctx, h, at)
	if err != nil {
		return nil, err
	}
	return newView(ctx, h, p.state, p.start, p.end), nil
}

func choose(ctx context.Context, l *history.Listing, at Point) (*history.History, error) {
	if err := at.check(); err != nil {
		return nil, err
	}
	return l.ChooseAt(ctx, at.History, at.untilMillis())
}

// Whole is [FS] for all packs of a history, and its newest state. Gaps are zeros or missing segments.
func Whole(ctx context.Context, h *history.History) (fs.FS, error) {
	span := history.SpanOf(h.Packs)
	states := slices.Clone(h.StatesIn(span))
	slices.Reverse(states)
	_, s, err := firstState(ctx, h, states, h.Owns)
	if s == nil && err == nil {
		s, err = settingsOnly(ctx, h)
	}
	if err != nil {
		return nil, err
	}
	return newView(ctx, h, s, span.From, span.To), nil
}

// view holds the files and folders by their paths.
type view map[string]*node

type node struct {
	info     fs.FileInfo
	open     func() io.ReaderAt // nil for a folder
	children map[string]fs.DirEntry
}

func newView(ctx context.Context, h *history.History, s *saved.State, start, end int64) view {
	v := view{".": {info: fileinfo.Folder("."), children: map[string]fs.DirEntry{}}}
	cache := &keptParts{parts: map[keptPart][]byte{}}
	for _, f := range s.Files {
		switch {
		case f.Folder:
			v.folder(f.Name)
		case f.Name == layout.KeptList: // each lookup opens it
			list := f.Reader(h.Fetch(ctx))
			v.file(f.Name, f.Size, func() io.ReaderAt { return list })
		case f.IsKept():
			v.file(f.Name, f.Size, func() io.ReaderAt { return f.Reader(cache.fetcher(f.Name, h.Fetch(ctx))) })
		default:
			v.file(f.Name, f.Size, func() io.ReaderAt { return f.Reader(h.Fetch(ctx)) })
		}
	}
	v.file(layout.Abort, 0, func() io.ReaderAt { return strings.NewReader("") })
	v.folder(layout.CommitLog)
	log := &packedLog{ctx: ctx, h: h, start: start, end: end}
	for _, p := range h.Between(start, end) {
		v.file(history.SegmentFile(p.From, s.SegmentSize), s.SegmentSize, func() io.ReaderAt {
			return io.NewSectionReader(log, p.From-p.From%s.SegmentSize, s.SegmentSize)
		})
	}
	return v
}

func (v view) file(name string, size int64, open func() io.ReaderAt) {
	v.add(name, &node{info: fileinfo.File(path.Base(name), size), open: open})
}

func (v view) folder(name string) *node {
	if v[name] == nil || v[name].children == nil {
		v.add(name, &node{info: fileinfo.Folder(path.Base(name)), children: map[string]fs.DirEntry{}})
	}
	return v[name]
}

func (v view) add(name string, n *node) {
	if name != "." {
		v.folder(path.Dir(name)).children[name] = fs.FileInfoToDirEntry(n.info)
		v[name] = n
	}
}

// Open implements fs.FS.
func (v view) Open(name string) (fs.File, error) {
	n := v[name]
	switch {
	case n == nil:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	case n.open != nil:
		return fileinfo.Open(n.info, io.NewSectionReader(n.open(), 0, n.info.Size())), nil
	}
	return fileinfo.OpenFolder(n.info, slices.Collect(maps.Values(n.children))), nil
}

// packedLog reads a range of a history by physical offsets. All other bytes are zeros.
type packedLog struct {
	ctx        context.Context //nolint:containedctx // ReadAt takes none
	start, end int64
	mu         sync.Mutex
	h          *history.History
}

func (l *packedLog) ReadAt(b []byte, at int64) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(b)
	from, to := max(at, l.start), min(at+int64(len(b)), l.end)
	for _, p := range l.h.Between(from, to) {
		log, err := l.h.Read(l.ctx, p)
		if err != nil {
			return 0, err
		}
		first := max(from, p.From)
		copy(b[first-at:to-at], log[first-p.From:])
	}
	return len(b), nil
}
