package txstate

import (
	"fmt"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Repair corrects the lengths of files that a crash left: it extends a short last file with zeros and removes an empty one. It
// returns what it did.
func (t *Table) Repair() ([]mappedfile.Notice, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.files.Repair()
}

// TruncateAfter ends the table at a number: it removes that record and all later ones from the disk and makes the removal
// durable. A number at or after Next removes only bytes after the end that belong to no record. A number at or before the first
// record removes all files, and the table then begins at that number.
func (t *Table) TruncateAfter(number int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.truncate(number)
}

// RemoveAll deletes all files, so that the table can be built again from any number.
func (t *Table) RemoveAll() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.truncate(0); err != nil {
		return err
	}
	return t.begin(0)
}

// truncate is TruncateAfter for a caller that holds mu.
func (t *Table) truncate(number int64) error {
	number = max(0, min(number, t.next()))
	first := t.first()
	if number <= first {
		if err := t.files.TruncateAfter(0); err != nil {
			return fmt.Errorf("remove all transaction records: %w", err)
		}
		return t.begin(number)
	}
	if err := t.files.TruncateAfter(t.files.CutAt(number)); err != nil {
		return fmt.Errorf("remove transaction records from %d on: %w", number, err)
	}
	t.set.dropFrom(number)
	return nil
}

// DeleteBefore deletes the files whose messages are no longer in the commit log, which now begins at logStart. It deletes from
// the oldest file on and never the last file. A file with an open transaction whose message is still in the log stays, and so do
// all files after it. It returns the names of the deleted files.
func (t *Table) DeleteBefore(logStart int64) ([]string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	expired, err := t.expired(logStart)
	if err != nil || len(expired) == 0 {
		return nil, err
	}
	cut := expired[len(expired)-1].Start + t.files.SegmentSize()
	names, err := t.files.DeleteBefore(cut)
	if n := t.set.dropBelow(t.first()); n > 0 {
		t.files.Logger.Warn("open transactions were deleted with their messages", "records", n, "files", len(names))
	}
	if err != nil {
		return names, fmt.Errorf("delete transaction records before %d: %w", cut/RecordSize, err)
	}
	return names, nil
}

// DeletableBefore lists the files that [Table.DeleteBefore] would delete.
func (t *Table) DeletableBefore(logStart int64) ([]mappedfile.SegmentInfo, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.expired(logStart)
}

// expired is DeletableBefore for a caller that holds mu.
func (t *Table) expired(logStart int64) ([]mappedfile.SegmentInfo, error) {
	return t.files.Expired(logStart, func(first, end int64) (bool, error) { return t.needed(first, end, logStart) })
}

// needed reports whether an open record from first up to end has a message at or after logStart. That happens only if offsets do
// not ascend with numbers, as in a table where recovery had to give conflicting records new numbers.
func (t *Table) needed(first, end, logStart int64) (needed bool, err error) {
	for !t.set.all() && t.set.loaded < end {
		if err := t.loadLocked(); err != nil {
			return false, err
		}
	}
	t.set.numbers.AscendRange(first, end, func(n int64) bool {
		var r Record
		r, err = t.read(n)
		needed = err == nil && r.CommitOffset >= logStart
		return err == nil && !needed
	})
	return needed, err
}
