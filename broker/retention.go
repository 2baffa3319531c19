package broker

import "github.com/rocketstore/rocketstore"

// RocketMQ's disk ratios for deleting expired files, deleting any files, and refusing puts.
const (
	diskRatio   = 0.75
	forceRatio  = 0.85
	refuseRatio = 0.90
)

// fillRatios fills in RocketMQ's defaults if any disk ratio is set. No default is lower than the preceding ratio.
func fillRatios(r *rocketstore.Retention) {
	if r.DiskRatio == 0 && r.ForceRatio == 0 && r.RefuseRatio == 0 {
		return
	}
	low := 0.0
	for _, v := range []struct {
		ratio    *float64
		original float64
	}{{&r.DiskRatio, diskRatio}, {&r.ForceRatio, forceRatio}, {&r.RefuseRatio, refuseRatio}} {
		if *v.ratio == 0 {
			*v.ratio = max(v.original, low)
		}
		low = *v.ratio
	}
}
