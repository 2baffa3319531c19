package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

const (
	defaultInterval = 10 * time.Second
	finishWithin    = 20 * time.Second // also in the comment of Store.Close
	auditEvery      = time.Hour
	maxAttempts     = 3 // of a round during which the log changes
)

var (
	// ErrOtherStore means that the bucket holds the backup of a log that has nothing in common with the store's.
	ErrOtherStore = errors.New("the bucket holds the backup of another log")
	// ErrInactive means that there is no store to upload.
	ErrInactive = errors.New("the backup has no store that is open and leads")

	errChanged   = errors.New("the log was cut or changed during its upload")
	errLost      = errors.New("the bucket has lost objects of the backup; check its lifecycle rules")
	errOvertaken = errors.New("retention deletes the log faster than it is uploaded")
)

// Options configure an [Uploader]. Package backup explains most fields.
type Options struct {
	Bucket     bucket.Bucket
	Keys       *pack.Keys
	Interval   time.Duration
	NewHistory bool
	Logger     *slog.Logger
	FullSize   int64 // for tests; default pack.FullSize
}

// Uploader implements offsite.Uploader. Its methods may be called from many goroutines.
type Uploader struct {
	opts  Options
	store offsite.Store
	meter
	needs    atomic.Int64
	cuts     atomic.Int64              // of the store, when the upload was last resumed
	resigned atomic.Pointer[time.Time] // the end of the last term, or nil
	stale    atomic.Bool               // another leader may have gone on
	detached context.Context           // ends the rounds of all callers
	detach   context.CancelFunc

	turn    service.Turn // held during a round; guards the fields below
	log     *logCopy     // nil until the bucket is listed, and after the log has changed
	state   *stateCopy   // set together with log
	listed  time.Time    // zero until the bucket has accepted the store
	refusal error        // it would cost a pack to find it again
}

// New returns an uploader. It makes no request.
func New(store offsite.Store, o Options) *Uploader {
	o.Interval, o.FullSize = cmp.Or(o.Interval, defaultInterval), cmp.Or(o.FullSize, pack.FullSize)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	u := &Uploader{opts: o, store: store, turn: service.NewTurn()}
	u.logger, u.maxLag, u.complete = o.Logger, max(time.Minute, 6*o.Interval), time.Now()
	u.detached, u.detach = context.WithCancel(context.Background())
	return u
}

// URL implements offsite.Uploader.
func (u *Uploader) URL() string { return bucket.URL(u.opts.Bucket) }

// Needs implements offsite.Uploader. The last full pack stays, because the next uploader compares it with the log.
func (u *Uploader) Needs() int64 {
	if u.wasCut() {
		return 0
	}
	return u.needs.Load()
}

func (u *Uploader) wasCut() bool { return int64(u.store.Cuts()) != u.cuts.Load() }

// Status implements offsite.Uploader.
func (u *Uploader) Status() offsite.Status {
	if !u.store.Leads() {
		return u.counters()
	}
	s := u.status()
	s.Active = u.detached.Err() == nil
	return s
}

// Lead implements offsite.Uploader.
func (u *Uploader) Lead(ctx context.Context) {
	u.update(func() { u.complete = time.Now() })
	u.stale.Store(u.resigned.Load() != nil)
	_ = u.repeat(ctx, func(error) bool { return false }) // each round logs its failure
	u.resigned.Store(new(time.Now()))
}

// Follow uploads until ctx ends, and then uploads the rest. It returns early if the store or the bucket is refused at the start.
func (u *Uploader) Follow(ctx context.Context) error {
	accepted := false
	err := u.repeat(ctx, func(err error) bool {
		accepted = accepted || err == nil
		refusedAtStart := !accepted && isFinal(err)
		return refusedAtStart || errors.Is(err, ErrOtherStore)
	})
	if err != nil {
		return err
	}
	return u.uploadRest(context.WithoutCancel(ctx))
}

func isFinal(err error) bool {
	for _, final := range []error{errors.ErrUnsupported, pack.ErrKey, pack.ErrVersion, fs.ErrPermission, fs.ErrInvalid, fs.ErrNotExist} {
		if errors.Is(err, final) {
			return true
		}
	}
	return false
}

func (u *Uploader) repeat(ctx context.Context, ends func(error) bool) error {
	for failed := false; ; {
		began := time.Now()
		err := u.run(ctx)
		if ends(err) {
			return err
		}
		if err != nil && !failed && ctx.Err() == nil {
			u.logger.Error("the backup fails", "err", err)
		}
		failed = err != nil
		if !wait.For(ctx, u.opts.Interval-time.Since(began)) || ctx.Err() != nil {
			return nil
		}
	}
}

// Finish implements offsite.Uploader. A member's term ends just before its store closes.
func (u *Uploader) Finish(ctx context.Context) {
	if at := u.resigned.Load(); at == nil || time.Since(*at) > finishWithin {
		return
	}
	if err := u.uploadRest(ctx); err != nil {
		u.logger.Error("the backup lacks the end of the log until the next upload", "uploaded", u.counters().Uploaded, "err", err)
	}
}

func (u *Uploader) uploadRest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, finishWithin)
	defer cancel()
	return u.run(ctx)
}

// Detach implements offsite.Uploader.
func (u *Uploader) Detach() {
	u.detach()
	u.turn.Lock()
	defer u.turn.Unlock()
	u.log, u.state = nil, nil
}

// Flush runs one round now.
func (u *Uploader) Flush(ctx context.Context) error {
	if !u.store.Leads() {
		return ErrInactive
	}
	return u.run(ctx)
}

// run runs a round, and again if the log has changed under it.
func (u *Uploader) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(u.detached, cancel)()
	return u.turn.Do(ctx, func() (err error) {
		if u.detached.Err() != nil {
			return ErrInactive
		}
		if u.opts.Interval < 0 {
			u.refusal = fmt.Errorf("%w: the interval of the backup is %v, want 0 or more", fs.ErrInvalid, u.opts.Interval)
		}
		defer u.measure()(&err)
		for range maxAttempts {
			if err = cmp.Or(u.refusal, ctx.Err()); err != nil {
				return err
			}
			if err = u.round(ctx); errors.Is(err, errChanged) || errors.Is(err, errLost) {
				u.logger.Warn("the backup continues after its last full pack that equals the log", "reason", err)
				u.log = nil
			} else if !errors.Is(err, errOvertaken) {
				break
			}
		}
		return err
	})
}

func (u *Uploader) round(ctx context.Context) error {
	cuts := u.store.Cuts()
	view, marker, err := u.store.Look(ctx)
	if err != nil {
		return err
	}
	if u.stale.Swap(false) || u.log == nil {
		u.log = nil
		if err := u.resume(ctx, view, marker.SegmentSize, cuts); err != nil {
			return err
		}
	}
	log, from := u.log, u.log.at.offset
	log.source, log.segmentSize = view, marker.SegmentSize
	if err := log.checkUnchanged(); err != nil {
		return err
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
	if err := u.state.store(ctx, log.at, marker.SegmentSize); err != nil {
		return err
	}
	if end == from || time.Since(u.listed) < auditEvery {
		return nil
	}
	return u.audit(ctx)
}
