package mappedfile

import "sync"

// copies holds the handles of released copies. They have a buffer instead of a mapping.
var copies = sync.Pool{New: func() any { return new(handle) }}

// Copy returns a view of a copy of the first n bytes. Call it inside [Guard]. The copy needs no guard, and does not change
// with the file. Release it apart from v; later copies then reuse its memory.
func (v View) Copy(n int) View {
	h := copies.Get().(*handle)
	if v.h != nil {
		h.seg = v.h.seg
	}
	h.bytes = append(h.bytes[:0], v.b[:n]...)
	h.refs.Store(1)
	return View{b: h.bytes[:n:n], h: h}
}

// CopyOf returns a view of a copy of some bytes, as [View.Copy] does.
func CopyOf(b []byte) View { return View{b: b}.Copy(len(b)) }
