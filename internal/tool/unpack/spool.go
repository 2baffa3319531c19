package unpack

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sort"

	"github.com/rocketstore/rocketstore/internal/engine/newdir"
	"github.com/rocketstore/rocketstore/internal/sys/sparse"
)

// spool is a temporary file whose zeros take no space, on any file system. After the last write, goroutines may share it.
type spool struct {
	file       *os.File
	named      bool // Windows cannot remove an open file
	extents    []extent
	size       int64
	used, room int64 // bytes of the file
}

// extent is a run of bytes that starts at an offset of the spool, and at another of its file.
type extent struct{ at, stored, size int64 }

var errNoRoom = errors.New("that would take more than half of the free space: name a larger folder in TMPDIR (TMP on Windows)")

func newSpool() (*spool, error) {
	f, err := os.CreateTemp("", "storectl-*.tar")
	if err != nil {
		return nil, fmt.Errorf("%w: name a writable folder in TMPDIR (TMP on Windows)", err)
	}
	return &spool{file: f, named: os.Remove(f.Name()) != nil, room: room()}, nil
}

// room returns the bytes that unpacking may take. A broker may need the same disk.
func room() int64 { return newdir.FreeSpace(os.TempDir()) / 2 }

func noRoom() error { return &fs.PathError{Op: "unpack into", Path: os.TempDir(), Err: errNoRoom} }

// Write appends bytes.
func (s *spool) Write(p []byte) (int, error) {
	const minHole = 4096 // bounds the number of extents
	n := int64(len(p))
	if n < minHole || !sparse.AllZero(p) {
		if s.used+n > s.room {
			return 0, noRoom()
		}
		if _, err := s.file.Write(p); err != nil {
			return 0, err
		}
		if last := len(s.extents) - 1; last >= 0 && s.extents[last].at+s.extents[last].size == s.size {
			s.extents[last].size += n
		} else {
			s.extents = append(s.extents, extent{s.size, s.used, n})
		}
		s.used += n
	}
	s.size += n
	return len(p), nil
}

// ReadAt implements [io.ReaderAt].
func (s *spool) ReadAt(p []byte, at int64) (_ int, err error) {
	if rest := max(0, s.size-at); int64(len(p)) > rest {
		p, err = p[:rest], io.EOF
	}
	clear(p)
	end := at + int64(len(p))
	for _, e := range s.extents[sort.Search(len(s.extents), func(i int) bool { return s.extents[i].at+s.extents[i].size > at }):] {
		if e.at >= end {
			break
		}
		from, to := max(at, e.at), min(end, e.at+e.size)
		if _, err := s.file.ReadAt(p[from-at:to-at], e.stored+from-e.at); err != nil {
			return 0, err
		}
	}
	return len(p), err
}

// close frees the space.
func (s *spool) close() error {
	err := s.file.Close()
	if s.named {
		err = errors.Join(err, os.Remove(s.file.Name()))
	}
	return err
}
