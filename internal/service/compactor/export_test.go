package compactor

// ParseSightings reads the file that dates the kept deletions, and returns their queue offsets.
func ParseSightings(text []byte) (ends []int64) {
	for _, s := range parseSightings(text) {
		ends = append(ends, s.End)
	}
	return ends
}
