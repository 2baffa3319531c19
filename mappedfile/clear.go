package mappedfile

import (
	"fmt"
	"path"
)

// Clear durably removes all segments, oldest first, and then the directory if it is empty. The queue restarts at off, as
// after [Queue.Begin]. Views stay valid.
//
// Clear must not run concurrently with other writes, and it refuses a queue with Options.Ahead. After a failure, the next
// Open finds the remaining files.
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
		if err := q.removeFile(s, ErrOutOfRange); err != nil {
			return q.fail(fmt.Errorf("clear %s: %w", q.dir, err))
		}
	}
	q.setPositions(off, off)
	if err := q.removeDir(); err != nil {
		return q.fail(fmt.Errorf("clear %s: %w", q.dir, err))
	}
	return nil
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
