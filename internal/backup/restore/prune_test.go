package restore_test

import (
	"context"
	"io/fs"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func TestPruneRemovesOrphanTailsThatASoundFullPackCovers(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		for _, letters := range []string{"ab", "cd", "efghijkl", "m"} {
			s.put(letters)
			s.upload()
		}
		require.NoError(t, s.bucket.Put(s.ctx, "notes.txt", nil))
		require.Len(t, s.histories(), 1)
		tails := s.bucket.Names("tail/")
		broken := s.damaged(s.bucket.Names("log/")[0])
		_, err := broken.backup.Prune(s.ctx, 0, history.PruneOptions{})
		require.ErrorContains(t, err, "nothing was deleted")
		require.Equal(t, tails[:2], s.prune(0, false).Deleted)
		require.Equal(t, long[:13], s.restore(backup.Point{}).letters())
	})
}

// aged returns a store whose bucket has expired packs, states and files, and a history that has ended.
func (s *site) aged() *site {
	moment := s.put(long[:15])
	s.put(long[15:])
	s.addLargeFile("a")
	s.upload()
	s = s.restore(backup.Point{Until: moment})
	s.put(long)
	s.upload()
	s.expire()
	s.addLargeFile("b")
	s.upload()
	time.Sleep(2 * time.Minute)
	return s
}

func TestPruneKeepsEachMomentWithinTheAge(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s = s.aged()
		moment, want := time.Now(), s.letters()
		s.put(long)
		s.upload()
		s.expire()
		s.upload()
		s.bucket.Reset()
		planned := s.prune(time.Minute, true)
		require.Zero(t, s.bucket.Counts().Deletes)
		require.Equal(t, planned, s.prune(time.Minute, false))
		require.Len(t, s.histories(), 1)
		require.Len(t, s.bucket.Names("file/"), 1)
		require.EqualValues(t, 5*segmentSize, s.histories()[0].Ranges[0].From)
		require.Empty(t, s.problems())
		require.Equal(t, want, s.restore(backup.Point{Until: moment}).letters())
	})
}

func TestAKilledPruneLeavesASoundBackup(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s = s.aged()
		all := s.prune(time.Minute, true).Deleted
		for n := range all {
			s := s.cloned()
			s.refuse(buckettest.Delete, n)
			first := s.prune(time.Minute, false)
			require.Len(t, first.Deleted, n)
			require.Contains(t, first.Warnings[0], "did not delete")
			s.bucket.SetHook(nil)
			require.Empty(t, s.problems(), all[n])
			require.Equal(t, s.letters(), s.restore(backup.Point{}).letters())
			require.ElementsMatch(t, all, append(first.Deleted, s.prune(time.Minute, false).Deleted...))
		}
	})
}

func TestNothingIsDeletedAfterAnIncompleteListing(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s = s.aged()
		s.bucket.Reset()
		s.bucket.SetHook(func(context.Context, buckettest.Op, string) error { return buckettest.ErrLostAnswer })
		_, err := backups.New(s.bucket, nil).Prune(s.ctx, time.Second, history.PruneOptions{})
		require.ErrorContains(t, err, "list the backup")
		require.Zero(t, s.bucket.Counts().Deletes)
	})
}

func TestPruneBeforeEachRequestOfAnUploaderHarmsNothing(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("a")
		s.upload()
		s.bucket.SetHook(func(_ context.Context, op buckettest.Op, _ string) error {
			if op == buckettest.Put {
				s.prune(time.Nanosecond, false)
			}
			return nil
		})
		for _, content := range "abaa" {
			s.expire()
			s.put(long[:14])
			s.addLargeFile(string(content))
			s.upload()
			require.Empty(t, s.problems())
			require.Equal(t, s.letters(), s.restore(backup.Point{}).letters())
		}
	})
}

func TestOldStatesThinOutToOneAnHour(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("a")
		require.NoError(t, s.Close(s.ctx))
		for _, content := range "abcdef" {
			s.addLargeFile(string(content))
			require.NoError(t, s.backup.Upload(s.ctx, s.dir))
			time.Sleep(20 * time.Minute)
		}
		states := s.bucket.Names("state/")
		require.Empty(t, s.prune(0, false).Deleted)
		time.Sleep(24 * time.Hour)
		require.Equal(t, []string{states[1], states[2], states[4]}, s.prune(0, false).Deleted)
	})
}

func TestTheClaimIsNeitherForeignNorABackup(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.put("a")
		s.upload()
		require.NoError(t, s.bucket.Put(s.ctx, bucket.OldClaim, []byte("any")))
		v, err := s.backup.Verify(s.ctx, history.VerifyOptions{})
		require.NoError(t, err)
		require.Empty(t, v.Warnings)
		require.Empty(t, s.prune(time.Nanosecond, false).Deleted)

		s = s.without(s.bucket.Names("tail/")[0], s.bucket.Names("state/")[0])
		require.Equal(t, []string{bucket.OldClaim}, s.objects())
		require.Empty(t, s.histories())
		require.ErrorIs(t, s.refusal(backup.Point{}), fs.ErrNotExist)
	})
}
