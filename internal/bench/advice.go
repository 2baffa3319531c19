package bench

import (
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

// Advice is a recommended value for one setting.
type Advice struct {
	Setting string `json:"setting"` // a field of rocketstore.Options
	Value   string `json:"value"`   // in Go
	Why     string `json:"why"`     // the figures behind it, and the rule by which they were judged
}

// costOfWaiting returns the best rates of both policies in words, or "" if one is unknown.
func costOfWaiting(all []Result) string {
	best := func(policy string) (rate float64, writers string) {
		for _, x := range all {
			n, ok := strings.CutPrefix(x.Name, "store/op=put/sync="+policy+"/body=1024/")
			if ok && x.Ops >= tune.MinSamples && x.Rate > rate {
				rate, writers = x.Rate, n
			}
		}
		return rate, writers
	}
	loose, few := best("interval")
	synced, many := best("group")
	if loose == 0 || synced == 0 {
		return ""
	}
	return fmt.Sprintf("With messages of 1 KiB, SyncGroup took %s (%s) and SyncInterval %s (%s).",
		tune.PerSecond(synced), many, tune.PerSecond(loose), few)
}
