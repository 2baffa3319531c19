// Package backup copies a store to object storage while it runs, and restores it to any moment.
//
// Set the result of [New] as rocketstore.Options.Backup, or call [Backup.Follow] beside a broker. Package backup/s3 opens a
// bucket of S3, and [Dir] uses a mounted disk. docs/tools/backup.md is the manual.
package backup

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/upload"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
)

// ErrOtherStore refuses an upload, because the bucket holds a log that has nothing in common with the store's. Usually the store
// has lost its files, and should be restored. See [Options].NewHistory.
var ErrOtherStore = upload.ErrOtherStore

// ErrOtherWriter refuses an upload, because another store writes to the bucket, or has written there since this one was restored.
// Usually a copy for tests has been started with the original's settings. See [Options].NewHistory.
var ErrOtherWriter = upload.ErrOtherWriter

// Options configure a [Backup]. The zero value, and nil, mean the defaults.
type Options struct {
	// Interval is the time between two uploads of new records. Default 10 s.
	Interval time.Duration
	// MaxAge is how much of the past [Backup.Prune] keeps. Default: everything.
	MaxAge time.Duration
	// Keep makes the upload itself prune what is older, as [Backup.Prune] would. Default: an upload never prunes.
	Keep time.Duration
	// Keys encrypt and decrypt the objects. Default: no encryption.
	Keys *Keys
	// NewHistory uploads a store in spite of [ErrOtherStore] or [ErrOtherWriter], as soon as no other uploader is at work. The other
	// log stays in the bucket, as a history of its own. Set it for one start only: it takes the protection away from copies too.
	NewHistory bool
	// RestoreIfEmpty makes rocketstore.Open, a broker or the founder of a group first restore the newest moment, if its directory has
	// no record and no sign of expired ones. The start waits for the bucket until its context ends, and the next start continues an
	// interrupted restore. A bucket without a backup gives a new store.
	//
	// Without this option or NewHistory, each of them refuses such a directory with [ErrOtherStore] if the bucket has records.
	RestoreIfEmpty bool
	// LogDirs and TieredDir are those of rocketstore.Options, for [Backup.Upload] and [Backup.Follow].
	LogDirs   []string
	TieredDir string
	// Logger receives failures, waits for the bucket, gaps and files that are left out. Default: that of the store, or else only errors, to [slog.Default].
	Logger *slog.Logger
}

// Backup is the backup of one store in a bucket. Its methods may be called from many goroutines.
type Backup struct {
	plug
	sourceHook
	bucket   Bucket // with the quick tries of an uploader
	given    Bucket
	opts     Options
	newStore sync.Once                       // the warning that RestoreIfEmpty has found no backup
	uploader atomic.Pointer[upload.Uploader] // of the latest store or directory
}

// plug gives the embedded field an unexported name.
type plug = offsite.Hook

// New returns the backup in a bucket. It makes no request.
func New(to Bucket, o *Options) *Backup {
	b := &Backup{bucket: bucket.Patient(to), given: to, opts: *cmp.Or(o, &Options{})}
	b.plug = func(s offsite.Store, logger *slog.Logger) offsite.Uploader { return b.attach(s, logger) }
	b.sourceHook = b.asSource
	return b
}

// persistent returns the bucket for one task that waits out an outage.
func (b *Backup) persistent() Bucket {
	var tell func(string)
	if logger := b.opts.Logger; logger != nil {
		tell = func(text string) { logger.Warn("the backup waits for its bucket", "reason", text) }
	}
	return bucket.Persistent(b.given, tell)
}

func (b *Backup) attach(s offsite.Store, logger *slog.Logger) *upload.Uploader {
	o := &b.opts
	u := upload.New(s, upload.Options{
		Bucket: b.bucket, Keys: (*pack.Keys)(o.Keys), Interval: o.Interval, NewHistory: o.NewHistory, Keep: o.Keep,
		Logger: cmp.Or(o.Logger, logger),
	})
	b.uploader.Store(u)
	return u
}

// Upload copies what the bucket lacks of the store in dir. A broker may be running there; the directory is only read.
// For a DLedger log or batch queues, the error matches errors.ErrUnsupported. A gap is not an error: see [Backup.Status].
// If another uploader has not stopped cleanly, Upload first watches its claim, by default for 90 seconds.
func (b *Backup) Upload(ctx context.Context, dir string) error {
	return b.read(ctx, dir, func(u *upload.Uploader, ctx context.Context) error {
		uploaded := func() int64 { return u.Status().Uploaded }
		err := bucket.WhileBusy(ctx, b.persistent(), uploaded, func() error { return u.Flush(ctx) })
		return u.EndSingle(ctx, err)
	})
}

// Follow is [Backup.Upload] at each interval, and goes on after outages. When ctx ends, it uploads the rest for at most 20 seconds,
// and returns the result of that. The broker's retention does not wait for it.
func (b *Backup) Follow(ctx context.Context, dir string) error {
	return b.read(ctx, dir, (*upload.Uploader).Follow)
}

func (b *Backup) read(ctx context.Context, dir string, run func(*upload.Uploader, context.Context) error) error {
	d, err := upload.OpenDir(dir, b.opts.LogDirs, b.opts.TieredDir)
	if err != nil {
		return err
	}
	logger := badnews.Or(nil)
	defer badnews.Flush(logger)
	u := b.attach(d, logger)
	defer u.Detach()
	return run(u, ctx)
}

// Flush returns nil once the bucket has all earlier puts and consumer offsets of the open store. During [Backup.Follow] it
// uploads what the broker has written. It fails for a closed store, and for a follower in a group.
func (b *Backup) Flush(ctx context.Context) error {
	if u := b.uploader.Load(); u != nil {
		return u.Flush(ctx)
	}
	return upload.ErrInactive
}

// Status describes an upload.
type Status = rocketstore.BackupStats

// Status describes the latest upload as of its last round, also after it has ended. It makes no request.
func (b *Backup) Status() Status {
	if u := b.uploader.Load(); u != nil {
		return Status(u.Status())
	}
	return Status{}
}
