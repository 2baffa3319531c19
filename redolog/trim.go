package redolog

import (
	"fmt"
	"slices"
	"sort"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Repair corrects the lengths of files that a crash left: it extends a short last file with zeros and removes an empty one. It
// returns what it did.
func (l *Log) Repair() ([]mappedfile.Notice, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.files.Repair()
}

// TruncateAfter ends the log at an index: it removes that unit and all later ones from the disk and makes the removal durable.
// An index at or after the end removes only bytes after the end that belong to no unit.
func (l *Log) TruncateAfter(index int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.truncate(index)
}

// TruncateFrom removes the units whose messages lie at or after physicalOffset, where the commit log was cut. Otherwise Append
// would skip later units with lower offsets. It also removes bytes after the end that belong to no unit, and returns the number
// of units removed.
func (l *Log) TruncateFrom(physicalOffset int64) (removed int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, next := l.Bounds()
	cut, err := l.search(physicalOffset)
	if err != nil {
		return 0, err
	}
	return next - cut, l.truncate(cut)
}

// RemoveAll deletes all files, so that the log can be built again.
func (l *Log) RemoveAll() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.truncate(0)
}

// truncate is TruncateAfter for a caller that holds mu.
func (l *Log) truncate(index int64) error {
	first, next := l.Bounds()
	at := int64(0) // all files, so that the log starts again
	if index = min(index, next); index > first {
		at = l.files.CutAt(index)
	}
	if err := l.files.TruncateAfter(at); err != nil {
		return fmt.Errorf("remove redo log units from %d on: %w", at/UnitSize, err)
	}
	return l.readLast()
}

// search returns the index of the first unit whose message lies at or after physicalOffset. Offsets ascend.
func (l *Log) search(physicalOffset int64) (int64, error) {
	first, next := l.Bounds()
	for _, s := range slices.Backward(l.files.Segments()) {
		start := s.Start / UnitSize
		if start >= next {
			continue
		}
		var n int64
		err := l.files.Read(s, func(b []byte) {
			units := min(int64(len(b)/UnitSize), next-start)
			n = int64(sort.Search(int(units), func(i int) bool {
				return decode(b[i*UnitSize:]).PhysicalOffset >= physicalOffset
			}))
		})
		if err != nil || n > 0 {
			return start + n, err
		}
	}
	return first, nil
}

// DeleteBefore deletes the files whose messages are no longer in the commit log, which now begins at logStart. It deletes from
// the oldest file on and never the last file. It returns the names of the deleted files.
func (l *Log) DeleteBefore(logStart int64) ([]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	expired, err := l.files.Expired(logStart, nil)
	if err != nil || len(expired) == 0 {
		return nil, err
	}
	cut := expired[len(expired)-1].Start + l.files.SegmentSize()
	names, err := l.files.DeleteBefore(cut)
	if err != nil {
		return names, fmt.Errorf("delete redo log units before %d: %w", cut/UnitSize, err)
	}
	return names, nil
}

// DeletableBefore lists the files that [Log.DeleteBefore] would delete.
func (l *Log) DeletableBefore(logStart int64) ([]mappedfile.SegmentInfo, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.files.Expired(logStart, nil)
}
