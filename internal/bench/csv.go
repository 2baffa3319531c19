package bench

import (
	"encoding/csv"
	"io"
	"strconv"
	"time"
)

// WriteCSV writes a heading and a row for each case, or after a long run for each interval. An unknown figure is empty.
func (r *Report) WriteCSV(w io.Writer) error {
	results := r.Results
	if len(r.Intervals) > 0 {
		results = r.Intervals
	}
	number := func(x float64, decimals int, known bool) string {
		if !known {
			return ""
		}
		return strconv.FormatFloat(x, 'f', decimals, 64)
	}
	nanoseconds := func(d time.Duration) string { return number(float64(d), 0, d > 0) }
	rows := [][]string{{"name", "end", "seconds", "ops", "opsPerSecond", "bytesPerSecond", "p50", "p99", "p999", "syncsPerOp"}}
	for _, x := range results {
		if x.Refused != "" {
			continue
		}
		rows = append(rows, []string{
			x.Name, number(x.End, 3, x.End > 0), number(x.Seconds, 6, true), strconv.FormatInt(x.Ops, 10), number(x.Rate, 1, true),
			number(x.Bytes, 0, x.Bytes > 0 || x.Ops == 0), nanoseconds(x.P50), nanoseconds(x.P99), nanoseconds(x.P999), number(x.Syncs, -1, x.SyncsCounted),
		})
	}
	return csv.NewWriter(w).WriteAll(rows)
}
