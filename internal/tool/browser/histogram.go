package browser

const (
	maxBars = 120
	maxTime = 253402300799999 // the end of the year 9999, ms
)

// Histogram counts times, in ms. It widens its bars as the range grows. The zero value is empty.
type Histogram struct {
	Start, Width int64
	Counts       []int64
}

// add counts a time, unless it is impossible.
func (h *Histogram) add(ms int64) {
	if h.cover(ms) {
		h.Counts[(ms-h.Start)/h.Width]++
	}
}

// End returns the first time after the last bar.
func (h *Histogram) End() int64 { return h.Start + h.Width*int64(len(h.Counts)) }

// cover extends the range to a time, and reports whether that time is possible.
func (h *Histogram) cover(ms int64) bool {
	switch {
	case ms <= 0 || ms > maxTime:
		return false
	case h.Counts == nil:
		*h = Histogram{ms, 1, []int64{0}}
	case ms < h.Start || ms >= h.End():
		first, last, width := min(ms, h.Start), max(ms, h.End()-1), h.Width
		for last/width-first/width >= maxBars {
			width = wider(width)
		}
		counts := make([]int64, last/width-first/width+1)
		for i, n := range h.Counts {
			counts[(h.Start+int64(i)*h.Width)/width-first/width] += n
		}
		*h = Histogram{first / width * width, width, counts}
	}
	return true
}

// wider returns the next round width. Each is a multiple of the one before, so bars merge exactly.
func wider(width int64) int64 {
	const second, minute, hour = 1000, 60_000, 3_600_000
	switch width {
	case 1, 10, 100, second, minute:
		return 5 * width
	case 10 * second, 10 * minute, hour:
		return 3 * width
	}
	return 2 * width
}
