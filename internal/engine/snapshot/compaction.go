package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// maxPinned is about how many files of compaction logs are open at once.
const maxPinned = 512

// heldCompaction holds each compaction log as of one moment. That moment follows the start of the backup's commit log, so every
// message is in one of the two. It precedes the end, so no value has given way to a message that the backup lacks.
type heldCompaction struct {
	queues    []heldQueue
	files     int
	positions archive.Positions
	begun     bool // the backup has some of the logs, so it cannot start again
}

type heldQueue struct {
	*archive.PinnedQueue
	newest compactlog.File // later appends are left out
}

func (s *copier) holdCompaction(ctx context.Context, h *heldCompaction) error {
	if s.scope == stateWithoutArchives {
		return nil
	}
	h.positions = archive.Positions{}
	dir, err := archive.OpenPinned(s.from.FS())
	if err != nil {
		return err
	}
	for _, n := range dir.Queues() {
		if h.files > maxPinned {
			err = s.copyQueues(ctx, h)
		}
		if err = cmp.Or(err, ctx.Err()); err == nil {
			err = h.hold(dir, n)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (h *heldCompaction) hold(dir *archive.PinnedDir, n compactlog.Name) error {
	files, err := dir.Pin(n)
	if err != nil {
		return err
	}
	h.queues, h.files = append(h.queues, heldQueue{PinnedQueue: files}), h.files+len(files.Files)
	l, err := dir.Open(n)
	if errors.Is(err, mappedfile.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return nil // no broker runs on such files, and the backup gets them as they are
	} else if err != nil {
		return err
	}
	q := &h.queues[len(h.queues)-1]
	if pairs := l.Files(); len(pairs) > 0 {
		q.newest = pairs[len(pairs)-1]
	}
	q.Drop(func(name string) bool { return q.IsLive(name) && path.Base(name) > path.Base(q.newest.Log) })
	h.positions[n] = l.Covered()
	return l.Close()
}

func (h *heldCompaction) close() {
	for _, q := range h.queues {
		q.Close()
	}
	h.queues, h.files = nil, 0
}

func (s *copier) copyCompaction(ctx context.Context, h *heldCompaction) error {
	if err := s.copyQueues(ctx, h); err != nil || len(h.positions) == 0 {
		return err
	}
	text := h.positions.Text()
	return s.copyWhole(compactlog.PositionFile, &File{Reader: bytes.NewReader(text), Size: int64(len(text))})
}

// copyQueues copies and releases the held files. They are never shared, because a store writes them in place.
func (s *copier) copyQueues(ctx context.Context, h *heldCompaction) error {
	defer h.close()
	h.begun = true
	for _, q := range h.queues {
		for folder := range q.Folders {
			if err := s.to.Mkdir(folder); err != nil {
				return err
			}
		}
		for name, f := range q.Files {
			size, err := f.Size()
			if err := cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			n := size
			switch name {
			case q.newest.Log:
				n = q.newest.Bytes
			case q.newest.Units:
				n = int64(q.newest.Records) * compactlog.UnitSize
			}
			if _, err := s.copyBytes(name, &File{Reader: f}, min(n, size), size); err != nil {
				return err
			}
		}
	}
	return nil
}
