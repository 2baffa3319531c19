package restore_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/restore"
	"github.com/rocketstore/rocketstore/internal/format/pack"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestARestoredStoreThatUploadsAgainStartsANewHistory(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put(long[:13])
		s.put("12")
		s.consume(15)
		s.upload()
		old := s.histories()[0].ID
		r := s.restore(backup.Point{Until: moment})
		for _, more := range []string{"X", long} { // shorter than the old history, and then with a full pack around its end
			r.put(more)
			r.upload()
			s.prune(0, false)
			require.Len(t, s.histories(), 2)
			require.Empty(t, s.problems())
			again := s.restore(backup.Point{})
			require.Equal(t, r.letters(), again.letters())
			require.EqualValues(t, 13, again.consumed())
			require.Equal(t, s.letters(), s.restore(backup.Point{History: old}).letters())
		}

		s.put("3") // the original goes on
		s.takeOver()
		require.ErrorIs(t, s.refusal(backup.Point{}), backup.ErrAmbiguous)
		_, err := s.backup.Prune(s.ctx, 0, history.PruneOptions{})
		require.ErrorIs(t, err, backup.ErrAmbiguous)
		require.Equal(t, s.letters(), s.restore(backup.Point{History: old}).letters())
		require.ErrorContains(t, s.refusal(backup.Point{History: "7"}), s.histories()[1].ID)
	})
}

func TestAWipedStoreHasAHistoryOfItsOwn(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put(long)
		s.upload()
		wiped := newSite(t, s.bucket)
		wiped.backup = backups.New(s.bucket, &backup.Options{NewHistory: true})
		wiped.put("XY")
		wiped.upload()
		require.Equal(t, "XY", s.restore(backup.Point{}).letters())
		require.Equal(t, long, s.restore(backup.Point{History: s.histories()[1].ID}).letters())
	})
}

func TestVerifyFindsEachChangedOrMissingObject(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put(long)
		s.addLargeFile("a")
		s.upload()
		require.Len(t, s.bucket.Names("file/"), 1)
		s.bucket.Reset()
		require.Empty(t, s.problems())
		require.Equal(t, len(s.objects()), s.bucket.Counts().Gets)
		for _, name := range s.objects() {
			require.Contains(t, s.damaged(name).problems(), name)
			require.ErrorContains(t, s.damaged(name).refusal(backup.Point{}), name)
			require.Contains(t, s.without(name).problems(), "missing", name)
			require.Error(t, s.without(name).refusal(backup.Point{}), name)
		}
	})
}

func TestVerifyWithAStoreFindsARepairInTheMiddle(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put(long)
		s.upload()
		require.NoError(t, s.Close(s.ctx))
		o := history.VerifyOptions{Store: os.DirFS(s.dir)}
		v, err := s.backup.Verify(s.ctx, o)
		require.NoError(t, err)
		require.Empty(t, v.Problems)
		require.NoError(t, os.WriteFile(filepath.Join(s.dir, history.SegmentFile(segmentSize, segmentSize)), make([]byte, segmentSize), 0o600))
		v, err = s.backup.Verify(s.ctx, o)
		require.NoError(t, err)
		require.Len(t, v.Problems, 1)
		require.Contains(t, v.Problems[0], "offsets 4096 to 8192")
	})
}

func TestAfterLifecycleRulesARestoreNamesTheRangesThatWork(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put(long[:5])
		s.upload()
		s.put(long[5:])
		s.consume(3)
		s.upload()
		packs := s.bucket.Names("log/")
		require.Contains(t, s.without(packs[1]).problems(), "offsets 4096 to 8192 (2000-")
		for _, s := range []*site{s.failing(bucket.ErrFrozen, packs[1]), s.without(packs[1])} {
			require.Regexp(t, `offsets 4096 to 8192 \(2000-.*in offsets 0 to 4096 .*in offsets 8192 to .* with --since`, s.refusal(backup.Point{}))
		}
		for _, name := range slices.Concat(packs, s.bucket.Names("tail/"), s.bucket.Names("state/")) {
			s := s.without(name)
			require.Len(t, s.histories(), 1)
			for _, r := range s.histories()[0].Ranges {
				at := backup.Point{Until: time.UnixMilli(r.Time)}
				if r.Partial {
					at.Since = time.UnixMilli(r.Oldest)
				}
				require.Equal(t, r.To, s.restore(at).result.LogEnd, "without %s: %+v", name, r)
			}
		}
	})
}

func TestTheLogAfterAGapInsideASegmentComesBack(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		require.NoError(t, s.Close(s.ctx))
		b := s.backup
		s = open(t, s.dir, s.bucket, &rocketstore.Options{Backup: b})
		var last time.Time
		for _, letter := range "abc" {
			last = s.put(string(letter))
			require.NoError(t, b.Flush(s.ctx))
		}
		require.Equal(t, "c", s.without(s.bucket.Names("tail/")[1]).restore(backup.Point{Since: last}).letters())
	})
}

func TestACopyWithOtherObjectTimesRestoresTheSame(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put(long[:15])
		s.put(long[15:])
		s.upload()
		time.Sleep(time.Hour)
		want, copied := s.histories(), backup.Dir(golden.TempDir(t))
		for _, name := range slices.Backward(s.bucket.Names("")) {
			b, err := s.bucket.Get(s.ctx, name, 0, -1)
			require.NoError(t, errors.Join(err, copied.Put(s.ctx, name, b)))
		}
		s.backup = backups.New(copied, nil)
		require.Equal(t, want, s.histories())
		require.Equal(t, long[:15], s.restore(backup.Point{Until: moment}).letters())
	})
}

func TestOverAThousandUnsortedPacksMakeOneHistory(t *testing.T) {
	b := buckettest.New()
	for i := range int64(1500) {
		name := pack.Name{Kind: pack.Full, From: i, To: i + 1, Before: pack.Sum(i), After: pack.Sum(i + 1)}
		require.NoError(t, b.Put(t.Context(), name.String(), nil))
	}
	all, err := backups.New(b, nil).Histories(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.Len(t, all[0].Ranges, 1)
	listing, err := history.List(t.Context(), b, nil)
	require.NoError(t, err)
	h, err := listing.ChooseAt(t.Context(), all[0].ID, history.Latest)
	require.NoError(t, err)
	require.Len(t, h.Packs, 1500)
	require.Empty(t, all[0].Gaps)
}

func TestATailThatIsMergedAfterTheListingIsStillRead(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("abc")
		s.upload()
		l, err := history.List(s.ctx, s.bucket, nil)
		require.NoError(t, err)
		s.put(long)
		s.upload()
		require.Contains(t, s.prune(0, false).Deleted, l.Packs[0].String())
		to := memfs.New()
		_, err = restore.Into(s.ctx, l, to, restore.Point{}, restore.Options{})
		require.NoError(t, err)
		require.Equal(t, "abc", open(t, "", s.bucket, &rocketstore.Options{FS: to}).letters())
	})
}

func TestAStoreThatWentBackIsTheNewestHistoryWithoutANewRecord(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put(long[:13])
		s.put(long[13:])
		s.consume(30)
		s.upload()
		r := s.restore(backup.Point{Until: moment})
		for offset := range int64(2) {
			r.consume(offset)
			r.upload()
			pruned, err := backups.New(s.bucket, nil).Prune(s.ctx, time.Nanosecond, history.PruneOptions{})
			require.NoError(t, err)
			require.Equal(t, long, s.restore(backup.Point{History: pruned.Others[0]}).letters())
			again := s.restore(backup.Point{})
			require.Equal(t, long[:13], again.letters())
			require.Equal(t, offset, again.consumed())
		}
		s.prune(time.Nanosecond, false)
		require.Len(t, s.histories(), 1)
		require.Empty(t, s.problems())
	})
}

func TestAWrongClockDoesNotChooseTheHistory(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put("a")
		s.put("bc")
		s.upload()
		r := s.restore(backup.Point{Until: moment.Add(time.Second)})
		require.NoError(t, r.Close(s.ctx))
		r = open(t, r.dir, s.bucket, &rocketstore.Options{Now: func() int64 { return moment.Add(-time.Hour).UnixMilli() }})
		r.put("X")
		r.upload()
		require.Equal(t, "abX", s.restore(backup.Point{}).letters())
		require.Contains(t, s.restore(backup.Point{Until: moment, History: s.histories()[0].ID}).result.Warnings[0], "clock went back")
	})
}

func TestVerifyFindsAMissingStateAndAStoreThatIsAhead(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for range 3 {
			s.upload()
			s.put("a")
		}
		name := s.bucket.Names("state/")[1]
		v, err := s.without(name).backup.Verify(s.ctx, history.VerifyOptions{Store: os.DirFS(s.dir)})
		require.NoError(t, err)
		require.Contains(t, v.Problems[0], name)
		require.Contains(t, v.Warnings[0], "that the backup lacks")
		v, err = s.without(s.bucket.Names("state/")[2]).backup.Verify(s.ctx, history.VerifyOptions{})
		require.NoError(t, err)
		require.Contains(t, v.Warnings[0], "no state follows the last pack")
	})
}

func TestAZeroedSectorInTheBackupIsNotTakenForAPowerCut(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put(long)
		require.NoError(t, s.Close(s.ctx))
		to := newPath(t)
		zero(t, s.dir, 1024, 2048)
		require.NoError(t, s.backup.Upload(s.ctx, s.dir))
		res, err := s.backup.Restore(s.ctx, to, backup.Point{}, nil)
		require.NoError(t, err)
		require.True(t, res.NeedsRepair)
		_, err = rocketstore.Open(to, nil)
		require.Error(t, err)
		requireSameLog(t, s.dir, to, res.LogEnd)
	})
}
