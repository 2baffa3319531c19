// Package backups holds what only the verbs backup and restore do with a backup. They upload a directory that another process
// writes, list, verify and prune, and repair a restored log. That needs forensics, which a program with a backup does not compile.
package backups

import (
	"cmp"
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/backup/upload"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/tool/readfs"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Backup is the library's backup with the methods of the verbs.
type Backup struct {
	*backup.Backup

	// LogDirs and TieredDir are those of rocketstore.Options, for [Backup.Upload] and [Backup.Follow].
	LogDirs   []string
	TieredDir string

	bucket bucket.Bucket
	opts   backup.Options
}

// New is [backup.New].
func New(to bucket.Bucket, o *backup.Options) *Backup {
	return &Backup{Backup: backup.New(to, o), bucket: to, opts: *cmp.Or(o, &backup.Options{})}
}

func (b *Backup) list(ctx context.Context) (*history.Listing, error) {
	return history.ListReadable(ctx, bucket.Logged(b.bucket, b.opts.Logger), (*pack.Keys)(b.opts.Keys))
}

// Upload copies what the bucket lacks of the store in dir. A broker may be running there; the directory is only read.
// For a DLedger log or batch queues, the error matches errors.ErrUnsupported. A gap is not an error: see Status.
// If another uploader has not stopped cleanly, Upload first watches its claim, by default for 90 seconds.
func (b *Backup) Upload(ctx context.Context, dir string) error {
	return b.read(ctx, dir, func(u *upload.Uploader, ctx context.Context) error {
		uploaded := func() int64 { return u.Status().Uploaded }
		err := bucket.WhileBusy(ctx, bucket.Logged(b.bucket, b.opts.Logger), uploaded, func() error { return u.Flush(ctx) })
		return u.EndSingle(ctx, err)
	})
}

// Follow is [Backup.Upload] at each interval, and goes on after outages. When ctx ends, it uploads the rest for at most 20 seconds,
// and returns the result of that. The broker's retention does not wait for it. Meanwhile Flush uploads what the broker has written.
func (b *Backup) Follow(ctx context.Context, dir string) error {
	return b.read(ctx, dir, (*upload.Uploader).Follow)
}

// read connects a directory with the backup, as an open store connects itself.
func (b *Backup) read(ctx context.Context, dir string, run func(*upload.Uploader, context.Context) error) error {
	d, err := OpenDir(dir, b.LogDirs, b.TieredDir)
	if err != nil {
		return err
	}
	logger := badnews.Or(nil)
	defer badnews.Flush(logger)
	u, _ := offsite.New(b, d, logger).Uploader.(*upload.Uploader) // the only kind that a backup makes
	defer u.Detach()
	return run(u, ctx)
}

// Restore is [backup.Backup.Restore] with a [Mender].
func (b *Backup) Restore(ctx context.Context, dir string, at backup.Point, o *backup.RestoreOptions) (*backup.Restored, error) {
	l, err := b.list(ctx)
	if err != nil {
		return nil, err
	}
	res, err := restore.Dir(ctx, l, dir, restore.Point(at), restore.Options{Progress: cmp.Or(o, &backup.RestoreOptions{}).Progress, Mender: Mender{}})
	return (*backup.Restored)(res), err
}

// Mender implements [restore.Mender].
type Mender struct{}

// Cut implements [restore.Mender].
func (Mender) Cut(ctx context.Context, fsys mappedfile.FS, at int64) (gone []string, _ error) {
	fix, err := repair.Open(fsys)
	if err != nil {
		return nil, err
	}
	fix.Reuse = true
	journal, err := fix.Cut(ctx, at)
	if err = errors.Join(err, fix.Close()); err != nil {
		return nil, err
	}
	return journal.Gone, safefile.RemoveAll(fsys, journal.Dir()) // what was cut is still in the bucket
}

// WriteWheel implements [restore.Mender].
func (Mender) WriteWheel(ctx context.Context, fsys mappedfile.FS) (warnings []string, _ error) {
	d, err := read.Open(readfs.Of(fsys))
	if err != nil {
		return nil, err
	}
	_, err = timers.Rebuild(ctx, d, fsys, func(f finding.Finding) { warnings = append(warnings, f.File+": "+f.Text) })
	return warnings, err
}
