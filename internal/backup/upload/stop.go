package upload

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	finishWithin = 20 * time.Second // also in the comment of Store.Close
	freeWithin   = 3 * time.Second
	abortWithin  = time.Second // for freeing the claim after a failure
)

// Finish implements offsite.Uploader. A member's term ends just before its store closes.
func (u *Uploader) Finish(ctx context.Context) {
	if at := u.resigned.Load(); at == nil || time.Since(*at) > finishWithin {
		return
	}
	err := u.uploadRest(ctx)
	_, watches := errors.AsType[*watching](err)
	nextLeaderUploads := u.isMember() && (watches || errors.Is(err, ErrOtherWriter))
	if err != nil && !nextLeaderUploads {
		u.logger.Error("the backup lacks the end of the log until the next upload", "uploaded", u.counters().Uploaded, "err", err)
	}
}

// EndSingle ends a run that has only called [Uploader.Flush], with its result. It prunes if the options say so, and frees the claim.
func (u *Uploader) EndSingle(ctx context.Context, flushed error) error {
	if flushed != nil {
		u.free(ctx, abortWithin)
		return flushed
	}
	defer u.free(ctx, freeWithin)
	if u.opts.Keep == 0 {
		return nil
	}
	defer beside(ctx, u.keepClaim)()
	if err := u.prune(ctx); err != nil {
		return fmt.Errorf("the upload is complete, but pruning failed: %w", err)
	}
	return nil
}

// uploadRest ends a run: it uploads the rest, audits the bucket, and frees the claim.
func (u *Uploader) uploadRest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, finishWithin)
	defer cancel()
	stopRenewing := beside(ctx, u.keepClaim)
	err := u.run(ctx, false)
	if err == nil {
		err = u.auditAtStop(ctx)
	}
	stopRenewing()
	if err == nil {
		u.free(ctx, freeWithin)
	}
	return err
}

// auditAtStop leaves time to free the claim. If the listing of a large bucket takes longer, the next start makes up for it.
func (u *Uploader) auditAtStop(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(time.Until(deadline)/2, cancel).Stop()
	err := u.run(ctx, true)
	if ctx.Err() != nil && u.current.Load() {
		u.logger.Warn("the stop has uploaded the rest, but had no time to check the bucket")
		return nil
	}
	return err
}

// free tells others that they need not wait. It also works after ctx has ended.
func (u *Uploader) free(ctx context.Context, within time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), within)
	defer cancel()
	if err := u.claim.Free(ctx); err != nil {
		u.logger.Warn("the claim on the backup stays, so another store must wait until it lapses", "err", err)
	}
}
