package timerindex

import (
	"cmp"
	"container/heap"
	"iter"
	"math"
	"math/bits"
	"slices"
)

// Never is the due time of an empty index.
const Never int64 = math.MaxInt64

// Index holds the waiting timers. It is not safe for concurrent use.
type Index struct {
	blocks map[int64]*block // by queue offset / blockSize
	agenda agenda
	taken  []takenEntry // still waiting, but out of their heaps
	held   int          // how many of taken are postponed
	rolled []rolledRun

	first, nextTimer, nextDoneList int64 // queue offsets: the timer queue's start, and the next records to read

	doneList DoneList // the latest one
	orders   orders   // not carried out yet
	unlisted []int64  // see Unlisted
	awaiting awaiting
}

type takenEntry struct {
	at int64
	entry
}

// New returns an index that has read nothing.
func New() *Index { return &Index{blocks: map[int64]*block{}} }

// Position returns the queue offsets of the next timer and the next done list to read.
func (x *Index) Position() (timer, list int64) { return x.nextTimer, x.nextDoneList }

// Waits reports whether the timer at a queue offset waits.
func (x *Index) Waits(at int64) bool {
	b := x.blocks[at/blockSize]
	return at >= 0 && b != nil && b.waiting.has(at%blockSize)
}

// IsRevive reports whether the timer at a queue offset is among the waiting [Revives].
func (x *Index) IsRevive(at int64) bool {
	return x.Waits(at) && x.blocks[at/blockSize].revive.has(at%blockSize)
}

func (x *Index) add(at int64, t *Timer) {
	b := x.blocks[at/blockSize]
	if b == nil {
		b = &block{first: at - at%blockSize}
		x.addBlock(b)
	}
	b.count++
	b.waiting.set(at % blockSize)
	if t.IsRevive() {
		b.revive.set(at % blockSize)
	}
	x.push(b, newEntry(at, t))
}

func (x *Index) addBlock(b *block) {
	x.blocks[b.first/blockSize], b.rank = b, len(x.agenda)
	heap.Push(&x.agenda, b)
}

func (x *Index) push(b *block, e entry) {
	before := b.due()
	b.push(e)
	x.reorder(b, before)
}

// reorder moves a block to its new rank. before is its previous due time.
func (x *Index) reorder(b *block, before int64) {
	if b.due() != before {
		heap.Fix(&x.agenda, b.rank)
	}
}

// End ends the timer at a queue offset, if it waits.
func (x *Index) End(at int64) {
	if !x.Waits(at) {
		return
	}
	b := x.blocks[at/blockSize]
	b.waiting.clear(at % blockSize)
	b.revive.clear(at % blockSize)
	b.count--
	if b.count == 0 {
		delete(x.blocks, at/blockSize)
		heap.Remove(&x.agenda, b.rank)
		return
	}
	before := b.due()
	b.tidy()
	x.reorder(b, before)
}

// NextDue returns the earliest due time of the timers that are not taken, or [Never].
func (x *Index) NextDue() int64 {
	if len(x.agenda) == 0 {
		return Never
	}
	return x.agenda[0].due()
}

// Earliest returns the earliest due time of all readable timers, or [Never].
func (x *Index) Earliest() int64 {
	x.postponeUnreadable()
	due := x.NextDue()
	for _, t := range x.taken {
		if t.due() > 0 && x.Waits(t.at) {
			due = min(due, t.due())
		}
	}
	return due
}

func (x *Index) postponeUnreadable() {
	for ok := true; ok; {
		_, ok = x.Take(0)
	}
	x.Postpone()
}

// Take returns the earliest timer that is due at a time. The timer still waits, but is not taken again before
// [Index.PutBack]. Of timers with one due time, the oldest record comes first.
func (x *Index) Take(now int64) (at int64, ok bool) {
	due := x.NextDue()
	if due > now || due == Never {
		return 0, false
	}
	b := x.agenda[0]
	at = b.first + b.entries[0].place()
	x.taken = append(x.taken, takenEntry{at, b.entries[0]})
	b.pop()
	b.tidy()
	x.reorder(b, due)
	return at, true
}

// Refile puts the timer that was taken last back, with what its record says now.
func (x *Index) Refile(t *Timer) {
	at := x.taken[len(x.taken)-1].at
	x.taken = x.taken[:len(x.taken)-1]
	x.End(at)
	x.add(at, t)
}

// Postpone forgets the taken timers that have ended, and reports whether others are left.
func (x *Index) Postpone() bool {
	x.held += len(slices.DeleteFunc(x.taken[x.held:], func(t takenEntry) bool { return !x.Waits(t.at) }))
	x.taken = x.taken[:x.held]
	return x.held > 0
}

// PutBack undoes [Index.Take] for all timers that still wait.
func (x *Index) PutBack() {
	for _, t := range x.taken {
		if x.Waits(t.at) {
			x.push(x.blocks[t.at/blockSize], t.entry)
		}
	}
	x.taken, x.held = x.taken[:0], 0
}

// dueWithin yields the waiting timers that are due from one time up to another. The loop may end timers.
func (x *Index) dueWithin(from, to int64) iter.Seq2[int64, entry] {
	return func(yield func(int64, entry) bool) {
		x.PutBack()
		var found []entry
		for _, b := range x.blocks {
			if b.latest < from || b.due() > to {
				continue
			}
			found = found[:0]
			for _, e := range b.entries {
				if from <= e.due() && e.due() <= to && b.waiting.has(e.place()) {
					found = append(found, e)
				}
			}
			for _, e := range found {
				if !yield(b.first+e.place(), e) {
					return
				}
			}
		}
	}
}

// Kind selects timers.
type Kind int

// The kinds of timers.
const (
	Any      Kind = iota
	Messages      // for consumers
	Revives       // see [Timer.IsRevive]
)

// Set holds the queue offsets of the timers that waited at one moment. It takes one bit for each.
type Set []setPart

type setPart struct {
	first int64
	bitmap
}

// Waiting returns the waiting timers of a kind.
func (x *Index) Waiting(kind Kind) Set {
	set := make(Set, len(x.agenda))
	for i, b := range x.agenda {
		set[i] = setPart{b.first, b.waiting}
		if kind == Revives {
			set[i].bitmap = b.revive
		}
		for w := 0; kind == Messages && w < len(b.revive); w++ {
			set[i].bitmap[w] &^= b.revive[w]
		}
	}
	slices.SortFunc(set, func(a, b setPart) int { return cmp.Compare(a.first, b.first) })
	return set
}

// Len returns the number of timers.
func (s Set) Len() (n int64) {
	for i := range s {
		n += int64(s[i].count())
	}
	return n
}

// All yields the queue offsets in order.
func (s Set) All() iter.Seq[int64] { return s.Within(0, math.MaxInt64) }

// Within yields the queue offsets from one up to before another, in order.
func (s Set) Within(from, to int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		i, _ := slices.BinarySearchFunc(s, from-from%blockSize, func(p setPart, at int64) int { return cmp.Compare(p.first, at) })
		for ; i < len(s); i++ {
			for w, word := range &s[i].bitmap {
				for ; word != 0; word &= word - 1 {
					at := s[i].first + int64(64*w+bits.TrailingZeros64(word))
					if at >= to {
						return
					}
					if at >= from && !yield(at) {
						return
					}
				}
			}
		}
	}
}
