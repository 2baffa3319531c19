package commitlog

import "github.com/rocketstore/rocketstore/mappedfile"

// DeleteBefore removes the segments that end at or before offset, oldest first, and returns their names. It keeps the
// segment being written. Each removal is durable before the next starts, and views stay valid. Appends wait meanwhile, so
// delete many segments one call at a time.
func (l *Log) DeleteBefore(offset int64) ([]string, error) {
	l.appendMu.Lock()
	defer l.appendMu.Unlock()
	if l.closed {
		return nil, mappedfile.ErrClosed
	}
	return l.queue.DeleteBefore(offset)
}
