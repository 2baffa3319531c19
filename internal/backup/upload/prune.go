package upload

import (
	"context"
	"errors"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// Pruning reads every state that stays, so it runs only ten times within Options.Keep, and at least four times a day.
const (
	prunesPerKeep = 10
	maxPrunePause = 6 * time.Hour
	pruneRetry    = 10 // intervals
)

// keepPruning prunes beside the rounds until ctx ends.
func (u *Uploader) keepPruning(ctx context.Context) {
	every := max(min(u.opts.Keep/prunesPerKeep, maxPrunePause), u.opts.Interval)
	for pause := u.opts.Interval; wait.For(ctx, pause) && ctx.Err() == nil; {
		switch err := u.prune(ctx); {
		case errors.Is(err, errNotCurrent):
			pause = u.opts.Interval
		case err != nil:
			pause = min(every, max(pruneRetry*u.opts.Interval, 2*pause))
		default:
			pause = every
		}
	}
}

var errNotCurrent = errors.New("the bucket does not have the present yet")

// prune deletes what is older than Options.Keep. The store's history is that of the latest upload, so the others are not in use.
func (u *Uploader) prune(ctx context.Context) (err error) {
	if !u.claim.Held() || !u.current.Load() {
		return errNotCurrent
	}
	defer func() {
		if ctx.Err() == nil && u.claim.Held() {
			u.reportPruning(err)
		}
	}()
	l, err := history.List(ctx, u.opts.Bucket, u.opts.Keys)
	if err != nil {
		return err
	}
	defer l.Release()
	all, err := l.Histories(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	done, err := l.Prune(ctx, time.Now(), u.opts.Keep, history.PruneOptions{History: all[0].ID})
	if err != nil {
		return err
	}
	if len(done.Warnings) > 0 {
		return errors.New(done.Warnings[0])
	}
	if len(done.Deleted) > 0 {
		u.logger.Info("the backup was pruned", "objects", len(done.Deleted), "bytes", done.Bytes)
	}
	return nil
}
