package upload_test

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/backup/claim"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// With the default interval, a claim is renewed every 30 s.
const renewal, term = 30 * time.Second, 90 * time.Second

// production opens a store that has uploaded 10 messages.
func (r *rig) production() {
	r.openWithBackup(nil)
	r.put("T", 10)
	r.flush(r.backup)
}

// copyBy returns a store that is not open yet, with the same bucket.
func (r *rig) copyBy(way string) *rig {
	c := newRig(r.T, r.bucket)
	c.dir = filepath.Join(c.dir, way)
	switch way {
	case "restore":
		_, err := backups.New(r.bucket, nil).Restore(r.Context(), c.dir, backup.Point{}, nil)
		require.NoError(r, err)
	case "snapshot":
		require.NoError(r, r.store.Snapshot(r.Context(), c.dir))
		r.flush(r.backup) // the snapshot has saved the offsets
	default:
		c.dir = golden.Copy(r, r.dir)
	}
	return c
}

func (r *rig) stop() { require.NoError(r, r.store.Close(r.Context())) }
func (r *rig) kill() { require.NoError(r, r.store.Abandon()) }

func (r *rig) warning() string { return r.backup.Status().Warning }

func (r *rig) claim() claim.Claim {
	content, err := r.bucket.Clone().Get(r.Context(), slices.Max(r.bucket.Names("claims/")), 0, -1)
	require.NoError(r, err)
	c, err := claim.Decode(content)
	require.NoError(r, err)
	return c
}

// objects returns all names but those of claims.
func (r *rig) objects() []string { return slices.DeleteFunc(r.bucket.Names(""), bucket.IsClaim) }

// author returns the identity that the newest state names.
func (r *rig) author() string {
	l := r.list()
	s, err := l.State(r.Context(), history.Newest(l.States))
	require.NoError(r, err)
	return s.Writer.Store
}

// requireRefused lets the store work for a while, and checks that it only reads the bucket.
func (r *rig) requireRefused(reason string) {
	r.Helper()
	names, owner := r.objects(), r.claim().Run
	r.put("Staging", 3)
	r.store.SetConsumerOffset("T", "billing", 0, 10)
	time.Sleep(2 * term)
	require.ErrorIs(r, r.backup.Flush(r.Context()), backup.ErrOtherWriter)
	require.Contains(r, r.warning(), reason)
	require.Equal(r, names, r.objects())
	require.Equal(r, owner, r.claim().Run)
}

// requireUploadsAtOnce checks that the store uploads without watching a claim.
func (r *rig) requireUploadsAtOnce() {
	r.Helper()
	r.put("T", 1)
	ctx, cancel := context.WithTimeout(r.Context(), time.Second) // of the simulated clock
	defer cancel()
	require.NoError(r, r.backup.Flush(ctx))
	r.requireRestorable()
}

func TestACopyBesideTheOriginalChangesNothingUntilItIsToldToTakeOver(t *testing.T) {
	for _, way := range []string{"restore", "snapshot", "cp"} {
		withRig(t, func(r *rig) {
			r.production()
			staging := r.copyBy(way)
			staging.openWithBackup(nil)
			staging.requireRefused("uploads there")
			require.Empty(r, r.warning())
			r.requireRestorable()

			r.stop()
			staging.requireRefused("--new-history")
			staging.stop()
			staging.openWithBackup(nil)
			staging.requireRefused("has met another")

			staging.stop()
			staging.openWithBackup(&backup.Options{NewHistory: true})
			staging.requireUploadsAtOnce()
			staging.stop()
			staging.openWithBackup(nil)
			staging.requireUploadsAtOnce()
			require.Empty(r, staging.warning())
		})
	}
}

func TestACopyDoesNotHideWhatTheOriginalHasUploadedSince(t *testing.T) {
	for way, reason := range map[string]string{"restore": "since this store was restored", "snapshot": "records that this store lacks", "cp": "a copy of"} {
		withRig(t, func(r *rig) {
			r.production()
			staging := r.copyBy(way)
			r.put("T", 90)
			r.stop()
			staging.openWithBackup(nil)
			staging.requireRefused(reason)
		})
	}
}

func TestNewConsumerOffsetsCountAsAnUploadSinceTheRestore(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		staging := r.copyBy("restore")
		r.store.SetConsumerOffset("T", "billing", 0, 5)
		r.stop()
		staging.openWithBackup(nil)
		staging.requireRefused("since this store was restored")
	})
}

func TestNewHistoryWaitsUntilTheOtherWriterHasStopped(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		staging := r.copyBy("restore")
		staging.openWithBackup(&backup.Options{NewHistory: true})
		staging.requireRefused("once that one has stopped")
		r.kill()
		time.Sleep(2 * term)
		require.Empty(r, staging.warning())
		staging.requireRestorable()
	})
}

func TestAStoreThatWasRestoredAfterADisasterContinuesAfterOneTerm(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		r.kill()
		before := r.author()
		next := r.copyBy("restore")
		next.openWithBackup(nil)
		next.put("T", 5)
		time.Sleep(term - time.Second)
		require.Contains(r, next.warning(), "waits up to")
		require.Equal(r, before, r.author())
		time.Sleep(2 * time.Second)
		require.Equal(r, rocketstore.BackupStats{Active: true, Uploaded: next.store.Stats().LogEnd}, next.backup.Status())
		require.NotEqual(r, before, r.author())
		next.requireHistories(next.log())
		histories, err := next.backup.Histories(r.Context())
		require.NoError(r, err)
		var writers []string
		for _, w := range histories[0].Writers {
			writers = append(writers, w.Store)
		}
		require.ElementsMatch(r, []string{before, r.author()}, writers)

		next.stop()
		r.openWithBackup(nil) // its disk has come back
		r.requireRefused("has taken over")

		r.stop()
		newest := history.Newest(r.list().States).String()
		r.bucket.Plant(newest, []byte("damaged"))
		r.openWithBackup(nil)
		r.requireRefused("has taken over")
	})
}

// A fresh copy looks like a store after a disaster, so both stores must tell their operators.
func TestATakeoverDuringARestartIsReportedOnBothSides(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		r.stop()
		restored := r.copyBy("restore") // production may come from a restore too
		restored.production()
		restored.stop()

		var log bytes.Buffer
		staging := restored.copyBy("restore")
		staging.openWithBackup(&backup.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		staging.requireUploadsAtOnce()
		staging.stop()
		require.Equal(r, 1, strings.Count(log.String(), "takes the URL over"))

		restored.openWithBackup(nil)
		restored.requireRefused("has taken over from this store")
		require.Contains(r, restored.warning(), "If that was a mistake")
	})
}

func TestTheSameStoreContinuesAtOnce(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		author := r.author()
		r.kill()
		r.openWithBackup(nil)
		r.requireUploadsAtOnce()

		r.stop()
		require.True(r, r.claim().Free)
		moved := filepath.Join(golden.TempDir(r), "moved")
		require.NoError(r, os.Rename(r.dir, moved))
		r.dir = moved
		r.openWithBackup(nil)
		r.requireUploadsAtOnce()
		require.Equal(r, author, r.author())
		require.Empty(r, r.warning())
	})
}

func TestAKilledReaderOfADirectoryContinuesAtOnce(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows that the earlier run has ended; elsewhere its claim must lapse")
	}
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 1)
		killed := r.beside(0)
		r.flush(killed)
		killed.Detach()
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		require.NoError(r, r.beside(0).Flush(ctx))
		require.NoFileExists(r, filepath.Join(r.dir, layout.Identity))
	})
}

func TestTheLagGrowsInAnOutageThatBeginsWhileTheStoreIsIdle(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		before := r.put("T", 1)
		outside := backups.New(r.bucket, nil)
		following, stop := context.WithCancel(r.Context())
		ended := make(chan error)
		go func() { ended <- outside.Follow(following, r.dir) }()
		time.Sleep(renewal)
		r.bucket.SetHook(func(ctx context.Context, _ buckettest.Op, _ string) error { return refuse(ctx) })
		time.Sleep(term)
		end := r.put("T", 5)
		time.Sleep(renewal)
		behind := outside.Status().Behind
		r.bucket.SetHook(nil)
		stop()
		require.NoError(r, <-ended)
		require.Equal(r, end-before, behind)
	})
}

func TestASecondRunOfOneStoreFailsButBarsNobody(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		ctx, cancel := context.WithTimeout(r.Context(), term)
		defer cancel()
		owner := r.claim().Run
		err := backups.New(r.bucket, nil).Upload(ctx, r.dir)
		require.ErrorIs(r, err, backup.ErrOtherWriter)
		require.ErrorContains(r, err, "stop one of the two")
		require.Equal(r, owner, r.claim().Run)

		following, stop := context.WithCancel(r.Context())
		second, ended := backups.New(r.bucket, nil), make(chan error)
		go func() { ended <- second.Follow(following, r.dir) }()
		time.Sleep(term)
		require.Contains(r, second.Status().Warning, "stop one of the two")
		r.stop()
		time.Sleep(renewal)
		require.Empty(r, second.Status().Warning)
		stop()
		require.NoError(r, <-ended)
	})
}

// gated returns a view of the bucket that takes no object while the hook of its gate refuses.
func (r *rig) gated() (gate *buckettest.Bucket, b backup.Bucket) {
	gate = buckettest.New()
	return gate, gatedBucket{r.bucket, gate}
}

type gatedBucket struct {
	backup.Bucket
	gate *buckettest.Bucket
}

func (g gatedBucket) Put(ctx context.Context, name string, data []byte) error {
	if err := g.gate.Put(ctx, name, nil); err != nil {
		return err
	}
	return g.Bucket.Put(ctx, name, data)
}

func TestAnOwnerThatHasLostItsClaimChangesNothing(t *testing.T) {
	withRig(t, func(r *rig) {
		gate, b := r.gated()
		r.backup = backups.New(b, &backup.Options{NewHistory: true}) // it has had its effect by then
		r.opts.Backup = r.backup
		r.open()
		r.put("T", 10)
		r.flush(r.backup)
		gate.SetHook(func(ctx context.Context, _ buckettest.Op, _ string) error { return refuse(ctx) })
		next := r.copyBy("restore")
		next.openWithBackup(nil)
		next.flush(next.backup)
		gate.SetHook(nil)
		r.requireRefused("--new-history")
		require.Empty(r, next.warning())
		next.requireRestorable()
	})
}

func TestAStoreAndTheCloneOfItsMachineBothStop(t *testing.T) {
	withRig(t, func(r *rig) {
		disk := crashfs.New(memfs.New())
		r.opts.FS = disk
		r.production()
		clone := newRig(r.T, r.bucket)
		clone.dir, clone.opts.FS = r.dir, disk.Image(0)
		clone.openWithBackup(nil)
		time.Sleep(term)
		r.requireRefused("a clone")
		clone.requireRefused("a clone")

		clone.stop()
		r.stop()
		r.openWithBackup(&backup.Options{NewHistory: true})
		r.requireUploadsAtOnce()
	})
}

func TestOfTwoStoresThatTakeTheClaimTogetherOneUploads(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		r.stop()
		a, b := r.copyBy("restore"), r.copyBy("restore")
		r.on(buckettest.Put, "claims/", func(context.Context) error { time.Sleep(time.Millisecond); return nil })
		a.openWithBackup(nil)
		b.openWithBackup(nil)
		time.Sleep(term)
		if a.warning() != "" {
			a, b = b, a
		}
		a.requireUploadsAtOnce()
		b.requireRefused("--new-history")
	})
}

func TestTheClaimIsRenewedDuringALongRequest(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		r.on(buckettest.Put, "tail/", hang)
		r.put("T", 1)
		before := r.claim().Renewal
		time.Sleep(term + time.Second)
		require.Equal(r, before+3, r.claim().Renewal)
		r.bucket.SetHook(nil)
	})
}

func TestADamagedClaimIsReplaced(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		owner := r.claim().Run
		r.bucket.Plant(bucket.ClaimName(50, 1, 1), []byte("{"))
		time.Sleep(renewal + time.Second)
		require.Equal(r, owner, r.claim().Run)
		require.Empty(r, r.warning())
	})
}

func TestTheClaimOfAnEncryptedBackupHidesThePlace(t *testing.T) {
	withRig(t, func(r *rig) {
		keys, err := backup.ParseKeys([]byte("000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"))
		require.NoError(r, err)
		r.openWithBackup(&backup.Options{Keys: keys})
		require.Empty(r, r.claim().Place)
		r.stop()
		freed := r.claim()
		r.openWithBackup(nil)
		require.Error(r, r.backup.Flush(r.Context()))
		require.Equal(r, freed, r.claim(), "an uploader without the key takes no claim")
	})
}

func TestADamagedIdentityIsNamed(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		r.stop()
		file := filepath.Join(r.dir, layout.Identity)
		require.NoError(r, os.WriteFile(file, nil, 0o600))
		r.openWithBackup(nil)
		require.Contains(r, r.warning(), layout.Identity+" is damaged")
		require.NoError(r, os.Remove(file))
		r.requireUploadsAtOnce()
	})
}

func TestAStoreThatSharesNothingWithItsBackupAnyMoreIsKnownByItsIdentity(t *testing.T) {
	withRig(t, func(r *rig) {
		r.production()
		r.stop()
		r.opts.Backup = nil
		r.open()
		require.NoError(r, r.store.DeleteTopic(r.Context(), "T"))
		r.put("Other", 200)
		r.expire()
		r.stop()
		r.openWithBackup(nil)
		r.flush(r.backup)
		require.Contains(r, r.warning(), "gap")
	})
}
