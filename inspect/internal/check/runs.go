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

// run is the range [from, to).
type run struct{ from, to int64 }

// maxRuns limits the ranges kept per queue. A healthy queue has one.
const maxRuns = 1 << 14
