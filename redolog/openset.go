package redolog

import (
	"cmp"
	"iter"
	"maps"
	"slices"
)

// compactFrom is the length from which an OpenSet drops resolved offsets.
const compactFrom = 4096

// OpenSet folds units into the set of open transactions: the unit of a prepared message adds an offset, the unit of a commit
// or rollback removes the offset that it names. The set needs 16 bytes for each open transaction. Units may come in any order;
// log order is fast. The zero value is an empty set. An OpenSet belongs to one goroutine.
type OpenSet struct {
	// offsets ascend by their plain value. A resolved offset stays as its complement, which is negative, until the next
	// compaction.
	offsets  []int64
	resolved int
	near     int                // where the last search ended
	stray    map[int64]struct{} // offsets that came out of order
}

// plain undoes the complement.
func plain(v int64) int64 { return v ^ v>>63 }

// Apply adds the next unit to the set.
func (s *OpenSet) Apply(u Unit) {
	if prepared, ok := u.Resolves(); ok {
		s.remove(prepared)
	} else if u.PhysicalOffset >= 0 {
		s.add(u.PhysicalOffset)
	}
}

func (s *OpenSet) add(offset int64) {
	if n := len(s.offsets); n == 0 || plain(s.offsets[n-1]) < offset {
		s.offsets = append(s.offsets, offset)
		return
	}
	if i, ok := s.find(offset); !ok {
		if s.stray == nil {
			s.stray = map[int64]struct{}{}
		}
		s.stray[offset] = struct{}{}
	} else if s.offsets[i] < 0 {
		s.offsets[i] = offset
		s.resolved--
	}
}

func (s *OpenSet) remove(offset int64) {
	i, ok := s.find(offset)
	switch {
	case !ok:
		delete(s.stray, offset)
	case s.offsets[i] >= 0:
		s.offsets[i] = ^offset
		s.resolved++
		if s.resolved > len(s.offsets)/2 && len(s.offsets) >= compactFrom {
			s.compact()
		}
	}
}

// find returns the index of an offset and whether it is there; if not, the index is where it would be. The search starts where
// the last one ended and doubles its steps, because transactions that end together were mostly prepared together.
func (s *OpenSet) find(offset int64) (int, bool) {
	n := len(s.offsets)
	if n == 0 {
		return 0, false
	}
	lo := min(s.near, n-1)
	hi := lo + 1
	for step := 1; hi < n && plain(s.offsets[hi]) <= offset; step *= 2 {
		lo, hi = hi, min(n, hi+step)
	}
	for step := 1; lo > 0 && plain(s.offsets[lo]) > offset; step *= 2 {
		hi, lo = lo, max(0, lo-step)
	}
	i, ok := slices.BinarySearchFunc(s.offsets[lo:hi], offset, func(v, want int64) int { return cmp.Compare(plain(v), want) })
	s.near = lo + i
	return lo + i, ok
}

// compact drops resolved offsets.
func (s *OpenSet) compact() {
	s.offsets = slices.DeleteFunc(s.offsets, func(v int64) bool { return v < 0 })
	s.resolved = 0
}

// Len returns the number of open transactions.
func (s *OpenSet) Len() int { return len(s.offsets) - s.resolved + len(s.stray) }

// Has reports whether the transaction of the message prepared at a commit log offset is open.
func (s *OpenSet) Has(preparedOffset int64) bool {
	if i, ok := s.find(preparedOffset); ok {
		return s.offsets[i] >= 0
	}
	_, ok := s.stray[preparedOffset]
	return ok
}

// All yields the commit log offsets of the open prepared messages, in ascending order.
func (s *OpenSet) All() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		s.sort()
		for _, v := range s.offsets {
			if !yield(v) {
				return
			}
		}
	}
}

// sort leaves all open offsets in s.offsets, in order.
func (s *OpenSet) sort() {
	s.compact()
	if len(s.stray) == 0 {
		return
	}
	s.offsets = slices.AppendSeq(s.offsets, maps.Keys(s.stray))
	s.stray = nil
	slices.Sort(s.offsets)
}

// OpenSet reads the whole log, and returns the transactions that are still open. At the first error it returns the set so far
// together with the error.
func (l *Log) OpenSet() (*OpenSet, error) {
	s := new(OpenSet)
	for e, err := range l.Replay(0) {
		if err != nil {
			return s, err
		}
		s.Apply(e.Unit)
	}
	return s, nil
}
