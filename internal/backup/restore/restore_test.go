package restore_test

import (
	"io/fs"
	"os"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestRestoredOffsetsNeverPointPastTheMessages(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.consume(2)
		s.upload()
		moment := s.put("def")
		s.put(long)
		s.consume(30)
		s.upload()
		r := s.restore(backup.Point{Until: moment})
		require.Equal(t, "abcdef", r.letters())
		require.EqualValues(t, 2, r.consumed())
		require.WithinDuration(t, moment, r.result.Time, 0)
		require.Empty(t, r.result.Warnings)
		require.Equal(t, "5.3", r.Dialect().Name)
		require.EqualValues(t, 30, s.restore(backup.Point{}).consumed())
	})
}

func TestAMomentBeforeTheFirstStateSkipsNoNewMessage(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put("abc")
		s.put(long)
		s.consume(30)
		s.upload()
		r := s.restore(backup.Point{Until: moment})
		r.put("X")
		next, err := r.Message(s.ctx, "Orders", 0, r.consumed())
		require.NoError(t, err)
		require.Equal(t, order("X").Body, next.Body)
		require.Equal(t, "abcX", r.letters())
		require.WithinDuration(t, moment, r.result.Time, 0)
		require.ErrorContains(t, s.refusal(backup.Point{Until: moment.Add(-time.Hour)}), "a restore can end")
	})
}

func TestAMistakenDeletionOfATopicIsUndone(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.consume(1)
		s.upload()
		moment := s.put("d")
		time.Sleep(time.Second)
		require.NoError(t, s.DeleteTopic(s.ctx, "Orders"))
		s.upload()
		require.Empty(t, s.restore(backup.Point{}).letters())
		r := s.restore(backup.Point{Until: moment})
		require.Equal(t, "abcd", r.letters())
		require.EqualValues(t, 1, r.consumed())

		r = s.without(s.bucket.Names("state/")[0]).restore(backup.Point{Until: moment})
		require.Equal(t, "abcd", r.letters())
		require.Contains(t, r.result.Warnings[0], "consumer offsets come from then")
	})
}

func TestATopicThatIsNewerThanTheStateKeepsItsSettings(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.upload()
		require.NoError(t, s.SetCompacted("Orders"))
		moment := s.put("aba")
		s.put("c")
		s.upload()
		r := s.restore(backup.Point{Until: moment})
		require.NoError(t, r.Compact(s.ctx, "Orders"))
		require.Equal(t, "ba", r.letters())
	})
}

func TestAnOffsetInsideABatchEndsBeforeIt(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abcdefgh")
		s.consume(1)
		s.upload()
		b := s.NewBatch()
		for range 15 { // spans two packs
			b.Put(order("X"))
		}
		b.SetOffset("Orders", "billing", 0, 8)
		_, err := b.Commit(s.ctx)
		require.NoError(t, err)
		head, err := s.Message(s.ctx, names.BatchTopic, 0, 0)
		require.NoError(t, err)
		before := head.PhysicalOffset
		_, after := s.Bounds()
		s.upload()
		for _, s := range []*site{s, s.without(s.bucket.Names("state/")[0])} {
			for _, to := range []int64{before + 1, before + 200, 2 * segmentSize, after - 1} {
				r := s.restore(backup.Point{To: to})
				require.Equal(t, "abcdefgh", r.letters())
				require.Equal(t, before, r.result.LogEnd)
				require.EqualValues(t, 1, r.consumed())
				require.False(t, r.result.Time.IsZero())
			}
		}
		require.Equal(t, "abcdefghXXXXXXXXXXXXXXX", s.restore(backup.Point{To: after}).letters())
		require.ErrorContains(t, s.refusal(backup.Point{To: after + 1}), "lacks the log before offset")
		require.ErrorContains(t, s.refusal(backup.Point{To: after, Until: time.Now()}), "choose one")
	})
}

func TestSinceBringsBackExpiredMessages(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		began := time.Now()
		s.put(long)
		s.upload()
		s.expire()
		s.upload()
		require.Equal(t, long[30:], s.restore(backup.Point{}).letters())
		require.Equal(t, long, s.restore(backup.Point{Since: began}).letters())
		require.Equal(t, long[10:], s.restore(backup.Point{Since: began.Add(15 * time.Second)}).letters())
	})
}

func TestAnEmptyStoreComesBackWithItsSettings(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		require.ErrorIs(t, s.refusal(backup.Point{}), fs.ErrNotExist)
		s.upload()
		require.Empty(t, s.problems())
		require.Empty(t, s.prune(time.Nanosecond, false).Deleted)
		require.EqualValues(t, segmentSize, s.restore(backup.Point{}).Store.Layout().SegmentSize)
		_, err := s.backup.Restore(s.ctx, s.dir, backup.Point{}, nil)
		require.ErrorIs(t, err, fs.ErrExist)
	})
}

func TestOverdueTimersAreCounted(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for _, wait := range []time.Duration{time.Minute, 2 * time.Minute, 5 * time.Hour} {
			m := order("t")
			m.SetDeliverAt(time.Now().Add(wait))
			_, err := s.Put(s.ctx, m)
			require.NoError(t, err)
		}
		s.upload()
		require.NoError(t, s.Abandon())
		time.Sleep(time.Hour)

		var slow restore.Options // Store.Stats gives up on such a disk
		slow.Store.Retention.Usage = func() (u mappedfile.Usage, _ error) { time.Sleep(5 * time.Second); return u, nil }
		l, err := history.List(s.ctx, s.bucket, nil)
		require.NoError(t, err)
		res, err := restore.Into(s.ctx, l, memfs.New(), restore.Point{}, slow)
		time.Sleep(time.Minute)
		require.NoError(t, err)
		require.EqualValues(t, 2, res.OverdueTimers)

		r := s.restore(backup.Point{})
		require.EqualValues(t, 2, r.result.OverdueTimers)
		r.put("a")
		require.Equal(t, "tta", r.letters())
	})
}

func TestEachPackIsFetchedOnce(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put(long[:15])
		s.put(long)
		s.upload()
		for _, at := range []backup.Point{{}, {Until: moment}} {
			s.bucket.Reset()
			left := map[string]int64{}
			_, err := s.backup.Restore(s.ctx, newPath(t), at, &backup.RestoreOptions{Progress: func(phase string, done, total int64) { left[phase] = total - done }})
			require.NoError(t, err)
			require.Equal(t, len(s.objects())+1, s.bucket.Counts().Requests())
			require.Subset(t, left, map[string]int64{"fetch": 0})
		}
	})
}

func TestAnInterruptedRestoreContinues(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.upload()
		moment := s.put(long[3:25])
		s.put(long[25:])
		s.upload()
		s.prune(0, false)
		for want, at := range map[string]backup.Point{long: {}, long[:25]: {Until: moment}} {
			dir := newPath(t)
			_, err := s.failing(buckettest.ErrRefused, s.bucket.Names("log/")[0]).backup.Restore(s.ctx, dir, backup.Point{}, nil)
			require.ErrorContains(t, err, "resume")
			require.NoDirExists(t, dir)
			r := s.restoreIn(dir, at)
			require.Equal(t, want, r.letters())
			require.GreaterOrEqual(t, r.result.Reused, int64(segmentSize))
		}
	})
}

func TestARestoreContinuesAfterAPowerCutAtAnyStep(t *testing.T) {
	stride := longtest.Size(19, 1)
	withSite(t, func(t *testing.T, s *site) {
		at := restore.Point{Until: s.put(long[:15])}
		s.put(long[15:])
		s.consume(20)
		s.upload()
		l, err := history.List(s.ctx, s.bucket, nil)
		require.NoError(t, err)
		for steps, done := 0, false; !done; steps += stride {
			disk := crashfs.New(memfs.New())
			disk.CrashAfter(steps)
			_, err := restore.Into(s.ctx, l, disk, at, restore.Options{})
			image := disk.Image(uint64(steps))
			if done = err == nil; !done {
				_, err = restore.Into(s.ctx, l, image, at, restore.Options{})
				require.NoError(t, err, steps)
			}
			r := open(t, "", s.bucket, &rocketstore.Options{FS: image})
			require.Equal(t, long[:15], r.letters(), steps)
			require.EqualValues(t, 15, r.consumed(), steps)
		}
	})
}

func TestATestRestoreDoesNotWriteToTheRealPrefix(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		require.NoError(t, s.Close(s.ctx))
		s = open(t, s.dir, s.bucket, &rocketstore.Options{Backup: backups.New(named{s.bucket}, nil)})
		s.put("abc")
		require.NoError(t, s.Close(s.ctx))
		s.bucket.Reset()
		r := s.restore(backup.Point{})
		r.put(long)
		require.NoError(t, r.Close(s.ctx))
		require.Zero(t, s.bucket.Counts().Puts)
		for dir, want := range map[string]int{s.dir: 1, r.dir: 0} {
			urls, err := offsite.Recorded(mappedfile.IOFS(os.DirFS(dir)))
			require.NoError(t, err)
			require.Len(t, urls, want)
		}
	})
}

type named struct{ backup.Bucket }

func (named) String() string { return "file:///real" }

func TestTheFSOfAPointIsAStoreDirectory(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put(long[:25])
		s.put(long[25:])
		s.upload()
		fsys, err := s.backup.FS(s.ctx, backup.Point{Until: moment})
		require.NoError(t, err)
		require.NoError(t, fstest.TestFS(fsys, "config/rocketstore.json", "commitlog/00000000000000008192"))
		d, err := read.Open(fsys)
		require.NoError(t, err)
		var letters []byte
		for r, err := range d.Log(s.ctx, read.LogRange{}, func(f finding.Finding) { t.Error(f) }) {
			require.NoError(t, err)
			letters = append(letters, r.Body[0])
		}
		require.Equal(t, long[:25], string(letters))
	})
}
