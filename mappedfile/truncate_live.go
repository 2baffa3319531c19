package mappedfile

import (
	"errors"
	"io"
	"os"

	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// TruncateLive is [Queue.TruncateAfter] for a queue that has readers. It replaces the segment that holds off with a
// shortened copy, so existing views keep their bytes. After a crash the queue ends at off, at its old end, or at a
// segment boundary between them. The disk needs room for one more segment.
//
// Windows cannot replace or remove a mapped file. There a truncation waits ten seconds for the views of such a file, and then fails.
func (q *Queue) TruncateLive(off int64) error { return q.truncate(off, q.replaceWithPrefix) }

// Fail makes all later writes and syncs fail, as a failed sync does.
func (q *Queue) Fail(cause error) { q.failed.CompareAndSwap(nil, &cause) }

// replaceWithPrefix atomically replaces the file of s with one that has only its first n bytes, followed by zeros.
func (q *Queue) replaceWithPrefix(s *segment, n int64) error {
	fsys, aside, err := placeAside(q.fsys, s.name)
	if err != nil {
		return err
	}
	if err := q.copyPrefix(s, n, fsys, aside); err != nil {
		_ = fsys.Remove(aside) // otherwise RemoveAside does it
		return err
	}
	if err := s.whenUnpinned(cutPatience, func() error { return fsys.Rename(aside, s.name) }); err != nil {
		return err
	}
	return q.syncDir()
}

// copyPrefix durably writes the first n bytes of s to a new file of the segment size.
func (q *Queue) copyPrefix(s *segment, n int64, fsys FS, name string) (err error) {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer h.release()
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, filePerm)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	s.whole, s.reserved = false, nil
	s.forgetLead()
	if err := f.Truncate(q.opts.SegmentSize); err != nil {
		return err
	}
	if err := q.reserveBlocks(s, f); err != nil {
		return err
	}
	if _, err := io.Copy(io.NewOffsetWriter(f, 0), io.NewSectionReader(h.file, 0, n)); err != nil {
		return err
	}
	return f.Sync()
}

// placeAside returns a file layer and a temporary name in it that can be renamed to name.
func placeAside(fsys FS, name string) (FS, string, error) {
	dir := osDirOf(fsys, name)
	if dir == nil {
		return fsys, osfs.AsideName(name), nil
	}
	aside, err := dir.Aside(name)
	return osFS{dir}, aside, err
}
