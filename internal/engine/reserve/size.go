package reserve

import "github.com/rocketstore/rocketstore/mappedfile"

const (
	// least is the size of the smallest reserve, and the unit of all others.
	least = pieces * mappedfile.PageSize
	// youngSize is the most bytes that a reserve starts with.
	youngSize = 2 << 20
	// logShare is how many bytes the log holds for each byte of a reserve that has grown.
	logShare = 4
)

// SizeFor returns the largest size of a store's reserve in bytes: two segments, or four small ones, from 128 KiB to 2 MiB. A store that
// takes very large segments whole can afford a thirty-second of one, up to 32 MiB.
func SizeFor(segment int64, sparse bool) int64 {
	size := min(max(2*segment, min(4*segment, 4*least), 2*least), youngSize)
	if !sparse {
		size = min(max(size, segment/32), 32<<20)
	}
	return size - size%least
}

// Size returns the bytes of the whole reserve.
func (r *Reserve) Size() int64 { return r.size.Load() }

// suitableSize returns the size for what the log holds.
func (r *Reserve) suitableSize() int64 {
	size := r.log.Held() / logShare
	return min(max(size-size%youngSize, youngSize), r.most)
}

// Grow lets a whole reserve keep up with the log, if the disk has room. It is cheap while the log has not grown much.
func (r *Reserve) Grow() {
	if r == nil {
		return
	}
	if step := r.log.Written() / (logShare * youngSize); r.grownAt.Load() == step || r.grownAt.Swap(step) == step {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	size := r.suitableSize()
	if size <= r.Size() || r.have < r.Size() || r.users > 0 {
		return
	}
	_ = r.withFile(0, func(f mappedfile.File) error { // the next step tries again
		if f.Allocate(r.Size(), size-r.Size()) != nil {
			return f.Truncate(r.Size())
		}
		r.have = size
		r.size.Store(size)
		return nil
	})
}

// leftFor returns the bytes that a use may still take. They are negative once a later use has taken some. The caller holds mu.
func (r *Reserve) leftFor(u Use) int64 { return r.have - u.leaves()*(r.Size()/pieces) }
