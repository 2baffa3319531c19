package mappedfile

import (
	"fmt"
	"path"

	"github.com/rocketstore/rocketstore/internal/sys/inuse"
	"github.com/rocketstore/rocketstore/mappedfile/internal/osfs"
)

// Clear durably removes all segments, and unlike [Queue.Destroy] leaves the queue open. It removes the oldest first, and then the
// directory if it is empty. The queue restarts at off, as after [Queue.Begin]. Views stay valid.
//
// Clear must not run concurrently with other writes, and it refuses a queue with Options.Ahead. After a failure the queue
// is empty too, and the next Open finds the remaining files. A failure is final, except for a lack of descriptors or a file
// in use: the next Clear or append then removes the files.
func (q *Queue) Clear(off int64) error {
	q.syncMu.Lock()
	defer q.syncMu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := q.writable(); err != nil {
		return err
	}
	if off < 0 || q.opts.Ahead {
		return fmt.Errorf("%w: %s cannot be cleared to %d", ErrOutOfRange, q.dir, off)
	}
	for _, s := range q.list() {
		q.remove(s)
		q.expire(s)
	}
	q.setPositions(off, off)
	err := q.removeExpired()
	if err == nil {
		err = q.removeDir()
	}
	switch {
	case err == nil:
		return nil
	case osfs.LacksFiles(err), inuse.Is(err):
		return fmt.Errorf("clear %s: %w", q.dir, err)
	}
	return q.fail(fmt.Errorf("clear %s: %w", q.dir, err))
}

// removeDir removes the directory if it is empty. The caller holds mu and has removed all segments.
func (q *Queue) removeDir() error {
	entries, err := q.fsys.ReadDir(q.dir)
	if isNotExist(err) {
		q.dirExists = false
		return nil
	}
	if err != nil || len(entries) > 0 {
		return err
	}
	if err := q.fsys.Remove(q.dir); err != nil {
		return err
	}
	q.dirExists = false
	return q.fsys.SyncDir(path.Dir(q.dir))
}
