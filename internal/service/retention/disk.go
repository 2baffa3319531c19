package retention

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Full reports that puts are refused because too much of the disk is in use. It matches syscall.ENOSPC.
type Full struct {
	Usage mappedfile.Usage
	Limit float64
}

func (e *Full) Error() string {
	return fmt.Sprintf("disk full: puts are refused: %.1f %% of it is in use, the limit is %.1f %%", 100*e.Usage.Ratio(), 100*e.Limit)
}

// Unwrap makes the error match that of a full disk.
func (e *Full) Unwrap() error { return syscall.ENOSPC }

// Full returns nil unless RefuseRatio refuses puts.
func (r *Retainer) Full() *Full { return r.full.Load() }

// Usage measures the disk of the log.
func (r *Retainer) Usage() (mappedfile.Usage, error) {
	if usage := r.Rules().Usage; usage != nil {
		return usage()
	}
	return mappedfile.FolderUsage(r.files.FS, derive.CommitLogDir)
}

func (r *Retainer) warnOfUnknownUse() {
	if !r.Rules().byDisk() {
		return
	}
	if _, err := r.Usage(); err != nil {
		r.logger.Warn("disk use is unknown; the retention ratios have no effect", "err", err)
	}
}

// applyRefuseRatio measures the disk and starts or stops refusing puts. The caller holds the turn.
func (r *Retainer) applyRefuseRatio() {
	nothingToDo := !r.Rules().byDisk() && r.full.Load() == nil
	isMember := r.engine.Writer.Propose != nil // a group decides by its majority
	if nothingToDo || isMember {
		return
	}
	var full *Full
	if u, err := r.Usage(); err == nil && above(u, r.Rules().RefuseRatio) {
		full = &Full{Usage: u, Limit: r.Rules().RefuseRatio}
	}
	switch was := r.full.Swap(full); {
	case was == nil && full != nil:
		r.logger.Error("puts are refused, because the disk is too full", "used", full.Usage.Ratio(), "limit", full.Limit)
	case was != nil && full == nil:
		r.logger.Info("the disk has room; puts are accepted again")
	}
}

// isFull reports whether puts are refused for lack of room on the disk.
func (r *Retainer) isFull() bool { return r.engine.Reserve.Err() != nil || r.full.Load() != nil }

// lacksRoom reports whether a full disk or a limit refuses puts.
func (r *Retainer) lacksRoom() bool {
	return r.isFull() || r.Size.Err() != nil
}

// relieve applies the rules at once if puts lack room.
func (r *Retainer) relieve(ctx context.Context) error {
	if !r.lacksRoom() {
		return nil
	}
	r.store.Tidy()
	return errors.Join(r.reclaim(ctx), r.round(ctx))
}
