package check

import (
	"iter"
	"math"
	"slices"
)

// followWindow is how many items a follower looks ahead.
const followWindow = 256

// follower iterates over items that point into the commit log, in step with a log scan. The items are index entries,
// redo units or batch units. They are in log order unless they are damaged.
type follower[T any] struct {
	next      func() ([]T, error, bool)
	stop      func()
	pointer   func(*T) int64 // physical offset
	unmatched func(T) error  // receives each item that matched no record, in order
	// mark, if not nil, reports whether an item with the pointer math.MaxInt64 is only a separator. Separators go to
	// unmatched.
	mark func(*T) bool
	// ahead, if not nil, sees each batch as soon as it is read.
	ahead  func([]T)
	window []T     // a part of buf
	buf    []T     // holds a full window and one more batch
	at     []int64 // cached pointers of the window's items, a part of atBuf; see BenchmarkCheck
	atBuf  []int64
	used   int   // items of buf that are not zero
	low    int64 // the lowest pointer in the window, unless stale
	stale  bool
	// dropped counts the items already processed.
	dropped int64
	ended   bool
	err     error
}

func follow[T any](seq iter.Seq2[T, error], pointer func(*T) int64, unmatched func(T) error) *follower[T] {
	return followBatches(batches(seq), pointer, unmatched)
}

// followBatches is like follow for batches of up to followWindow items. Each batch is valid until the next.
func followBatches[T any](seq iter.Seq2[[]T, error], pointer func(*T) int64, unmatched func(T) error) *follower[T] {
	f := &follower[T]{pointer: pointer, unmatched: unmatched}
	f.next, f.stop = iter.Pull2(seq)
	return f
}

// batches yields the items of seq up to followWindow at a time, since each step of iter.Pull2 costs more than an item. A
// batch is valid until the next.
func batches[T any](seq iter.Seq2[T, error]) iter.Seq2[[]T, error] {
	return func(yield func([]T, error) bool) {
		batch := make([]T, 0, followWindow)
		for item, err := range seq {
			if err == nil {
				batch = append(batch, item)
			}
			if len(batch) == followWindow || err != nil && len(batch) > 0 {
				if !yield(batch, nil) {
					return
				}
				batch = batch[:0]
			}
			if err != nil && !yield(nil, err) {
				return
			}
		}
		if len(batch) > 0 {
			yield(batch, nil)
		}
	}
}

// fill reads until the window is full.
func (f *follower[T]) fill() error {
	if f.ended || len(f.window) >= followWindow {
		return nil
	}
	if f.buf == nil {
		f.buf, f.atBuf = make([]T, 2*followWindow), make([]int64, 2*followWindow)
	}
	n := copy(f.buf, f.window)
	clear(f.buf[n:max(n, f.used)]) // free the dropped items
	f.window, f.at = f.buf[:n], f.atBuf[:copy(f.atBuf, f.at)]
	for !f.ended && len(f.window) < followWindow {
		batch, err, ok := f.next()
		if !ok {
			f.ended = true
			break
		}
		if f.ahead != nil {
			f.ahead(batch)
		}
		f.window, f.stale = append(f.window, batch...), true
		for i := range batch {
			f.at = append(f.at, f.pointer(&batch[i]))
		}
		f.used = len(f.window)
		if err != nil {
			return err
		}
	}
	return nil
}

// ready reports whether the window starts with an item other than a separator.
func (f *follower[T]) ready() bool {
	if len(f.window) == 0 {
		return false
	}
	isSeparator := f.at[0] == math.MaxInt64 && f.mark != nil && f.mark(&f.window[0])
	return !isSeparator
}

// front returns the next item other than a separator, or nil. The item is valid until the next call.
func (f *follower[T]) front() (item *T, err error) {
	for !f.ready() {
		if len(f.window) == 0 {
			err = f.fill()
		} else {
			err = f.skip() // a separator
		}
		if err != nil || len(f.window) == 0 && f.ended {
			return nil, err
		}
	}
	return &f.window[0], nil
}

// drop removes the first item.
func (f *follower[T]) drop() {
	f.window, f.at, f.stale, f.dropped = f.window[1:], f.at[1:], true, f.dropped+1
}

// match calls each for the consecutive items that point to off, and reports whether there were any. Earlier items go
// to unmatched.
func (f *follower[T]) match(off int64, each func(*T)) (bool, error) {
	if len(f.at) > 1 && f.at[0] == off && f.at[1] > off && f.at[1] != math.MaxInt64 { // the common case: exactly one item
		each(&f.window[0])
		f.drop()
		return true, nil
	}
	item, err := f.front()
	// Items that point before off cannot match a later record.
	for err == nil && item != nil && f.at[0] < off {
		if err = f.skip(); err == nil {
			item, err = f.front()
		}
	}
	if item == nil || err != nil {
		return false, err
	}
	if f.at[0] != off {
		if !f.skipTo(off) {
			return false, f.err
		}
		item = &f.window[0]
	}
	for err == nil && item != nil && f.at[0] == off {
		each(item)
		f.drop()
		item, err = f.front()
	}
	return true, err
}

// skipTo skips to the first item in the window that points to off, and reports whether there is one.
func (f *follower[T]) skipTo(off int64) bool {
	if f.err = f.fill(); f.err != nil {
		return false
	}
	if f.stale {
		f.low, f.stale = slices.Min(f.at), false
	}
	if f.low > off {
		return false
	}
	for range slices.Index(f.at, off) { // no iteration for -1
		if f.err = f.skip(); f.err != nil {
			return false
		}
	}
	return len(f.at) > 0 && f.at[0] == off
}

// skip passes the first item to unmatched.
func (f *follower[T]) skip() error {
	item := f.window[0]
	f.drop()
	return f.unmatched(item)
}

// drain passes all remaining items to unmatched.
func (f *follower[T]) drain() error {
	for {
		item, err := f.front()
		if err != nil || item == nil {
			return err
		}
		if err := f.skip(); err != nil {
			return err
		}
	}
}
