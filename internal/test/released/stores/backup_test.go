package main

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func TestBackupsOfEarlierReleasesRestoreWhole(t *testing.T) {
	for _, f := range storesSinceV04() {
		t.Run(f.name, func(t *testing.T) {
			if !strings.HasSuffix(f.name, "4.9-format7-killed") {
				longtest.Only(t)
			}
			b, err := backupIn(filepath.Dir(golden.Unpack(t, f.name)))
			require.NoError(t, err)
			f.restored = true
			requireFeatures(t, restore(t, b), f)
		})
	}
}

func TestAnUploadContinuesTheBackupOfAnEarlierRelease(t *testing.T) {
	for _, f := range storesSinceV04() {
		t.Run(f.name, func(t *testing.T) {
			if !strings.HasSuffix(f.name, "5.3-format7-killed") {
				longtest.Only(t)
			}
			dir, today := golden.Unpack(t, f.name), time.Now()
			// The store has moved, so the upload waits until the claim of a killed one has lapsed.
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(today))
				requireUploadGoesOn(t, dir)
			})
		})
	}
}

// requireUploadGoesOn puts a message into a store of writeFeatures, and finds it in the only history of its backup.
func requireUploadGoesOn(t *testing.T, dir string) {
	b, err := backupIn(filepath.Dir(dir))
	require.NoError(t, err)
	now := func() int64 { return writtenAt + 10_000 }
	w := &writer{Store: open(t, dir, &rocketstore.Options{Backup: b, Now: now})}
	w.put(t.Context(), "Gaps", 0, "upgraded")
	require.NoError(t, w.err)
	require.NoError(t, b.Flush(t.Context()))
	require.NoError(t, w.Close(t.Context()))

	histories, err := b.Histories(t.Context())
	require.NoError(t, err)
	require.Len(t, histories, 1)
	s := open(t, restore(t, b), &rocketstore.Options{Now: now})
	require.Equal(t, []string{"0 before", "2 after", "3 upgraded"}, pulled(t, s, "Gaps"))
}

// restore verifies a backup, and returns the directory of a store at its newest moment.
func restore(t *testing.T, b *backups.Backup) string {
	t.Helper()
	verified, err := b.Verify(t.Context(), history.VerifyOptions{})
	require.NoError(t, err)
	require.Empty(t, verified.Problems)
	dir := filepath.Join(golden.TempDir(t), "store")
	restored, err := b.Restore(t.Context(), dir, backup.Point{}, nil)
	require.NoError(t, err)
	require.False(t, restored.NeedsRepair, restored.Warnings)
	return dir
}
