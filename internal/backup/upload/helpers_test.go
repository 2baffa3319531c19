package upload_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/backup/upload"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

const segment = 16 << 10

// rig is a store in a directory, and a bucket.
type rig struct {
	*testing.T
	dir    string
	bucket *buckettest.Bucket
	opts   rocketstore.Options
	store  *rocketstore.Store
	backup *backups.Backup
}

// withRig runs a test on a simulated clock.
func withRig(t *testing.T, test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) { test(newRig(t, buckettest.New())) })
}

func newRig(t *testing.T, b *buckettest.Bucket) *rig {
	t.Cleanup(func() { require.Empty(t, b.PutAgain()) })
	return &rig{T: t, dir: golden.TempDir(t), bucket: b, opts: rocketstore.Options{
		Dialect: "5.3", SegmentSize: segment, QueueSegmentSize: 2000, IndexSlots: 16, IndexEntries: 1000, HoldDelayed: true,
		Compaction: rocketstore.Compaction{SegmentSize: 2 * segment},
	}}
}

func (r *rig) open() {
	s, err := rocketstore.Open(r.dir, &r.opts)
	require.NoError(r, err)
	r.Cleanup(func() { require.NoError(r, s.Abandon()) })
	r.store = s
	synctest.Wait()
}

func (r *rig) openWithBackup(o *backup.Options) {
	r.backup = backups.New(r.bucket, o)
	r.opts.Backup = r.backup
	r.open()
}

// beside returns an uploader that reads the directory from outside.
func (r *rig) beside(fullSize int64) *upload.Uploader { return r.besideTo(r.bucket, fullSize) }

func (r *rig) besideTo(b backup.Bucket, fullSize int64) *upload.Uploader {
	d, err := backups.OpenDir(r.dir, nil, "")
	require.NoError(r, err)
	u := upload.New(d, upload.Options{Bucket: b, FullSize: fullSize})
	r.Cleanup(u.Detach)
	return u
}

// put stores messages of about 200 bytes, and returns the new end of the log.
func (r *rig) put(topic string, n int) int64 {
	time.Sleep(time.Millisecond)
	for i := range n {
		m := &message.Message{Topic: topic, Body: fmt.Appendf(nil, "%100d", i)}
		require.NoError(r, m.SetKeys(fmt.Sprint("k", i)))
		_, err := r.store.Put(r.Context(), m)
		require.NoError(r, err)
	}
	return r.store.Stats().LogEnd
}

func (r *rig) flush(u interface{ Flush(context.Context) error }) {
	r.Helper()
	require.NoError(r, u.Flush(r.Context()))
}

func (r *rig) expire() rocketstore.Expired {
	done, err := r.store.Expire(r.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(r, err)
	return done
}

// on runs f before each request of one kind whose name has a prefix.
func (r *rig) on(op buckettest.Op, prefix string, f func(context.Context) error) {
	r.bucket.SetHook(func(ctx context.Context, o buckettest.Op, name string) error {
		if o == op && strings.HasPrefix(name, prefix) {
			return f(ctx)
		}
		return nil
	})
}

func refuse(context.Context) error { return buckettest.ErrRefused }

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// log returns the store's log from its files.
func (r *rig) log() string {
	start, end := r.store.Bounds()
	var log []byte
	for at := start; at < end; at += segment {
		b, err := os.ReadFile(r.segmentFile(at))
		require.NoError(r, err)
		log = append(log, b...)
	}
	return string(log[:end-start])
}

func (r *rig) segmentFile(at int64) string {
	return filepath.Join(r.dir, "commitlog", fmt.Sprintf("%020d", at-at%segment))
}

func (r *rig) overwrite(at int64, content string) {
	f, err := os.OpenFile(r.segmentFile(at), os.O_WRONLY, 0)
	require.NoError(r, err)
	_, err = f.WriteAt([]byte(content), at%segment)
	require.NoError(r, errors.Join(err, f.Close()))
}

func (r *rig) list() *history.Listing {
	l, err := history.List(r.Context(), r.bucket.Clone(), nil)
	require.NoError(r, err)
	return l
}

// requireHistories checks the logs in the bucket, newest first.
func (r *rig) requireHistories(want ...string) {
	r.Helper()
	all, err := r.list().Histories(r.Context())
	require.NoError(r, err)
	require.Len(r, all, len(want))
	for i, h := range all {
		var log []byte
		for _, p := range h.Packs {
			b, err := h.Read(r.Context(), p)
			require.NoError(r, err)
			log = append(log, b...)
		}
		require.Zero(r, strings.Compare(want[i], string(log)), "history %d has %d bytes, want %d", i, len(log), len(want[i]))
	}
}

func (r *rig) restore() *rocketstore.Store {
	r.Helper()
	fsys := memfs.New()
	_, err := restore.Into(r.Context(), r.list(), fsys, restore.Point{}, restore.Options{})
	require.NoError(r, err)
	s, err := rocketstore.Open("", &rocketstore.Options{FS: fsys, HoldDelayed: true})
	require.NoError(r, err)
	r.Cleanup(func() { require.NoError(r, s.Abandon()) })
	return s
}

// requireRestorable compares the queues and offsets of a restore with those of the store.
func (r *rig) requireRestorable() {
	r.Helper()
	s := r.restore()
	require.Equal(r, queuesOf(r.T, r.store), queuesOf(r.T, s))
	require.ElementsMatch(r, (*assembly.Store)(r.store).ConsumerOffsets(), (*assembly.Store)(s).ConsumerOffsets())
}

func queuesOf(t *testing.T, s *rocketstore.Store) (queues []rocketstore.QueueInfo) {
	for q, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		if q.Max > 0 {
			queues = append(queues, q)
		}
	}
	return queues
}
