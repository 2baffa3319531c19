package compactor

// SetGarbage sets [Options].Garbage. Call it before the first topic is compacted.
func (s *Service) SetGarbage(bytes int64) { s.opts.Garbage = bytes }

// ParseSightings reads the file that dates the kept deletions, and returns their queue offsets.
func ParseSightings(text []byte) (ends []int64) {
	for _, s := range parseSightings(text) {
		ends = append(ends, s.End)
	}
	return ends
}
