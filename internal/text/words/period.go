package words

import "strconv"

// Period formats a number of ms in its largest unit, rounded down.
func Period(ms int64) string {
	for _, unit := range []struct {
		ms   int64
		name string
	}{{86_400_000, "d"}, {3_600_000, "h"}, {60_000, "min"}, {1000, "s"}} {
		if ms >= unit.ms {
			return strconv.FormatInt(ms/unit.ms, 10) + " " + unit.name
		}
	}
	return strconv.FormatInt(ms, 10) + " ms"
}
