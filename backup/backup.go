// Package backup copies a store to object storage while it runs, and restores it to any moment.
//
// Set the result of [New] as rocketstore.Options.Backup. Package backup/s3 opens a bucket of S3, and [Dir] uses a mounted disk.
// "storectl backup" copies a directory that another process writes, and lists, verifies and prunes a backup.
// docs/tools/backup.md is the manual.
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
	// Keep makes the upload delete what no restore to a moment within this age needs. Default: an upload never prunes.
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
	// Logger receives failures, waits for the bucket, gaps and files that are left out. Default: that of the store, or else only errors, to [slog.Default].
	Logger *slog.Logger
}

// Backup is the backup of one store in a bucket. Its methods may be called from many goroutines.
type Backup struct {
	plug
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
	b.plug = offsite.NewHook(b.attach, b.asSource())
	return b
}

func (b *Backup) attach(s offsite.Store, logger *slog.Logger) offsite.Uploader {
	o := &b.opts
	u := upload.New(s, upload.Options{
		Bucket: b.bucket, Keys: (*pack.Keys)(o.Keys), Interval: o.Interval, NewHistory: o.NewHistory, Keep: o.Keep,
		Logger: cmp.Or(o.Logger, logger),
	})
	b.uploader.Store(u)
	return u
}

// Flush returns nil once the bucket has all earlier puts and consumer offsets of the open store. It fails for a closed store,
// and for a follower in a group.
func (b *Backup) Flush(ctx context.Context) error {
	if u := b.uploader.Load(); u != nil {
		return u.Flush(ctx)
	}
	return upload.ErrInactive
}

// Status describes the latest upload as of its last round, also after it has ended. It makes no request.
func (b *Backup) Status() rocketstore.BackupStats {
	if u := b.uploader.Load(); u != nil {
		return rocketstore.BackupStats(u.Status())
	}
	return rocketstore.BackupStats{}
}
