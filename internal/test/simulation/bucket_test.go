package simulation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore"
	continuous "github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/engine/peerrepair"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// uploads reports whether the store of a history has a continuous backup.
func uploads(seed uint64) bool { return seed%19 == 5 }

func bucketOperations() []operation {
	return []operation{
		{"requests will fail", 6, (*world).failRequests},
		{"the uploader is killed", 3, (*world).killUploader},
		{"restore", 10, (*world).restore},
	}
}

// offsite is the bucket of a history.
type offsite struct {
	bucket   *buckettest.Bucket // nil if the history has none
	backup   *continuous.Backup
	fault    atomic.Pointer[func() error] // decides each request
	edited   bool                         // records were changed in place; the bucket keeps what it has
	emptied  bool                         // a cut has left no record, so the store looks wiped
	pressed  bool                         // retention has had a reason not to wait
	robbed   bool                         // the bucket has lost objects
	keep     time.Duration                // the uploader prunes
	restored *restoredPoint               // the last one
}

type restoredPoint struct {
	state history.Object
	start int64
	log   []byte
}

func (w *world) newBucket() {
	replaces := w.offsite.bucket != nil
	w.offsite.bucket, w.offsite.edited, w.offsite.restored = buckettest.New(), false, nil
	w.offsite.robbed = w.offsite.robbed || replaces // the store takes it for the old one
	w.offsite.bucket.SetHook(func(context.Context, buckettest.Op, string) error {
		if w.disk.state().death != alive {
			return buckettest.ErrRefused
		} else if fault := w.offsite.fault.Load(); fault != nil {
			return (*fault)()
		}
		return nil
	})
}

func (w *world) drawBackup(o *rocketstore.Options) {
	if b := &w.offsite; b.bucket != nil {
		b.backup = continuous.New(b.bucket, &continuous.Options{
			Interval: pick(w, time.Second, 5*time.Second, 0), NewHistory: b.edited || b.emptied, Keep: b.keep,
		})
		o.Backup = b.backup
	}
}

// afterRequests lets a few requests pass, and gives the next n to a fault.
func (w *world) afterRequests(n int64, fault func() error) {
	var count atomic.Int64
	count.Store(-w.rng.Int64N(4))
	w.offsite.fault.Store(new(func() error {
		if at := count.Add(1); at > 0 && at <= n {
			return fault()
		}
		return nil
	}))
}

func (w *world) failRequests() {
	n, err := pick[int64](w, 1, 4, 10, 1000), pick(w, buckettest.ErrRefused, buckettest.ErrLostAnswer, errors.New("outage"))
	w.say("%d times: %v", n, err)
	w.afterRequests(n, func() error { return err })
}

// killUploader ends the process during a request, which may still take effect.
func (w *world) killUploader() {
	w.flood()
	how, err := pick(w, killed, powerCut), pick(w, buckettest.ErrRefused, buckettest.ErrLostAnswer)
	w.afterRequests(1, func() error { w.disk.die(how); return err })
	_ = w.offsite.backup.Flush(w.ctx) // the next restore judges the bucket
	w.offsite.fault.Store(nil)
}

// flush reports whether the bucket has the store as the model knows it.
func (w *world) flush() bool {
	b := &w.offsite
	b.fault.Store(nil)
	w.sleep(2 * time.Second) // the last retry ends
	w.sync()
	if !w.healthy() || w.group != nil && w.group.stop == nil {
		return false
	}
	start, end := w.model.start, w.model.end
	err := b.backup.Flush(w.ctx)
	if errors.Is(err, rocketstore.ErrDiskFull) || !w.ok("Flush", err) {
		return false
	}
	w.settle()
	status := b.backup.Status()
	if status.Uploaded < end {
		fail("after Flush the bucket ends at %d, and the log at %d", status.Uploaded, end)
	}
	if names := b.bucket.PutAgain(); len(names) > 0 {
		fail("objects were written twice: %v", names)
	}
	w.checkNoFalseAlarm(status.Warning)
	if status.Missed > 0 && !b.pressed && !w.disk.room.small() {
		fail("retention has not waited for the upload: %s", status.Warning)
	}
	return w.healthy() && start == w.model.start && end == w.model.end && len(w.model.live()) > 0
}

// restore checks that the bucket gives the present store, and still has the log of the last restore.
func (w *world) restore() {
	b, m := &w.offsite, w.model
	if b.bucket == nil || !w.flush() {
		return
	}
	l := must(history.List(w.ctx, b.bucket.Clone(), nil))
	if b.restored != nil && b.keep == 0 && w.historyWith(l, b.restored) == nil {
		fail("the bucket has lost the log that it held from %d", b.restored.start)
	}
	state := slices.MaxFunc(l.States, func(a, b history.Object) int { return cmp.Compare(a.Time, b.Time) })
	b.restored = &restoredPoint{state: state, start: m.start}
	for at, size := m.start, w.shape.SegmentSize; at < m.end; at += size {
		b.restored.log = append(b.restored.log, readPrefix(w.disk.power, peerrepair.Log{SegmentSize: size}.FileOf(at), min(size, m.end-at))...)
	}
	w.doneReading()
	h := w.historyWith(l, b.restored)
	if h == nil && !b.edited {
		fail("no history has the log from %d to %d", m.start, m.end)
	} else if h == nil {
		w.say("the operator starts a new backup")
		w.stop(alive)
		w.newBucket()
		w.open()
		return
	}
	o := rocketstore.Options{FS: memfs.New(), NoIndex: w.shape.NoIndex, Now: w.now, DedupWindow: w.opts.DedupWindow, Compaction: w.shape.Compaction}
	res, err := restore.Into(w.ctx, l, o.FS, restore.Point{History: h.ID, To: m.end}, restore.Options{Mender: backups.Mender{}, Store: o})
	if err != nil || res.NeedsRepair || res.LogStart != m.start {
		fail("the restore of %d to %d gives %+v, %v", m.start, m.end, res, err)
	}
	w.say("restored: %+v", res)
	w.second("the restored store", o, w.restoredView(), w.compareRestored)
}

// restoredView returns the model of a store that is restored to the present moment.
func (w *world) restoredView() *model {
	shown := w.model.view(w.model.end)
	for i := range shown.keyed.updates { // the restored store must repeat the last rounds
		shown.keyed.updates[i].replaced = false
	}
	return shown
}

// compareRestored checks what the log alone cannot give.
func (w *world) compareRestored(s *rocketstore.Store) {
	if !w.unharmed() {
		return
	}
	for _, q := range distinctQueues {
		got, _ := s.Queue(q.topic, q.id)
		if want, _ := w.store.Queue(q.topic, q.id); got.Max < want.Max {
			fail("the restored queue is %+v, want %+v", got, want)
		}
		for _, group := range []string{consumerGroup, batchGroup} {
			got, _ := s.ConsumerOffset(q.topic, group, q.id)
			if want, _ := w.store.ConsumerOffset(q.topic, group, q.id); got != want {
				fail("the restored offset of %s in %v is %d, want %d", group, q, got, want)
			}
		}
	}
}

func (w *world) historyWith(l *history.Listing, want *restoredPoint) *history.History {
	for _, h := range must(l.Histories(w.ctx)) {
		var log []byte
		for _, p := range h.Between(want.start, want.start+int64(len(want.log))) {
			log = append(log, must(h.Read(w.ctx, p))...)
		}
		if bytes.HasPrefix(log, want.log) && must(h.Holds(w.ctx, want.state)) {
			return h
		}
	}
	return nil
}
