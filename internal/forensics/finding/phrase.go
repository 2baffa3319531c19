package finding

import (
	"fmt"
	"strconv"
	"time"
)

// Time formats a time in ms as UTC, followed by the raw number.
func Time(ms int64) string {
	if ms < 0 || ms > 253402300799999 {
		return strconv.FormatInt(ms, 10)
	}
	return fmt.Sprintf("%s (%d)", time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z"), ms)
}

// Decimal formats a number.
func Decimal(n int64) string { return strconv.FormatInt(n, 10) }

// Count formats a number with the singular or plural noun.
func Count(n int64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.FormatInt(n, 10) + " " + many
}
