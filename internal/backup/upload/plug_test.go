package upload_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestAHungBucketStopsNeitherPutsNorClose(t *testing.T) {
	withRig(t, func(r *rig) {
		r.on(buckettest.Put, "", hang)
		r.openWithBackup(nil)
		end := r.put("T", 100)
		time.Sleep(time.Minute)
		got := r.store.Stats().Backup
		require.Equal(r, end, got.Behind)
		require.Equal(r, "the backup is 1m0s behind", got.Warning)
		require.NoError(r, r.store.Close(r.Context()))
		require.NoFileExists(r, filepath.Join(r.dir, layout.Abort))
		require.Contains(r, r.backup.Status().Warning, "deadline")
		require.Error(r, r.backup.Flush(r.Context()))
	})
}

func TestCloseUploadsTheRest(t *testing.T) {
	withRig(t, func(r *rig) {
		r.openWithBackup(nil)
		require.NoError(r, r.store.SetCompacted("T"))
		r.put("T", 100)
		r.store.SetConsumerOffset("T", "g", 0, 99)
		require.NoError(r, r.store.Close(r.Context()))
		r.opts.Backup = nil
		r.open()
		r.requireRestorable()
	})
}

func TestAPowerCutTakesNothingThatIsUploaded(t *testing.T) {
	withRig(t, func(r *rig) {
		disk := crashfs.New(memfs.New())
		r.opts.FS, r.opts.Sync, r.opts.FlushEvery = disk, rocketstore.SyncInterval, time.Hour
		r.openWithBackup(nil)
		end := r.put("T", 10)
		r.flush(r.backup)
		r.opts.FS, r.opts.Backup = disk.Image(0), nil
		r.open()
		require.Equal(r, end, r.store.Stats().LogEnd)
	})
}

func TestACopyUploadsNoPartOfARecord(t *testing.T) {
	withRig(t, func(master *rig) {
		master.open()
		whole, end := master.put("T", 1), master.put("T", 1)
		r, log := newRig(master.T, master.bucket), master.log()
		r.opts.HoldDelayed = true
		r.openWithBackup(nil)
		require.NoError(r, (*assembly.Store)(r.store).AppendRaw(r.Context(), 0, []byte(log[:end-5])))
		r.flush(r.backup)
		r.requireHistories(log[:whole])
	})
}

func TestRetentionWaitsForTheUploadAndKeepsTheLastFullPack(t *testing.T) {
	withRig(t, func(r *rig) {
		r.on(buckettest.Put, "", refuse)
		r.opts.Retention.MaxBytes = segment
		r.openWithBackup(nil)
		r.put("T", 260)
		log := r.log()
		require.Equal(r, rocketstore.Expired{KeptFor: "the backup"}, r.expire())
		r.bucket.SetHook(nil)
		time.Sleep(90 * time.Second)
		start, _ := r.store.Bounds()
		require.EqualValues(r, 2*segment, start)
		r.requireHistories(log)
	})
}

func TestRetentionWaitsForWhatIsWrittenAfterACut(t *testing.T) {
	withRig(t, func(r *rig) {
		r.openWithBackup(nil)
		at := r.put("T", 1)
		r.put("T", 200)
		r.flush(r.backup)
		require.NoError(r, r.store.Truncate(r.Context(), at))
		r.put("T", 200)
		require.Zero(r, r.expire().LogStart)
	})
}

func TestMaxDiskAndForceRatioDoNotWaitAndTheGapIsReported(t *testing.T) {
	crowded := func() (mappedfile.Usage, error) { return mappedfile.Usage{Used: 90, Total: 100}, nil }
	for _, rules := range []rocketstore.Retention{{MaxDisk: 1 << 20}, {ForceRatio: 0.8, Usage: crowded}} {
		withRig(t, func(r *rig) {
			r.opts.Retention = rules
			r.openWithBackup(nil)
			uploaded, start := r.put("T", 1), int64(0)
			r.flush(r.backup)
			r.on(buckettest.Put, "", refuse)
			for i := 0; i < 100 && start == 0; i++ {
				r.put("T", 60)
				time.Sleep(3 * time.Second)
				start, _ = r.store.Bounds()
			}
			time.Sleep(5 * time.Second) // the run ends
			start, _ = r.store.Bounds()
			r.bucket.SetHook(nil)
			r.flush(r.backup)
			got := r.store.Stats().Backup
			require.Equal(r, start-uploaded, got.Missed)
			require.Contains(r, got.Warning, "gap")
			r.requireRestorable()
		})
	}
}

func TestTheStoreRecordsItsBackupsButCopiesDoNot(t *testing.T) {
	withRig(t, func(r *rig) {
		root := golden.TempDir(r)
		a, b := backup.Dir(filepath.Join(root, "a")), backup.Dir(filepath.Join(root, "b"))
		for _, to := range []backup.Bucket{a, b, a} {
			r.opts.Backup = backups.New(to, nil)
			r.open()
			r.put("T", 1)
			require.NoError(r, r.store.Close(r.Context()))
		}
		r.open()
		snapshot, restored := filepath.Join(root, "snapshot"), filepath.Join(root, "restored")
		require.NoError(r, r.store.Snapshot(r.Context(), snapshot))
		_, err := backups.New(a, nil).Restore(r.Context(), restored, backup.Point{}, nil)
		require.NoError(r, err)
		for dir, want := range map[string][]string{r.dir: {bucket.URL(a), bucket.URL(b)}, snapshot: nil, restored: nil} {
			urls, err := offsite.Recorded(mappedfile.IOFS(os.DirFS(dir)))
			require.NoError(r, err)
			require.Equal(r, want, urls)
		}
	})
}
