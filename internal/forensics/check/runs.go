package check

import (
	"slices"
	"sort"
)

// runs is a set of numbers, stored as sorted disjoint ranges.
type runs struct {
	list []run
	full bool // maxRuns was reached, so some numbers were dropped
}

// find returns the index of the first run that ends after i.
func (r *runs) find(i int64) int {
	return sort.Search(len(r.list), func(k int) bool { return r.list[k].to > i })
}

func (r *runs) has(i int64) bool {
	if n := len(r.list); n == 0 || r.list[n-1].to <= i {
		return false // the common case
	}
	k := r.find(i)
	return k < len(r.list) && r.list[k].from <= i
}

func (r *runs) add(i int64) {
	if n := len(r.list); n > 0 && r.list[n-1].to == i {
		r.list[n-1].to++
		return
	}
	k := r.find(i)
	switch {
	case k < len(r.list) && r.list[k].from <= i:
		return
	case k > 0 && r.list[k-1].to == i:
		r.list[k-1].to++
		if k < len(r.list) && r.list[k].from == i+1 {
			r.list[k-1].to = r.list[k].to
			r.list = slices.Delete(r.list, k, k+1)
		}
	case k < len(r.list) && r.list[k].from == i+1:
		r.list[k].from = i
	case len(r.list) >= maxRuns:
		r.full = true
	default:
		r.list = slices.Insert(r.list, k, run{i, i + 1})
	}
}

// addRange adds the numbers in [from, to).
func (r *runs) addRange(from, to int64) {
	if len(r.list) == 0 && from < to {
		r.list = append(r.list, run{from, to})
		return
	}
	for i := from; i < to; i++ {
		r.add(i)
	}
}

// countFrom returns how many numbers are at least i.
func (r *runs) countFrom(i int64) (n int64) {
	for _, part := range r.list[r.find(i):] {
		n += part.to - max(i, part.from)
	}
	return n
}

// pairs returns the runs in the form in which they are saved.
func (r *runs) pairs() (all [][2]int64) {
	for _, part := range r.list {
		all = append(all, [2]int64{part.from, part.to})
	}
	return all
}

func runsOf(pairs [][2]int64) (r runs) {
	for _, p := range pairs[:min(len(pairs), maxRuns)] {
		r.list = append(r.list, run{p[0], p[1]})
	}
	return r
}

// run is the range [from, to).
type run struct{ from, to int64 }

// maxRuns limits the ranges kept per queue. A healthy queue has one.
const maxRuns = 1 << 14
