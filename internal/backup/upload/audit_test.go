package upload_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func (r *rig) lose(prefix string) {
	r.Helper()
	names := r.bucket.Names(prefix)
	require.NotEmpty(r, names)
	for _, name := range names {
		r.bucket.Lose(name)
	}
}

func TestTheUploaderSendsLostObjectsAgain(t *testing.T) {
	occasions := map[string]func(r *rig){
		"by the clock": func(*rig) { time.Sleep(61 * time.Second) },
		"after a failure": func(r *rig) {
			r.on(buckettest.Put, "", refuse)
			r.put("T", 1)
			require.Error(r, r.backup.Flush(r.Context()))
			r.bucket.SetHook(nil)
			r.flush(r.backup)
		},
		"at a clean stop": func(r *rig) {
			r.stop()
			r.opts.Backup = nil
			r.open()
		},
		"at the start": func(r *rig) {
			r.kill()
			r.openWithBackup(nil)
		},
	}
	for occasion, happen := range occasions {
		for _, prefix := range []string{"", "log/00000000000000000000", "tail/", "state/", "file/"} {
			t.Run(occasion+"/"+strings.TrimRight(prefix, "/0"), func(t *testing.T) {
				withRig(t, func(r *rig) {
					r.openWithBackup(&backup.Options{Interval: time.Second})
					large := []byte("{}" + strings.Repeat(" ", 40<<10))
					require.NoError(r, os.WriteFile(filepath.Join(r.dir, layout.ConsumerFilters), large, 0o600))
					r.put("T", 100)
					r.flush(r.backup)
					r.lose(prefix)
					happen(r)
					r.requireRestorable()
					require.Zero(r, r.backup.Status().Missed)
				})
			})
		}
	}
}

func TestAnEmptiedPlaceIsNotTakenForANewOne(t *testing.T) {
	const lost = "has lost the backup of this store"
	withRig(t, func(r *rig) {
		r.production()
		require.Empty(r, r.warning())
		r.lose("")
		time.Sleep(renewal + 10*time.Second)
		require.Contains(r, r.warning(), lost)
		r.requireRestorable()

		r.stop()
		r.lose("")
		r.openWithBackup(nil)
		require.Contains(r, r.warning(), lost)

		r.stop()
		r.lose("")
		require.NoError(r, os.Remove(filepath.Join(r.dir, layout.Identity))) // as v0.4.0 has left it
		require.NoError(r, r.backup.Upload(r.Context(), r.dir))
		require.Contains(r, r.warning(), lost)
	})
}

func TestAFirstUploadThatHadToWaitReportsNoLoss(t *testing.T) {
	withRig(t, func(r *rig) {
		r.on(buckettest.Put, "", refuse)
		r.openWithBackup(nil)
		r.put("T", 1)
		r.stop()
		r.bucket.SetHook(nil)
		r.openWithBackup(nil)
		r.requireUploadsAtOnce()
		require.Empty(r, r.warning())
	})
}

// age uploads a segment each minute, and leaves the store only what the uploader needs.
func (r *rig) age(minutes int) {
	for range minutes {
		r.put("T", 85)
		time.Sleep(time.Minute)
		r.expire()
	}
	r.flush(r.backup)
}

func TestALostPackThatTheStoreNoLongerHasIsAWarningUntilItIsPruned(t *testing.T) {
	withRig(t, func(r *rig) {
		r.openWithBackup(&backup.Options{Interval: 2 * time.Second})
		r.age(4)
		r.lose("log/00000000000000016384")
		time.Sleep(125 * time.Second)
		require.Contains(r, r.warning(), "from offset 16384 to 32768, which the store no longer has")
		require.True(r, r.backup.Status().Incomplete)

		_, err := backups.New(r.bucket, nil).Prune(r.Context(), time.Second, history.PruneOptions{})
		require.NoError(r, err)
		time.Sleep(125 * time.Second)
		require.Empty(r, r.warning())
		r.requireRestorable()
	})
}

func TestKeepPrunesFromInside(t *testing.T) {
	withRig(t, func(r *rig) {
		r.openWithBackup(&backup.Options{Interval: 2 * time.Second, Keep: 90 * time.Second})
		r.age(5)
		require.Empty(r, r.bucket.Names("log/00000000000000000000"))
		require.Empty(r, r.warning())
		r.requireRestorable()
		_, err := r.backup.Restore(r.Context(), filepath.Join(golden.TempDir(r), "earlier"), backup.Point{Until: time.Now().Add(-89 * time.Second)}, nil)
		require.NoError(r, err)

		r.on(buckettest.Delete, "", refuse)
		r.age(2)
		require.Contains(r, r.warning(), "is not pruned")
	})
}

func TestASingleUploadPrunesOnlyIfItIsToKeepLess(t *testing.T) {
	withRig(t, func(r *rig) {
		r.openWithBackup(&backup.Options{Interval: 2 * time.Second})
		r.age(4)
		r.stop()
		first := r.bucket.Names("log/")[0]
		require.Contains(r, first, "log/00000000000000000000-")
		require.NoError(r, backups.New(r.bucket, &backup.Options{Keep: time.Second}).Upload(r.Context(), r.dir))
		require.NotContains(r, r.bucket.Names("log/"), first)
		require.True(r, r.claim().Free)
	})
}
