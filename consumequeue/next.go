package consumequeue

// Next returns the first unit from one queue offset up to another that is not a filler, with its offset. If there is none,
// the offset is to. Next steps over missing files.
func (q *Queue) Next(from, to int64) (int64, Unit, error) {
	if err := q.load(); err != nil {
		return 0, Unit{}, err
	}
	first, end := q.Bounds()
	at, u, err := q.nextReal(max(from, first), min(to, end))
	if err == nil && at >= end {
		at = to
	}
	return at, u, err
}
