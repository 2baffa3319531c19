package broker

import (
	"cmp"
	"errors"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/text/properties"
)

// RocketMQ's disk ratios for deleting by force, and for refusing puts.
const (
	forceRatio  = 0.85
	refuseRatio = 0.90
)

// retention returns the rules for the store.
func (o *Options) retention() rocketstore.Retention {
	r := o.Store.Retention
	o.disk.apply(&r)
	o.topics.apply(&r)
	return r
}

// warnAgelessDeletion logs a disk ratio that deletes young messages. With the same settings, RocketMQ keeps them for 72 hours.
func (o *Options) warnAgelessDeletion() {
	if r := o.retention(); r.MaxAge == 0 && r.DiskRatio > 0 && r.DiskRatio < 1 {
		o.Logger.Warn("above diskMaxUsedSpaceRatio, the broker deletes messages of any age: set fileReservedTime, which is 72 in RocketMQ",
			"ratio", r.DiskRatio)
	}
}

// maxAgeSetting returns fileReservedTime. An empty value keeps all messages; in RocketMQ, 0 would keep none.
func maxAgeSetting() setting {
	hours := properties.Time("fileReservedTime", time.Hour, func(o *Options) *time.Duration { return &o.Store.Retention.MaxAge })
	return setting{Name: hours.Name, Live: true, Get: func(o *Options) string {
		if age := o.Store.Retention.MaxAge; age > 0 {
			return strconv.FormatInt(int64((age-1)/time.Hour+1), 10) // rounded up, because a tool may send it back
		}
		return ""
	}, Set: func(o *Options, v string) error {
		if v == "" {
			o.Store.Retention.MaxAge = 0
			return nil
		}
		return hours.Set(o, v)
	}}
}

// keepUnconsumedSetting returns keepUnconsumed. An empty value leaves the rule to the store's marker, if storectl runs the broker.
func keepUnconsumedSetting() setting {
	return setting{Name: "keepUnconsumed", Get: func(o *Options) string {
		keeps := o.Store.Retention.KeepUnconsumed || o.Store.Retention.RefuseWhenFull
		if !o.keepNamed && !keeps {
			return ""
		}
		return strconv.FormatBool(keeps)
	}, Set: func(o *Options, v string) (err error) {
		if o.keepNamed = v != ""; o.keepNamed {
			o.Store.Retention.KeepUnconsumed, err = properties.ParseSwitch(v)
		}
		return err
	}}
}

// forceSetting returns cleanFileForciblyEnable. An empty value leaves force to diskSpaceCleanForciblyRatio.
func forceSetting() setting {
	return setting{Name: "cleanFileForciblyEnable", Get: func(o *Options) string {
		if !o.disk.asksForce && !o.disk.keepUnexpired {
			return ""
		}
		return strconv.FormatBool(o.disk.asksForce)
	}, Set: func(o *Options, v string) error {
		force, err := properties.ParseSwitch(v)
		if err != nil {
			return errors.New("allowed: true, false")
		}
		o.disk.asksForce, o.disk.keepUnexpired = force, !force && v != ""
		return nil
	}}
}

// diskSettings holds the settings that adjust the disk ratios. Unlike the store, RocketMQ accepts ratios in any order.
type diskSettings struct {
	force, refuse            float64 // diskSpaceCleanForciblyRatio, diskSpaceWarningLevelRatio
	asksForce, keepUnexpired bool    // cleanFileForciblyEnable is true, or false
}

// apply changes r. A ratio that deletes also brings RocketMQ's ratio for refusing puts. No ratio implies one that deletes.
func (d diskSettings) apply(r *rocketstore.Retention) {
	if r.DiskRatio > 0 && d.asksForce {
		r.ForceRatio = cmp.Or(r.ForceRatio, max(forceRatio, r.DiskRatio))
	}
	if r.DiskRatio > 0 || r.ForceRatio > 0 {
		r.RefuseRatio = cmp.Or(r.RefuseRatio, max(refuseRatio, r.DiskRatio, r.ForceRatio))
	}
	if d == (diskSettings{}) {
		return
	}
	r.ForceRatio = cmp.Or(d.force, r.ForceRatio)
	if r.RefuseRatio != 0 {
		r.RefuseRatio = max(r.RefuseRatio, r.ForceRatio)
	}
	r.RefuseRatio = cmp.Or(d.refuse, r.RefuseRatio)
	r.ForceRatio = min(r.ForceRatio, cmp.Or(r.RefuseRatio, 1))
	r.DiskRatio = min(r.DiskRatio, cmp.Or(r.ForceRatio, r.RefuseRatio))
	if d.keepUnexpired {
		r.ForceRatio = 0
		if r.MaxAge == 0 { // without an age, DiskRatio would delete any segment
			r.DiskRatio = 0
		}
	}
}
