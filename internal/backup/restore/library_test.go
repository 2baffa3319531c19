package restore_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/timerlog"
)

// zero clears a part of the first segment.
func zero(t *testing.T, dir string, from, to int) {
	t.Helper()
	name := filepath.Join(dir, history.SegmentFile(0, segmentSize))
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	clear(b[from:to])
	require.NoError(t, os.WriteFile(name, b, 0o600))
}

func TestAnEmptyDirectoryGetsRocketMQsWheelEvenIfItsStoreDeliversNothing(t *testing.T) {
	from, to, bucket := golden.UnpackMode(t, "timer-waiting-5.3.3"), newPath(t), buckettest.New()
	require.NoError(t, backups.New(bucket, nil).Upload(t.Context(), from))
	s, err := rocketstore.Open(to, &rocketstore.Options{HoldDelayed: true, Backup: backup.New(bucket, &backup.Options{RestoreIfEmpty: true})})
	require.NoError(t, err)
	require.NoError(t, s.Close(t.Context()))
	require.FileExists(t, filepath.Join(to, timerlog.WheelFile))
	requireWheelOfARebuild(t, from, to)
}

func TestOnlyTheToolCutsBeforeDamageAndTheLibrarySaysSo(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		moment := s.put("ab")
		s.put(long)
		require.NoError(t, s.Close(s.ctx))
		zero(t, s.dir, 2048, 3072)
		require.NoError(t, s.backup.Upload(s.ctx, s.dir))
		to := newPath(t)
		_, err := backup.New(s.bucket, nil).Restore(s.ctx, to, backup.Point{Until: moment}, nil)
		require.ErrorContains(t, err, `use "storectl restore"`)
		require.NoDirExists(t, to)
		require.Equal(t, "ab", s.restoreIn(to, backup.Point{Until: moment}).letters())
	})
}

func TestOnlyTheToolWritesTheWheelOfADamagedLogAndTheLibrarySaysSo(t *testing.T) {
	from, b := golden.UnpackMode(t, "timer-waiting-5.3.3"), backups.New(buckettest.New(), nil)
	zero(t, from, 1024, 2048)
	require.NoError(t, b.Upload(t.Context(), from))
	byLibrary, byTool := newPath(t), newPath(t)
	res, err := b.Backup.Restore(t.Context(), byLibrary, backup.Point{}, nil)
	require.NoError(t, err)
	require.True(t, res.NeedsRepair)
	require.Contains(t, fmt.Sprint(res.Warnings), "timer wheel is missing, so rebuild it after the repair")
	res, err = b.Restore(t.Context(), byTool, backup.Point{}, nil)
	require.NoError(t, err)
	require.True(t, res.NeedsRepair)
	require.FileExists(t, filepath.Join(byTool, timerlog.WheelFile))
}
