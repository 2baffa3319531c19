package txstate

import (
	"cmp"
	"fmt"
	"iter"

	"github.com/google/btree"

	"github.com/rocketstore/rocketstore/mappedfile"
)

const (
	// loadStep is how many records one search for open transactions reads while it holds the lock: well under a millisecond.
	loadStep = 1 << 16
	// batch is how many records an iteration copies at a time while it holds the lock.
	batch = 64
)

// All yields only the open transactions, while [Table.Records] also yields the ended ones. It yields the records whose state is
// prepared, in order from a number on. It holds no lock while the caller works. Its cost depends on the open transactions only,
// except that each record which was there when the table was opened is read once. A record that is resolved during the iteration
// may or may not be yielded. A record that cannot be read is yielded with the error, and the iteration goes on.
func (t *Table) All(from int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		var numbers [batch]int64
		var found [batch]result
		for {
			n, more, err := t.openFrom(from, numbers[:0], found[:0])
			if err != nil {
				yield(Entry{Number: from}, err)
				return
			}
			for _, f := range found[:n] {
				if !yield(f.Entry, f.err) {
					return
				}
				from = f.Number + 1
			}
			if !more {
				return
			}
		}
	}
}

// result is a record, or the error of reading it.
type result struct {
	Entry
	err error
}

// openFrom copies the next open records into found and reads unknown records if necessary. More reports whether there may be
// more.
func (t *Table) openFrom(from int64, numbers []int64, found []result) (n int, more bool, err error) {
	t.mu.RLock()
	numbers = t.set.collect(from, numbers)
	known := t.set.all()
	found = t.readAll(numbers, found)
	t.mu.RUnlock()
	if len(numbers) == 0 && !known {
		return 0, true, t.load()
	}
	return len(found), len(numbers) > 0 || !known, nil
}

// readAll reads the records with ascending numbers and maps each file once. The caller holds mu.
func (t *Table) readAll(numbers []int64, found []result) []result {
	for len(numbers) > 0 {
		first := numbers[0]
		v, err := t.files.ViewFrom(first * RecordSize)
		n := 0
		if err == nil {
			err = mappedfile.Guard(v.File(), func() error {
				for b := v.Bytes(); n < len(numbers); n++ {
					at := (numbers[n] - first) * RecordSize
					if at+RecordSize > int64(len(b)) {
						break
					}
					f := result{Entry: Entry{numbers[n], decode(b[at:])}}
					if !f.possible() {
						f.err = t.corrupt(v.File(), f.Number, f.Record)
					}
					found = append(found, f)
				}
				return nil
			})
			v.Release()
		}
		if n == 0 || err != nil {
			err = readFailed(numbers[n], cmp.Or(err, mappedfile.ErrOutOfRange))
			found = append(found, result{Entry{Number: numbers[n]}, err})
			n++
		}
		numbers = numbers[n:]
	}
	return found
}

// loadAll reads all unknown records. It releases the lock between the steps.
func (t *Table) loadAll() error {
	for {
		t.mu.RLock()
		known := t.set.all()
		t.mu.RUnlock()
		if known {
			return nil
		}
		if err := t.load(); err != nil {
			return err
		}
	}
}

// FindByOffset returns the number of the open transaction whose prepared message lies at a commit log offset, the lowest number if
// there are several, or [ErrNotFound]. The first call reads all open transactions, later ones take O(log n). It serves answers of
// producers that carry a number from before the table was renumbered.
func (t *Table) FindByOffset(commitOffset int64) (number int64, err error) {
	if err := t.loadAll(); err != nil {
		return 0, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.set.places == nil {
		t.set.places = btree.NewG(degree, place.less)
		t.set.numbers.Ascend(func(n int64) bool {
			r, readErr := t.read(n)
			if readErr == nil {
				t.set.places.ReplaceOrInsert(place{r.CommitOffset, n})
			}
			return true
		})
	}
	number = -1
	t.set.places.AscendGreaterOrEqual(place{commitOffset, 0}, func(p place) bool {
		if p.commitOffset == commitOffset {
			number = p.number
		}
		return false
	})
	if number < 0 {
		return 0, fmt.Errorf("open transaction of the message at %d: %w", commitOffset, ErrNotFound)
	}
	return number, nil
}

// Records yields all records from a number on, in order, including resolved ones and fillers. It holds no lock while the caller
// works. An impossible record is yielded with a [*mappedfile.CorruptError], and the iteration goes on.
func (t *Table) Records(from int64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		var found [batch]result
		for from = max(from, 0); ; {
			next, n, err := t.recordsFrom(from, found[:0])
			if err != nil {
				yield(Entry{Number: from}, err)
				return
			}
			for _, f := range found[:n] {
				if !yield(f.Entry, f.err) {
					return
				}
			}
			if next == from {
				return
			}
			from = next
		}
	}
}

// recordsFrom copies up to a batch of records from a number on into found. It returns the next number, which is from itself at
// the end.
func (t *Table) recordsFrom(from int64, found []result) (next int64, n int, err error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	from, v, err := t.viewFrom(from)
	if err != nil || from >= t.next() {
		return from, 0, err
	}
	defer v.Release()
	err = mappedfile.Guard(v.File(), func() error {
		for b := v.Bytes(); len(b) >= RecordSize && len(found) < cap(found); b = b[RecordSize:] {
			number := from + int64(len(found))
			f := result{Entry: Entry{number, decode(b)}}
			if !f.possible() {
				f.err = t.corrupt(v.File(), number, f.Record)
			}
			found = append(found, f)
		}
		return nil
	})
	return from + int64(len(found)), len(found), err
}

// viewFrom returns a view of the records from the first number at or after from that is in a file. At the end of the table the
// number is Next and the view is empty. The caller holds mu.
func (t *Table) viewFrom(from int64) (int64, mappedfile.View, error) {
	return t.files.ViewNext(max(from, t.first()), t.next())
}

// load reads the next unknown records and adds the open ones to the set.
func (t *Table) load() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.set.all() {
		return nil
	}
	return t.loadLocked()
}

// loadLocked is load for a caller that holds mu and knows that there are unknown records.
func (t *Table) loadLocked() error {
	from, v, err := t.viewFrom(t.set.loaded)
	if err != nil {
		return fmt.Errorf("look for open transactions: %w", err)
	}
	if from >= t.set.tail {
		t.set.loaded = t.set.tail
		return nil
	}
	defer v.Release()
	damaged := 0
	n := min(int64(len(v.Bytes()))/RecordSize, loadStep, t.set.tail-from)
	err = mappedfile.Guard(v.File(), func() error {
		damaged = t.addOpen(from, v.Bytes()[:n*RecordSize])
		return nil
	})
	if err != nil {
		return fmt.Errorf("look for open transactions: %w", err)
	}
	t.set.loaded = from + n
	if damaged > 0 {
		t.files.Logger.Warn("impossible transaction records", "file", v.File(), "records", damaged)
	}
	return nil
}

// addOpen adds the open transactions among the records in b to the set. From is the number of the first record. It returns
// the number of impossible records.
func (t *Table) addOpen(from int64, b []byte) (damaged int) {
	for i := int64(0); len(b) >= RecordSize; i, b = i+1, b[RecordSize:] {
		r := decode(b)
		if !r.possible() {
			damaged++
		} else if r.State == Prepared {
			t.set.add(from+i, r.CommitOffset)
		}
	}
	return damaged
}
