package bench

import (
	"encoding/csv"
	"io"
	"math"
	"strconv"
	"strings"
)

// WriteCSV writes a heading and a row for each case, or after a long run for each interval. An unknown figure is empty.
func (r *Report) WriteCSV(w io.Writer) error {
	results := r.Results
	if len(r.Intervals) > 0 {
		results = r.Intervals
	}
	number := func(x float64) string {
		if math.IsNaN(x) {
			return ""
		}
		return strconv.FormatFloat(math.Round(x*1e6)/1e6, 'f', -1, 64)
	}
	heads := []string{"name", "end", "dir", "verdict"}
	for _, p := range parameters() {
		heads = append(heads, p.name)
	}
	for _, f := range Figures() {
		heads = append(heads, f.Key)
	}
	rows := [][]string{heads}
	for _, x := range measured(results) {
		if strings.IndexAny(x.Dir, "=+-@\t\r") == 0 { // or a spreadsheet takes it for a formula
			x.Dir = "./" + x.Dir
		}
		row := []string{x.Name, number(positive(x.End)), x.Dir, x.Verdict}
		for _, p := range parameters() {
			row = append(row, x.Values.text(p.name))
		}
		for _, f := range Figures() {
			row = append(row, number(f.Of(x)))
		}
		rows = append(rows, row)
	}
	return csv.NewWriter(w).WriteAll(rows)
}
