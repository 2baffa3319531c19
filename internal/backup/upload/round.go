package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/claim"
)

// run runs a round, and again if the log or the bucket has changed under it.
func (u *Uploader) run(ctx context.Context, audit bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(u.detached, cancel)()
	return u.turn.Do(ctx, func() (err error) {
		if u.detached.Err() != nil {
			return ErrInactive
		}
		u.prepare(audit)
		defer u.measure()(&err)
		for range maxAttempts {
			if err = cmp.Or(u.refusal, ctx.Err()); err != nil {
				break
			}
			if err = u.round(ctx); !u.triesAgain(err) {
				break
			}
		}
		u.conclude(ctx, err)
		return err
	})
}

// prepare applies what has happened between two rounds.
func (u *Uploader) prepare(audit bool) {
	elected := u.stale.Swap(false)
	if elected {
		u.claim.Elected()
		u.current.Store(false)
		u.refusal, u.awaitsClaim = nil, false
	}
	if audit {
		u.auditAt = time.Time{}
	}
	if u.opts.Interval < 0 {
		u.refusal = fmt.Errorf("%w: the interval of the backup is %v, want 0 or more", fs.ErrInvalid, u.opts.Interval)
	}
	if u.opts.Keep < 0 {
		u.refusal = fmt.Errorf("%w: the backup is to keep %v, want 0 or more", fs.ErrInvalid, u.opts.Keep)
	}
}

// measureLag notes the end of the log for a round that fails before it gets that far. Otherwise the lag would stand still in an outage.
func (u *Uploader) measureLag(ctx context.Context) {
	if u.log == nil {
		return
	}
	if end, err := u.store.End(ctx, u.log.at.offset); err == nil {
		u.update(func() { u.end = end })
	}
}

// triesAgain reports whether another round can mend an error at once.
func (u *Uploader) triesAgain(err error) bool {
	if errors.Is(err, errChanged) || errors.Is(err, errLost) {
		u.logger.Warn("the backup continues after its last full pack that equals the log", "reason", err)
		u.current.Store(false)
		u.log = nil
		return true
	}
	return errors.Is(err, errOvertaken) || errors.Is(err, claim.ErrLost)
}

// conclude notes the result of a round. Whatever has made it fail may have cost objects too.
func (u *Uploader) conclude(ctx context.Context, err error) {
	_, waits := errors.AsType[*watching](err)
	switch {
	case err == nil:
		u.current.Store(true)
		u.record(&u.identity.Uploaded, true)
	case ctx.Err() == nil && !waits:
		u.current.Store(false)
		u.auditAt = time.Time{}
	}
}

// connect makes sure that this uploader is the URL's writer, and knows what the bucket has.
func (u *Uploader) connect(ctx context.Context, resume func() (*survey, error)) error {
	if !u.claim.Held() {
		return u.admit(ctx, resume)
	}
	u.claim.Doubt()
	if _, err := u.claim.Renew(ctx); err != nil {
		return err
	}
	if u.log != nil {
		return nil
	}
	found, err := resume()
	if err == nil {
		u.reportFindings(found)
	}
	return err
}

func (u *Uploader) round(ctx context.Context) error {
	cuts := u.store.Cuts()
	view, marker, err := u.store.Look(ctx)
	if err != nil {
		return err
	}
	resume := func() (*survey, error) { return u.resume(ctx, view, marker.SegmentSize, cuts) }
	if err := u.connect(ctx, resume); err != nil {
		u.measureLag(ctx)
		return err
	}
	log, from := u.log, u.log.at.offset
	log.source, log.segmentSize = view, marker.SegmentSize
	if err := log.checkUnchanged(); err != nil {
		return err
	}
	if !time.Now().Before(u.auditAt) {
		if err := u.audit(ctx); err != nil {
			u.measureLag(ctx)
			return err
		}
	}
	stateErr := u.state.read(ctx, view, marker) // the log goes up even without a state
	end, err := u.store.End(ctx, from)
	if err != nil {
		return err
	}
	u.update(func() { u.end, u.noTiered = end, u.state.noTiered })
	if err := log.uploadTo(ctx, end); err != nil {
		return err
	}
	if err := log.checkUnchanged(); err != nil {
		return err
	}
	if stateErr != nil {
		return stateErr
	}
	if u.state.logStart < log.afterGap {
		return errOvertaken
	}
	return u.state.store(ctx, log.at, marker.SegmentSize, u.author())
}
