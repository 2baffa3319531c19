package retention

import (
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// Full is the root package's DiskFullError.
type Full struct {
	Usage mappedfile.Usage
	Limit float64
}

// Full returns nil unless RefuseRatio refuses puts.
func (r *Retainer) Full() *Full { return r.full.Load() }

// Usage measures the disk of the log.
func (r *Retainer) Usage() (mappedfile.Usage, error) {
	if r.rules.Usage != nil {
		return r.rules.Usage()
	}
	return mappedfile.FolderUsage(r.files.FS, recovery.CommitLogDir)
}

// applyRefuseRatio measures the disk and starts or stops refusing puts.
func (r *Retainer) applyRefuseRatio() {
	if !r.rules.byDisk() {
		return
	}
	var full *Full
	if u, err := r.Usage(); err == nil && above(u, r.rules.RefuseRatio) {
		full = &Full{Usage: u, Limit: r.rules.RefuseRatio}
	}
	switch was := r.full.Swap(full); {
	case was == nil && full != nil:
		r.logger.Error("puts are refused, because the disk is too full", "used", full.Usage.Ratio(), "limit", full.Limit)
	case was != nil && full == nil:
		r.logger.Info("the disk has room; puts are accepted again")
	}
}
