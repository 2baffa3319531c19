package restore_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/message"
)

const segmentSize = 4096 // 10 messages

// site is an open store and its bucket. Each message and each upload takes a second of the bubble's clock.
type site struct {
	*rocketstore.Store
	t      *testing.T
	ctx    context.Context //nolint:containedctx // that of the test
	dir    string
	bucket *buckettest.Bucket
	backup *backups.Backup
	result *backup.Restored
}

func withSite(t *testing.T, test func(*testing.T, *site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newSite(t, buckettest.New())) })
}

func newSite(t *testing.T, b *buckettest.Bucket) *site {
	t.Helper()
	return open(t, newPath(t), b, &rocketstore.Options{
		SegmentSize: segmentSize, QueueSegmentSize: 2000, IndexSlots: 16, IndexEntries: 256, Dialect: "5.3",
	})
}

func newPath(t *testing.T) string {
	t.Helper()
	return filepath.Join(golden.TempDir(t), "store")
}

func open(t *testing.T, dir string, b *buckettest.Bucket, o *rocketstore.Options) *site {
	t.Helper()
	s, err := rocketstore.Open(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Abandon()) })
	return &site{Store: s, t: t, ctx: t.Context(), dir: dir, bucket: b, backup: backups.New(b, nil)}
}

func order(letter string) *message.Message {
	m := &message.Message{Topic: "Orders", Body: []byte(strings.Repeat(letter, 290))}
	_ = m.SetKeys(letter) // a letter is valid
	return m
}

// put stores one message for each letter, and returns the time of the last.
func (s *site) put(letters string) time.Time {
	for _, letter := range letters {
		time.Sleep(time.Second)
		_, err := s.Put(s.ctx, order(string(letter)))
		require.NoError(s.t, err)
	}
	synctest.Wait()
	return time.Now()
}

func (s *site) letters() string {
	var all []byte
	q, _ := s.Queue("Orders", 0)
	for r, err := range s.Messages("Orders", 0, q.Min) {
		require.NoError(s.t, err)
		all = append(all, r.Body[0])
	}
	return string(all)
}

func (s *site) consume(upTo int64) { s.SetConsumerOffset("Orders", "billing", 0, upTo) }

func (s *site) consumed() int64 {
	at, _ := s.ConsumerOffset("Orders", "billing", 0)
	return at
}

// addLargeFile gives the next state an object in file/.
func (s *site) addLargeFile(letter string) {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "config", "consumerFilter.json"), fmt.Appendf(nil, `{"%s":1}%40000s`, letter, ""), 0o600))
}

// upload is one run of an uploader beside the store. It returns a time after the state.
func (s *site) upload() time.Time {
	time.Sleep(time.Second)
	require.NoError(s.t, s.Checkpoint(s.ctx))
	require.NoError(s.t, s.backup.Upload(s.ctx, s.dir))
	return time.Now()
}

// takeOver is upload for a store that another has replaced.
func (s *site) takeOver() time.Time {
	s.backup = backups.New(s.bucket, &backup.Options{NewHistory: true})
	return s.upload()
}

// expire leaves only the last segment.
func (s *site) expire() {
	_, err := s.Expire(s.ctx, rocketstore.ExpireOptions{MaxBytes: 1})
	require.NoError(s.t, err)
}

// restore checks the restored store, and opens it with default options.
func (s *site) restore(at backup.Point) *site { return s.restoreIn(newPath(s.t), at) }

func (s *site) restoreIn(dir string, at backup.Point) *site {
	s.t.Helper()
	res, err := s.backup.Restore(s.ctx, dir, at, nil)
	require.NoError(s.t, err)
	require.NoDirExists(s.t, dir+".partial")
	require.Empty(s.t, errorsIn(s.t, dir))
	restored := open(s.t, dir, s.bucket, nil)
	require.False(s.t, restored.Report().Unclean)
	restored.result = res
	return restored
}

func (s *site) refusal(at backup.Point) error {
	dir := newPath(s.t)
	_, err := s.backup.Restore(s.ctx, dir, at, nil)
	require.NoDirExists(s.t, dir)
	return err
}

func errorsIn(t *testing.T, dir string) (found []string) {
	t.Helper()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		if f.Severity == finding.Error || f.Severity == finding.Warning && strings.Contains(f.File, "timer") {
			found = append(found, fmt.Sprint(f))
		}
	}
	return found
}

// cloned returns the site with a copy of its bucket.
func (s *site) cloned() *site {
	c := *s
	c.bucket = s.bucket.Clone()
	c.backup = backups.New(c.bucket, nil)
	return &c
}

func (s *site) without(names ...string) *site {
	c := s.cloned()
	for _, name := range names {
		require.NoError(s.t, c.bucket.Delete(s.ctx, name))
	}
	return c
}

func (s *site) damaged(name string) *site {
	b, err := s.bucket.Get(s.ctx, name, 0, -1)
	require.NoError(s.t, err)
	b[len(b)/2]++
	c := s.without(name)
	c.bucket.Plant(name, b)
	return c
}

// refuse fails the requests of one kind after the first n.
func (s *site) refuse(kind buckettest.Op, n int) {
	var count atomic.Int64
	s.bucket.SetHook(func(_ context.Context, op buckettest.Op, _ string) error {
		if op != kind || count.Add(1) <= int64(n) {
			return nil
		}
		return buckettest.ErrRefused
	})
}

func (s *site) histories() []backups.History {
	all, err := s.backup.Histories(s.ctx)
	require.NoError(s.t, err)
	return all
}

func (s *site) problems() string {
	v, err := s.backup.Verify(s.ctx, history.VerifyOptions{})
	require.NoError(s.t, err)
	return strings.Join(v.Problems, "\n")
}

func (s *site) prune(maxAge time.Duration, dry bool) *history.Pruned {
	p, err := backups.New(s.bucket, nil).Prune(s.ctx, maxAge, history.PruneOptions{DryRun: dry, History: s.histories()[0].ID})
	require.NoError(s.t, err)
	return p
}

const long = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJ"
