package mappedfile

import (
	"errors"
	"os"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// createFile creates a segment's file and reserves its blocks, or reuses an all-zero file from an earlier failure. On
// failure it removes a file that it created.
func (q *Queue) createFile(s *segment) (File, error) {
	f, err := q.fsys.OpenFile(s.name, os.O_RDWR, 0)
	made := isNotExist(err)
	if made {
		f, err = q.createSized(s.name)
	}
	if err != nil {
		return nil, err
	}
	if !made {
		err = q.reuseZeroFile(s, f)
	}
	if err == nil {
		err = q.reserveBlocks(s, f)
	}
	if err == nil {
		return f, nil
	}
	err = errors.Join(err, f.Close())
	if made {
		err = errors.Join(err, q.discard(s.name))
	}
	return nil, err
}

// discard removes a closed file whose creation has failed. If the file stays, discard makes it durable or fails the queue. An opening
// after a clean stop takes each segment for durable, and a power cut would then take the records that were synced into this one.
func (q *Queue) discard(name string) error {
	stays := q.fsys.Remove(name)
	if stays == nil || isNotExist(stays) {
		return stays
	}
	f, err := q.fsys.OpenFile(name, os.O_RDWR, 0)
	if err == nil {
		err = f.Sync()
		err = errors.Join(err, f.Close())
	}
	if err == nil {
		err = q.syncDir()
	}
	if err != nil && !isNotExist(err) {
		return errors.Join(stays, q.fail(err))
	}
	return stays
}

// createSized creates a sparse file of the segment size. It sets the length under a temporary name, because RocketMQ 4.x
// refuses the short file that a kill could otherwise leave. If the directory is on another disk than the store's root, a
// rename is impossible and the file is created in place.
func (q *Queue) createSized(name string) (File, error) {
	aside := osfs.AsideName(name)
	f, err := q.openSized(aside)
	if err == nil {
		if f, err = q.renameOpen(f, aside, name); err == nil {
			return f, nil
		}
		if left := q.fsys.Remove(aside); !isNotExist(left) && left != nil {
			return nil, errors.Join(err, left)
		}
	}
	if !errors.Is(err, syscall.EXDEV) && !errors.Is(err, syscall.ENOSPC) { // only the root's disk may be full
		return nil, err
	}
	return q.openSized(name)
}

// renameOpen renames a new file and returns it open. After a failure it is closed, and does not have the new name.
func (q *Queue) renameOpen(f File, from, to string) (File, error) {
	if !inuse.Pins(q.fsys) {
		if err := q.fsys.Rename(from, to); err != nil {
			return nil, errors.Join(err, f.Close())
		}
		return f, nil
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	if err := q.fsys.Rename(from, to); err != nil {
		return nil, err
	}
	f, err := q.fsys.OpenFile(to, os.O_RDWR, 0)
	if err != nil {
		return nil, errors.Join(err, q.discard(to))
	}
	return f, nil
}

// openSized creates an all-zero file of the segment size.
func (q *Queue) openSized(name string) (File, error) {
	f, err := q.fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, filePerm)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err == nil && size > 0 { // a killed process left it
		err = f.Truncate(0)
	}
	if err == nil {
		err = f.Truncate(q.opts.SegmentSize)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), q.discard(name))
	}
	return f, nil
}

// reuseZeroFile sets an existing file to the segment size, provided that it holds only zeros.
func (q *Queue) reuseZeroFile(s *segment, f File) error {
	size, err := f.Size()
	if err != nil {
		return err
	}
	if lo, _, err := findNonZero(f, s.name, 0, size); err != nil || lo >= 0 {
		return errors.Join(err, &CorruptError{File: s.name, Offset: max(lo, 0), Err: errors.New("file exists and is not empty")})
	}
	return f.Truncate(q.opts.SegmentSize)
}

// reserveBlocks applies Options.Reserve to a new segment.
func (q *Queue) reserveBlocks(s *segment, f File) error {
	if q.opts.Reserve == ReserveStep || q.scarce.Load() {
		return nil
	}
	n := q.FirstBlocks()
	if err := s.allocate(f, 0, n); err != nil {
		return s.reserveError(err)
	}
	s.whole = n == q.opts.SegmentSize
	s.blocksEnd.Store(n)
	if q.opts.Reserve == ReserveZero {
		if err := writeZeros(f, 0, q.opts.SegmentSize, nil); err != nil {
			return err
		}
		return f.Sync()
	}
	return nil
}
