package retention

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Rules is the root package's Retention, which explains the fields.
type Rules struct {
	MaxAge         time.Duration
	MaxDisk        int64
	Topic          func(topic string) TopicRules
	KeepUnconsumed bool
	RefuseWhenFull bool
	NoKeptFiles    bool
	RetentionDetails
}

// RetentionDetails is the root package's type of that name. Two aliases of equal structs are one type, so Rules converts to Retention.
type RetentionDetails = struct { //nolint:revive // the embedded field must have the name of the public one
	MaxBytes      int64
	TopicAge      func(topic string) time.Duration
	Hours         []int
	Location      *time.Location
	IgnoreUploads bool
	DiskRatio     float64
	ForceRatio    float64
	RefuseRatio   float64
	Usage         func() (mappedfile.Usage, error)
	Every         time.Duration
	FilesPerRound int
	Interval      time.Duration
	KeepQueues    bool
	OnDelete      func(names []string)
}

// TopicRules is the root package's TopicRules.
type TopicRules = struct {
	MaxAge       time.Duration
	MaxBytes     int64
	DropFinished bool
}

const (
	firstRound = time.Second            // after Open, so that the program can open its work queues first
	lateRound  = time.Minute            // the same without any rule, or if live copies must connect first
	lastRound  = 500 * time.Millisecond // how long Close works for a store that has had no round
	sweepEvery = time.Hour              // between removals of emptied queues

	defaultFilesPerRound = 10
	defaultInterval      = 100 * time.Millisecond
)

// byDisk reports whether a rule on disk use is set.
func (r *Rules) byDisk() bool { return r.DiskRatio > 0 || r.ForceRatio > 0 || r.RefuseRatio > 0 }

// above reports whether a limit is set and the disk is fuller.
func above(u mappedfile.Usage, limit float64) bool { return limit > 0 && u.Ratio() > limit }

// Automatic reports whether any rule is set.
func (r *Rules) Automatic() bool {
	return r.MaxAge > 0 || r.MaxBytes > 0 || r.MaxDisk > 0 || r.byDisk() || r.byTopic()
}

// byTopic reports whether a topic may have rules of its own.
func (r *Rules) byTopic() bool { return r.Topic != nil || r.TopicAge != nil }

// Garbage returns how many bytes of replaced messages the compacted topics may keep, or 0 for any number.
func (r *Rules) Garbage() int64 { return r.MaxDisk / 16 }

// Pace returns the segments of one round, and the pause between two of them.
func (r *Rules) Pace() (files int, pause time.Duration) {
	return cmp.Or(r.FilesPerRound, defaultFilesPerRound), cmp.Or(r.Interval, defaultInterval)
}

// WithDefaults returns a copy with the defaults filled in, and an error for each invalid field.
func (r *Rules) WithDefaults() (Rules, []error) {
	c := *r
	var errs []error
	wrong := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("rocketstore: Retention."+format, args...))
	}
	c.Hours = slices.Clone(c.Hours)
	for _, h := range c.Hours {
		if h < 0 || h > 23 {
			wrong("Hours has %d, want 0 to 23", h)
		}
	}
	c.KeepUnconsumed = c.KeepUnconsumed || c.RefuseWhenFull
	c.Location = cmp.Or(c.Location, time.Local)
	low := 0.0
	for _, ratio := range []struct {
		name  string
		value float64
	}{{"DiskRatio", c.DiskRatio}, {"ForceRatio", c.ForceRatio}, {"RefuseRatio", c.RefuseRatio}} {
		if ratio.value == 0 {
			continue
		}
		if !(ratio.value >= low && ratio.value <= 1) { // also rejects NaN
			wrong("%s is %v, want %v to 1", ratio.name, ratio.value, low)
		}
		low = ratio.value
	}
	c.Every = cmp.Or(c.Every, 10*time.Second)
	for _, n := range []struct {
		name  string
		value int64
	}{
		{"MaxAge", int64(c.MaxAge)},
		{"MaxBytes", c.MaxBytes},
		{"MaxDisk", c.MaxDisk},
		{"Every", int64(c.Every)},
		{"FilesPerRound", int64(c.FilesPerRound)},
		{"Interval", int64(c.Interval)},
	} {
		if n.value < 0 {
			wrong("%s is %d, want 0 or more", n.name, n.value)
		}
	}
	return c, errs
}
