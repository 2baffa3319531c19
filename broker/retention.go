package broker

import (
	"cmp"

	"github.com/rocketstore/rocketstore"
)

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

// diskSettings holds the settings that adjust the disk ratios. Unlike the store, RocketMQ accepts ratios in any order.
type diskSettings struct {
	force, refuse float64 // diskSpaceCleanForciblyRatio, diskSpaceWarningLevelRatio
	keepUnexpired bool    // cleanFileForciblyEnable=false
}

// apply changes r. Each ratio also starts the milder measures, so the result is in ascending order.
func (d diskSettings) apply(r *rocketstore.Retention) {
	if d == (diskSettings{}) {
		return
	}
	r.ForceRatio = cmp.Or(d.force, r.ForceRatio)
	if r.RefuseRatio != 0 {
		r.RefuseRatio = max(r.RefuseRatio, r.ForceRatio)
	}
	r.RefuseRatio = cmp.Or(d.refuse, r.RefuseRatio)
	r.ForceRatio = min(r.ForceRatio, cmp.Or(r.RefuseRatio, 1))
	r.DiskRatio = min(r.DiskRatio, r.ForceRatio)
	if d.keepUnexpired {
		if r.ForceRatio = 0; r.MaxAge == 0 { // without an age, DiskRatio would delete any segment
			r.DiskRatio = 0
		}
	}
}
