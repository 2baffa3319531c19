package inspect

import (
	"fmt"
	"strconv"
	"time"
)

// timeText formats a time in ms as UTC, followed by the raw number.
func timeText(ms int64) string {
	if ms < 0 || ms > 253402300799999 {
		return strconv.FormatInt(ms, 10)
	}
	return fmt.Sprintf("%s (%d)", time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z"), ms)
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }

// countText formats a number with the singular or plural noun.
func countText(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.FormatInt(n, 10) + " " + many
}
