package board

import "maps"

// smallContainer is the number of entries up to which a container keeps its memory.
const smallContainer = 1024

// fifo is a queue whose memory follows its length. The zero value is empty.
type fifo[T any] struct {
	items []T
	head  int
}

func (f *fifo[T]) Len() int { return len(f.items) - f.head }

func (f *fifo[T]) Push(item T) { f.items = append(f.items, item) }

func (f *fifo[T]) First() T { return f.items[f.head] }

func (f *fifo[T]) Pop() T {
	item := f.items[f.head]
	f.head++
	if f.head >= f.Len() { // each item has then paid for moving one other
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = clipped(f.items[:n]), 0
	}
	return item
}

// clipped returns s, or a copy if s uses little of a large array.
func clipped[S ~[]T, T any](s S) S {
	if cap(s) <= smallContainer || len(s) > cap(s)/4 {
		return s
	}
	return append(S(nil), s...)
}

// shrunk is clipped for a map, which Go never makes smaller. most is its greatest length so far.
func shrunk[K comparable, V any](m map[K]V, most *int) map[K]V {
	if *most <= smallContainer || len(m) > *most/4 {
		return m
	}
	*most = len(m)
	return maps.Collect(maps.All(m))
}

// jobHeap is a heap of jobs, each of which knows its index. O says which job comes first.
type jobHeap[O interface{ less(a, b *Job) bool }] []*Job

func (h jobHeap[O]) Len() int { return len(h) }

func (h jobHeap[O]) Less(a, b int) bool {
	var order O
	return order.less(h[a], h[b])
}

func (h jobHeap[O]) Swap(a, b int) {
	h[a], h[b] = h[b], h[a]
	h[a].index, h[b].index = int32(a), int32(b)
}

func (h *jobHeap[O]) Push(x any) {
	j := x.(*Job)
	j.index, *h = int32(len(*h)), append(*h, j)
}

func (h *jobHeap[O]) Pop() any {
	last := len(*h) - 1
	j := (*h)[last]
	(*h)[last] = nil
	*h = clipped((*h)[:last])
	return j
}
