package simulation

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	continuous "github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// aloneInBucket holds the pinned seeds whose histories lack sharedBucketOperations. Add none.
var aloneInBucket = []uint64{8137, 42622, 43724, 9500347, 9544579, 33003252, 33030707, 33091051, 97228458, 101042917, 109982930}

// sharesBucket reports whether others than the store change the bucket of a history, or try to.
func sharesBucket(seed uint64) bool { return uploads(seed) && !slices.Contains(aloneInBucket, seed) }

// keepOf returns backup.Options.Keep for a history.
func keepOf(seed uint64) time.Duration {
	if !sharesBucket(seed) {
		return 0
	}
	return []time.Duration{0, 0, 0, time.Second, time.Minute}[seed%5]
}

func sharedBucketOperations() []operation {
	return []operation{
		{"a copy uploads too", 3, (*world).uploadCopy},
		{"the bucket loses objects", 3, (*world).loseObjects},
		{"prune the backup", 3, (*world).pruneBackup},
		{"an empty volume restores itself", 3, (*world).startEmpty},
	}
}

// uploadCopy starts a restored store with the original's bucket. It must change nothing there.
func (w *world) uploadCopy() {
	b := &w.offsite
	if !w.flush() {
		return
	}
	o := rocketstore.Options{FS: memfs.New(), NoIndex: w.shape.NoIndex, Now: w.now, HoldDelayed: true, Compaction: w.shape.Compaction}
	l := must(history.List(w.ctx, b.bucket.Clone(), nil))
	newest := restore.Point{History: must(l.Histories(w.ctx))[0].ID}
	if res, err := restore.Into(w.ctx, l, o.FS, newest, restore.Options{Store: o}); err != nil || res.NeedsRepair {
		w.say("no copy: %v", err) // the operation "restore" judges that
		return
	}
	watched := &readOnlyBucket{Bucket: b.bucket}
	upload := continuous.New(watched, &continuous.Options{Interval: time.Second})
	o.Backup = upload
	s := must(rocketstore.Open("", &o))
	defer func() { _ = s.Abandon() }()
	_, _ = s.Put(w.ctx, &message.Message{Topic: "Staging"}) // the copy may have the original's limits
	for range 3 {                                           // longer than a renewal
		w.sleep(11 * time.Second)
	}
	leads := w.group == nil || w.group.stop != nil
	if !w.healthy() || !leads {
		return
	}
	if err := upload.Flush(w.ctx); !errors.Is(err, continuous.ErrOtherWriter) || watched.changes.Load() > 0 {
		fail("the copy gives %v after %d attempts to change the bucket", err, watched.changes.Load())
	}
}

// readOnlyBucket counts the requests that would change a bucket.
type readOnlyBucket struct {
	continuous.Bucket
	changes atomic.Int64
}

func (b *readOnlyBucket) Put(ctx context.Context, name string, _ []byte) error {
	return b.Delete(ctx, name)
}

func (b *readOnlyBucket) Delete(context.Context, string) error {
	b.changes.Add(1)
	return errors.ErrUnsupported
}

// loseObjects deletes some objects. After the next audit, the bucket must give the present store again.
func (w *world) loseObjects() {
	b := &w.offsite
	if !w.flush() {
		return
	}
	prefix, share := pick(w, "", "", "log/", "tail/", "state/", "file/", "claim"), pick(w, 1, 1, 3)
	for _, name := range b.bucket.Names(prefix) {
		if w.oneIn(share) {
			w.say("lost: %s", name)
			b.bucket.Lose(name)
		}
	}
	b.restored, b.robbed, b.pressed = nil, true, true // retention may have deleted what is lost
	if w.oneIn(2) {
		w.stop(pick(w, alive, killed))
		w.open()
	} else {
		b.fault.Store(new(func() error { return errors.New("outage") }))
		w.flood()
		if b.backup.Flush(w.ctx) == nil { // no request has failed, so only the clock would bring an audit
			w.stop(alive)
			w.open()
		}
		b.fault.Store(nil)
	}
	w.restore()
}

// pruneBackup prunes beside the uploader. The next restore judges the bucket.
func (w *world) pruneBackup() {
	b := &w.offsite
	if !w.flush() {
		return
	}
	maxAge := pick(w, 0, time.Millisecond, 20*time.Second)
	newest := must(must(history.List(w.ctx, b.bucket.Clone(), nil)).Histories(w.ctx))[0].ID
	done, err := backups.New(b.bucket, nil).Prune(w.ctx, maxAge, history.PruneOptions{History: newest})
	if err != nil && !b.robbed && w.healthy() {
		fail("Prune: %v", err)
	}
	w.say("pruned: %+v, %v", done, err)
	b.restored = nil
	w.flood()
	w.restore()
}

// startEmpty opens an empty directory with RestoreIfEmpty, as if the store's volume were lost. It must become the present store.
func (w *world) startEmpty() {
	b := &w.offsite
	if b.edited || !w.flush() {
		return
	}
	o := rocketstore.Options{FS: memfs.New(), NoIndex: w.shape.NoIndex}
	o.Backup = continuous.New(b.bucket.Clone(), &continuous.Options{RestoreIfEmpty: true})
	w.second("the store on an empty volume", o, w.restoredView(), w.compareRestored)
}

// checkNoFalseAlarm checks that the uploader reports a loss only after one.
func (w *world) checkNoFalseAlarm(warning string) {
	if b := &w.offsite; strings.Contains(warning, "has lost") && !b.robbed {
		fail("no object was lost, but the warning is: %s", warning)
	}
}
