// Package ordered has the type for a field that holds a B-tree.
//
// Go compiles the methods of a generic struct again in every package that can reach it, even through private fields. For the
// store's trees, that costs each importer about half a second. An interface ends the chain.
package ordered

import "github.com/google/btree"

// Set is a [btree.BTreeG]. A function that is passed to one of its methods escapes to the heap.
type Set[T any] interface {
	Len() int
	Get(key T) (T, bool)
	Min() (T, bool)
	Max() (T, bool)

	Ascend(visit btree.ItemIteratorG[T])
	AscendGreaterOrEqual(from T, visit btree.ItemIteratorG[T])
	AscendRange(from, end T, visit btree.ItemIteratorG[T])
	DescendLessOrEqual(from T, visit btree.ItemIteratorG[T])

	ReplaceOrInsert(item T) (T, bool)
	Delete(item T) (T, bool)
	DeleteMin() (T, bool)
	DeleteMax() (T, bool)
	Clear(reuseNodes bool)
}

// Clone returns a lazy copy of a set. It counts as a write to s.
func Clone[T any](s Set[T]) Set[T] { return s.(*btree.BTreeG[T]).Clone() }
