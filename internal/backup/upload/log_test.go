package upload_test

import (
	"context"
	"iter"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/bucket"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/message"
)

func TestTailsAreMergedAndGiveWayToTheFullPack(t *testing.T) {
	withRig(t, func(r *rig) {
		r.openWithBackup(nil)
		for i := 1; i <= 65; i++ {
			r.put("T", 1)
			r.flush(r.backup)
			require.Len(r, r.bucket.Names("tail/"), i/32+i%32)
		}
		r.requireHistories(r.log())
		r.put("T", 30)
		r.flush(r.backup)
		require.Len(r, r.bucket.Names("log/"), 1)
		require.Len(r, r.bucket.Names("tail/"), 1)
		r.requireHistories(r.log())
	})
}

// unaware is the bucket for an uploader that sees only its own claim, as in a race or in v0.4.0.
type unaware struct {
	backup.Bucket
	claims backup.Bucket
}

func (u unaware) of(name string) backup.Bucket {
	if strings.HasPrefix(name, bucket.OldClaim) {
		return u.claims
	}
	return u.Bucket
}

func (u unaware) Put(ctx context.Context, name string, data []byte) error {
	return u.of(name).Put(ctx, name, data)
}

func (u unaware) Get(ctx context.Context, name string, at, n int64) ([]byte, error) {
	return u.of(name).Get(ctx, name, at, n)
}

func (u unaware) List(ctx context.Context, prefix string) iter.Seq2[backup.Object, error] {
	return u.of(prefix).List(ctx, prefix)
}

func TestTwoWritersOfOneLogOnlyWasteBytes(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 1)
		a, b := r.beside(5000), r.besideTo(unaware{r.bucket, buckettest.New()}, 5000)
		for i := range 10 {
			r.put("T", 13)
			r.flush(a)
			if i%3 == 0 {
				r.flush(b)
			}
		}
		r.requireHistories(r.log())
		r.requireRestorable()
	})
}

func TestTwoWritersOfOtherLogsLeaveTwoWholeHistories(t *testing.T) {
	withRig(t, func(r *rig) {
		r.openWithBackup(nil)
		r.put("T", 100)
		r.flush(r.backup)
		twin := newRig(r.T, r.bucket)
		twin.dir = golden.Copy(r, r.dir)
		twin.backup = backups.New(unaware{r.bucket, buckettest.New()}, nil)
		twin.opts.Backup = twin.backup
		twin.open()
		twin.put("Twin", 3)
		twin.flush(twin.backup)
		r.put("T", 100)
		r.flush(r.backup) // deletes the tail pack that both have met
		r.requireHistories(r.log(), twin.log())
	})
}

func TestAWipedStoreIsRefusedOnAUsedPrefix(t *testing.T) {
	withRig(t, func(old *rig) {
		old.openWithBackup(nil)
		old.put("T", 100)
		log := old.log()
		require.NoError(old, old.store.Close(old.Context()))
		r, names := newRig(old.T, old.bucket), old.bucket.Names("")
		r.on(buckettest.List, "", refuse)
		r.openWithBackup(nil)
		require.ErrorIs(r, r.backup.Flush(r.Context()), buckettest.ErrRefused, "a failed listing is not an empty bucket")
		r.bucket.SetHook(nil)
		require.ErrorIs(r, r.backup.Flush(r.Context()), backup.ErrOtherStore)
		require.Contains(r, r.store.Stats().Backup.Warning, "restore it")
		r.put("T", 150)
		require.ErrorIs(r, backups.New(r.bucket, nil).Follow(r.Context(), r.dir), backup.ErrOtherStore)
		require.Equal(r, names, r.bucket.Names(""))
		require.NoError(r, backups.New(r.bucket, &backup.Options{NewHistory: true}).Upload(r.Context(), r.dir))
		r.put("T", 1)
		r.flush(r.beside(0))
		r.requireHistories(r.log(), log)
	})
}

func TestAStoreThatIsWipedUnderItsUploaderIsRefused(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 5)
		u := r.beside(0)
		r.flush(u)
		require.NoError(r, r.store.Abandon())
		require.NoError(r, os.RemoveAll(r.dir))
		r.open()
		r.put("T", 10)
		require.ErrorIs(r, u.Flush(r.Context()), backup.ErrOtherStore)
	})
}

func TestAnUploadThatHangsOrLosesItsAnswerIsRepeatedWithoutOrphans(t *testing.T) {
	for _, fault := range []func(context.Context) error{hang, func(context.Context) error { return buckettest.ErrLostAnswer }} {
		withRig(t, func(r *rig) {
			r.openWithBackup(&backup.Options{Interval: time.Hour})
			r.put("T", 3)
			r.bucket.SetHook(func(ctx context.Context, _ buckettest.Op, name string) error {
				if strings.HasPrefix(name, "tail/") {
					return fault(ctx)
				}
				return nil
			})
			require.Error(r, r.backup.Flush(r.Context()))
			require.EqualValues(r, 1, r.backup.Status().Failures)
			r.bucket.SetHook(nil)
			r.put("T", 3)
			r.flush(r.backup)
			require.Len(r, r.bucket.Names("tail/"), 1)
			require.Empty(r, r.backup.Status().Warning)
			r.requireHistories(r.log())
		})
	}
}

func TestAnUploaderContinuesAfterAKillAtAnyRequest(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 200)
		for _, allowed := range longtest.Size([]int{2}, []int{0, 1, 2, 3, 4}) { // the claim, three packs and the state
			r.bucket = buckettest.New()
			left := allowed
			r.on(buckettest.Put, "", func(ctx context.Context) error {
				left--
				if left < 0 {
					return refuse(ctx)
				}
				return nil
			})
			require.Error(r, r.beside(0).Flush(r.Context()))
			require.Empty(r, r.bucket.Names("state/"), "the state comes last")
			r.bucket = r.bucket.Clone()
			r.flush(r.beside(0))
			require.Equal(r, 5-max(0, allowed-1), r.bucket.Counts().Puts)
			r.requireHistories(r.log())
		}
	})
}

func TestASegmentThatGoesDuringItsUploadArrivesAndTheNextIsAGap(t *testing.T) {
	ostest.SkipOnWindows(t, ostest.KeepsOpenFiles)
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 200)
		first, u := r.log()[:segment], r.beside(5000)
		r.on(buckettest.Put, "log/", func(context.Context) error { r.expire(); return nil })
		r.flush(u)
		require.EqualValues(r, segment, u.Status().Missed)
		require.Contains(r, u.Status().Warning, "from offset 16384 to 32768")
		r.requireHistories(first + r.log())
		r.requireRestorable()
	})
}

func TestUploadsGoOnAfterObjectsHaveExpired(t *testing.T) {
	for _, prefix := range []string{"", "log/00000000000000000000", "tail/", "state/"} {
		withRig(t, func(r *rig) {
			r.open()
			r.put("T", 200)
			u := r.beside(0)
			r.flush(u)
			require.NotEmpty(r, r.bucket.Names(prefix))
			for _, name := range r.bucket.Names(prefix) {
				require.NoError(r, r.bucket.Delete(r.Context(), name))
			}
			require.NoError(r, r.store.Close(r.Context()))
			time.Sleep(time.Hour)
			r.open()
			r.put("T", 1)
			r.flush(u)
			require.Len(r, r.bucket.Names("log/"), 2)
			r.requireRestorable()
		})
	}
}

func TestACutStartsAHistoryAndKeepsTheOldOne(t *testing.T) {
	for _, kept := range []int{5, 100} {
		for _, way := range []string{"inside", "beside", "restarted"} {
			withRig(t, func(r *rig) {
				var u interface{ Flush(context.Context) error }
				if way == "inside" {
					r.openWithBackup(nil)
					u = r.backup
				} else {
					r.open()
					u = r.beside(0)
				}
				at := r.put("T", kept)
				r.put("T", 5)
				r.flush(u)
				old := r.log()
				require.NoError(r, r.store.Truncate(r.Context(), at))
				r.put("T", 6)
				if way == "restarted" {
					u = r.beside(0)
				}
				r.flush(u)
				r.requireHistories(r.log(), old)
				r.requireRestorable()
			})
		}
	}
}

func TestHalfARecordOrBatchOfAnotherProcessWaits(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		whole, record := r.put("T", 3), r.put("T", 1)
		b := r.store.NewBatch()
		b.Put(&message.Message{Topic: "A", Body: []byte("a")})
		b.Put(&message.Message{Topic: "B", Body: []byte("b")})
		results, err := b.Commit(r.Context())
		require.NoError(r, err)
		log := r.log()
		require.NoError(r, r.store.Abandon())
		r.overwrite(whole, strings.Repeat("\x00", len(log)))
		u, end := r.beside(0), int64(len(log))
		for _, step := range [][2]int64{{whole + 100, whole}, {record - 2, whole}, {results[1].PhysicalOffset, record}, {end, end}} {
			r.overwrite(0, log[:step[0]])
			r.flush(u)
			require.Equal(r, step[1], u.Status().Uploaded)
		}
		r.requireHistories(log)
	})
}

func TestDamageAndAMissingSegmentDoNotStopTheUpload(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 200)
		r.overwrite(4900, strings.Repeat("x", 500))
		r.overwrite(2*segment, strings.Repeat("\x00", 500))
		log := r.log()
		require.NoError(r, r.store.Abandon())
		require.NoError(r, os.Remove(r.segmentFile(segment)))
		u := r.beside(5000)
		r.flush(u)
		require.EqualValues(r, segment, u.Status().Missed)
		r.requireHistories(log[:segment] + log[2*segment:])
	})
}

func TestKeysThatCannotDeleteRaiseNoWarning(t *testing.T) {
	withRig(t, func(r *rig) {
		r.on(buckettest.Delete, "", refuse)
		r.openWithBackup(nil)
		for range 2 {
			r.put("T", 50)
			r.flush(r.backup)
		}
		require.Positive(r, r.bucket.Counts().Deletes)
		require.Empty(r, r.backup.Status().Warning)
		r.requireHistories(r.log())
	})
}

func TestFollowOutlastsAnOutageAndUploadsTheRestAtItsEnd(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 1)
		ctx, stop := context.WithCancel(r.Context())
		b, ended := backups.New(r.bucket, nil), make(chan error, 1)
		go func() { ended <- b.Follow(ctx, r.dir) }()
		time.Sleep(time.Second)
		r.on(buckettest.Put, "", refuse)
		end := r.put("T", 1)
		time.Sleep(20 * time.Second)
		require.Positive(r, b.Status().Behind)
		r.bucket.SetHook(nil)
		time.Sleep(10 * time.Second)
		require.Equal(r, rocketstore.BackupStats{Active: true, Uploaded: end, Failures: 2}, b.Status())
		r.put("T", 1)
		stop()
		require.NoError(r, <-ended)
		r.requireHistories(r.log())
	})
}
