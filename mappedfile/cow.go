package mappedfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
)

// copiesOnWrite reports whether f is on a file system that needs new blocks to overwrite old ones, such as btrfs.
// Reserving blocks does not protect writes there: any write can find the disk full.
func copiesOnWrite(f File) bool {
	c, ok := f.(interface{ CopiesOnWrite() bool })
	return ok && c.CopiesOnWrite()
}

// measurer is a [File] that knows how full its file system is.
type measurer interface{ Usage() (Usage, error) }

// lacksRoom reports whether the file system of f may be too full for one page of the page cache. Such a page can be far
// larger than the blocks that were reserved, and a write fault needs blocks for all of it.
func lacksRoom(f File) bool {
	m, ok := f.(measurer)
	if !ok {
		return false
	}
	u, err := checked(m.Usage())
	page := int64(os.Getpagesize())
	largest := page * page / 8 // what one page table maps: 2 MiB with pages of 4 KiB
	return err == nil && u.Total-u.Used < 2*largest
}

// WriteFault explains the error of a write to a mapping of f that is size bytes long. A full disk can cause a fault despite
// reserved blocks. If the file still has its length, and its file system has no room or copies on write, the result matches
// syscall.ENOSPC as well as [ErrFault]. The write may then be repeated. Other errors are returned unchanged.
func WriteFault(f File, size int64, err error) error {
	if !errors.Is(err, ErrFault) {
		return err
	}
	if have, sizeErr := f.Size(); sizeErr != nil || have < size {
		return err
	}
	switch {
	case copiesOnWrite(f):
		return fmt.Errorf("%w: on a copy-on-write file system this usually means: %w", err, syscall.ENOSPC)
	case lacksRoom(f):
		return fmt.Errorf("%w: %w", err, syscall.ENOSPC)
	}
	return err
}

// writeAtEnd is write for an append at off. It erases what a failed write left in the file.
func (q *Queue) writeAtEnd(s *segment, b []byte, off int64, head int) error {
	err := q.write(s, b, off-s.start, head)
	if err != nil {
		q.tornEnd = off + int64(len(b))
		_ = q.eraseTorn() // the next append and Close try again
	}
	return err
}

// eraseTorn zeroes the remains of a failed append, which a shorter append would leave after the end. It writes only
// sectors that hold something, the last one first: after an interruption, zeros before records would look like damage.
// The caller holds mu.
func (q *Queue) eraseTorn() error {
	at := q.Written()
	if s := q.find(at); s != nil && at < q.tornEnd {
		h, err := s.acquire()
		if err != nil {
			return err
		}
		defer h.release()
		const sectorSize = 512
		sector := make([]byte, sectorSize)
		for from, pos := at-s.start, min(q.tornEnd, s.end())-s.start; pos > from; {
			b := sector[:min((pos-1)%sectorSize+1, pos-from)]
			pos -= int64(len(b))
			if _, err := h.file.ReadAt(b, pos); errors.Is(err, io.EOF) {
				continue // the file was cut short
			} else if err != nil {
				return err
			}
			if slices.Max(b) != 0 {
				clear(b)
				if err := q.write(s, b, pos, 0); err != nil {
					return err
				}
				q.markDirty(s, pos, len(b)) // the remains may have reached the disk
			}
		}
	}
	q.tornEnd = 0
	return nil
}
