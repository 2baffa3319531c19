package mappedfile

import (
	"fmt"
	"strconv"
)

// NameLength is the number of digits in a segment's file name.
const NameLength = 20

// SegmentName returns the file name of the segment that starts at offset: 20 decimal digits, zero-padded.
func SegmentName(offset int64) string { return fmt.Sprintf("%020d", offset) }

// ParseSegmentName returns the start offset in a segment's file name, or false if the name is invalid.
func ParseSegmentName(name string) (int64, bool) {
	if len(name) != NameLength {
		return 0, false
	}
	off, err := strconv.ParseUint(name, 10, 63) // it takes only digits
	return int64(off), err == nil
}
