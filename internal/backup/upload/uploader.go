package upload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/claim"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

const (
	defaultInterval = 10 * time.Second
	maxAttempts     = 3 // of a round during which the log changes
)

var (
	// ErrOtherStore means that the bucket holds the backup of a log that has nothing in common with the store's.
	ErrOtherStore = errors.New("the bucket holds the backup of another log")
	// ErrInactive means that there is no store to upload.
	ErrInactive = errors.New("the backup has no store that is open and leads")

	errChanged   = errors.New("the log was cut or changed during its upload")
	errOvertaken = errors.New("retention deletes the log faster than it is uploaded")
)

// Options configure an [Uploader]. Package backup explains most fields.
type Options struct {
	Bucket     bucket.Bucket
	Keys       *pack.Keys
	Interval   time.Duration
	NewHistory bool
	Keep       time.Duration
	Logger     *slog.Logger
	FullSize   int64 // for tests; default pack.FullSize
}

// Uploader implements offsite.Uploader. Its methods may be called from many goroutines.
type Uploader struct {
	opts  Options // its bucket changes only while the claim is held
	store offsite.Store
	home  offsite.Home
	name  string // of the URL in the store's records
	place string
	claim *claim.Holder
	meter
	needs    atomic.Int64
	cuts     atomic.Int64              // of the store, when the upload was last resumed
	resigned atomic.Pointer[time.Time] // the end of the last term, or nil
	stale    atomic.Bool               // another leader may have gone on
	current  atomic.Bool               // the last round has succeeded
	detached context.Context           // ends the rounds of all callers
	detach   context.CancelFunc

	turn        service.Turn // held during a round; guards the fields below
	log         *logCopy     // nil until the bucket is listed, and after the log has changed
	state       *stateCopy   // set together with log
	auditAt     time.Time
	identity    offsite.Identity
	unsaved     bool  // the identity has changed
	upgraded    bool  // the store had no identity
	awaitsClaim bool  // nothing else keeps the store from uploading
	admitted    bool  // this run has held the claim
	refusal     error // it lasts for the run, or for the term of a leader
}

// New returns an uploader. It makes no request.
func New(store offsite.Store, o Options) *Uploader {
	o.Interval, o.FullSize = cmp.Or(o.Interval, defaultInterval), cmp.Or(o.FullSize, pack.FullSize)
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	u := &Uploader{opts: o, store: store, home: store.Home(), turn: service.NewTurn()}
	u.name = cmp.Or(u.URL(), offsite.Unnamed)
	u.logger, u.maxLag, u.complete = o.Logger, max(time.Minute, 6*o.Interval), time.Now()
	u.detached, u.detach = context.WithCancel(context.Background())

	run := claim.Options{Interval: o.Interval, Dir: u.home.Dir, Inside: u.home.Inside, Group: u.home.GroupID}
	run.Seat, u.place = seatOf(u.home)
	if o.Keys == nil {
		run.Place = u.place
	}
	u.claim = claim.New(o.Bucket, run)
	u.opts.Bucket = u.claim.Guard(o.Bucket)
	return u
}

func (u *Uploader) isMember() bool { return u.home.GroupID != "" }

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
	if u.isMember() {
		u.claim.Resigned()
	}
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
		u.free(ctx, abortWithin)
		return err
	}
	return u.uploadRest(context.WithoutCancel(ctx))
}

// beside runs tasks until ctx ends or its result is called, which waits for them.
func beside(ctx context.Context, tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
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
	defer beside(ctx, u.keepClaim)()
	if u.opts.Keep > 0 {
		defer beside(ctx, u.keepPruning)()
	}
	for failed := false; ; {
		began := time.Now()
		err := u.awaitAndRun(ctx)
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

// Detach implements offsite.Uploader.
func (u *Uploader) Detach() {
	u.detach()
	u.turn.Lock()
	defer u.turn.Unlock()
	u.log, u.state = nil, nil
	u.claim.Close()
}

// Flush runs one round now. It waits for one term at most, if the URL has another's claim.
func (u *Uploader) Flush(ctx context.Context) error {
	if !u.store.Leads() {
		return ErrInactive
	}
	defer beside(ctx, u.keepClaim)()
	return u.awaitAndRun(ctx)
}

// awaitAndRun is run, but first watches a claim until it has changed or lapsed.
func (u *Uploader) awaitAndRun(ctx context.Context) error {
	var last *watching
	for {
		err := u.run(ctx, false)
		w, waits := errors.AsType[*watching](err)
		if !waits {
			return err
		}
		if last != nil && w.left > last.left { // yet another run has written the claim
			return fmt.Errorf("%w: %s has just begun to upload there", ErrOtherWriter, w.owner)
		}
		last = w
		if !wait.For(ctx, w.pause()) {
			return ctx.Err()
		}
	}
}
