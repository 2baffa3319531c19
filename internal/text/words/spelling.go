package words

import (
	"iter"
	"math"
	"strings"
)

// maxCompared limits the work for one pair of names, in bytes.
const maxCompared = 256

// Nearest returns the known name that needs the fewest edits to become name, or "" without any. Case does not count.
// similar reports whether a typing mistake can explain the difference.
func Nearest(name string, known iter.Seq[string]) (nearest string, similar bool) {
	fold := func(s string) string { return strings.ToLower(s[:min(len(s), maxCompared)]) }
	name = fold(name)
	least := math.MaxInt
	for other := range known {
		if d := editDistance(name, fold(other)); d < least || d == least && other < nearest {
			nearest, least = other, d
		}
	}
	return nearest, least <= min(2, len(name)/3)
}

func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
