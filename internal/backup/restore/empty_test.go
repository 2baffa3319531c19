package restore_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/service/offsite"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/mappedfile/crashfs"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

// withBackup is withSite for a store that has uploaded some segments and the offset of a group.
func withBackup(t *testing.T, test func(*testing.T, *site)) {
	t.Helper()
	withSite(t, func(t *testing.T, s *site) {
		s.put(long)
		s.consume(7)
		s.upload()
		test(t, s)
	})
}

// restoring returns options that restore the site's backup.
func (s *site) restoring() *rocketstore.Options {
	return &rocketstore.Options{Backup: backup.New(s.bucket, &backup.Options{RestoreIfEmpty: true})}
}

func addFile(t *testing.T, dir, name string) string {
	t.Helper()
	file := filepath.Join(dir, name)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o750))
	require.NoError(t, os.WriteFile(file, []byte("mine"), 0o600))
	return file
}

func makeEmptyStore(t *testing.T, dir, dialect string) {
	t.Helper()
	s := open(t, dir, nil, &rocketstore.Options{Dialect: dialect, SegmentSize: 2 * segmentSize})
	s.SetConsumerOffset("Other", "billing", 0, 0)
	require.NoError(t, s.Close(t.Context()))
}

func TestADirectoryWithoutARecordRestoresItself(t *testing.T) {
	for name, prepare := range map[string]func(t *testing.T, dir string) (stays string){
		"missing":          func(*testing.T, string) string { return "" },
		"volume":           func(t *testing.T, dir string) string { return addFile(t, dir, "lost+found/#12") },
		"volume for a log": func(t *testing.T, dir string) string { return addFile(t, dir, "commitlog/lost+found/#12") },
		"access rules":     func(t *testing.T, dir string) string { return addFile(t, dir, "config/rocketstoreAcl.yml") },
		"empty store":      func(t *testing.T, dir string) string { makeEmptyStore(t, dir, "4.9"); return "" },
		"empty 3.1 store":  func(t *testing.T, dir string) string { makeEmptyStore(t, dir, "3.1"); return "" },
		"wiped store": func(t *testing.T, dir string) string {
			s := open(t, dir, nil, &rocketstore.Options{SegmentSize: segmentSize, IndexSlots: 16, IndexEntries: 256})
			s.put("x")
			require.NoError(t, s.Close(s.ctx))
			require.NoError(t, errors.Join(os.RemoveAll(filepath.Join(dir, "commitlog")), os.RemoveAll(filepath.Join(dir, "consumequeue"))))
			return ""
		},
		"killed store": func(t *testing.T, dir string) string {
			require.NoError(t, open(t, dir, nil, nil).Abandon())
			return ""
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackup(t, func(t *testing.T, s *site) {
				dir := newPath(t)
				stays := prepare(t, dir)
				restored := open(t, dir, s.bucket, s.restoring())
				require.Equal(t, long, restored.letters())
				require.EqualValues(t, 7, restored.consumed())
				require.False(t, restored.Report().Unclean)
				require.Equal(t, "5.3", restored.Dialect().Name)
				if stays != "" {
					require.FileExists(t, stays)
				}
			})
		})
	}
}

func TestAFileLayerRestoresItself(t *testing.T) {
	withBackup(t, func(t *testing.T, s *site) {
		o := s.restoring()
		o.FS = memfs.New()
		require.Equal(t, long, open(t, "", s.bucket, o).letters())
	})
}

func TestARestoreAtTheStartUsesTheDirectoriesOfTheLog(t *testing.T) {
	withBackup(t, func(t *testing.T, s *site) {
		dir, o := newPath(t), s.restoring()
		o.LogDirs = []string{golden.TempDir(t), newPath(t)}
		require.NoError(t, open(t, dir, s.bucket, o).Close(s.ctx))
		for _, log := range o.LogDirs {
			segments, err := os.ReadDir(log)
			require.NoError(t, err)
			require.NotEmpty(t, segments)
		}
		require.Equal(t, long, open(t, dir, s.bucket, nil).letters())
	})
}

func TestAStoreThatHasHadARecordIsNotRestored(t *testing.T) {
	const first = "commitlog/00000000000000000000"
	for name, change := range map[string]func(dir string) error{
		"whole":       func(string) error { return nil },
		"no settings": func(dir string) error { return os.RemoveAll(filepath.Join(dir, "config")) },
		"only queues": func(dir string) error {
			return errors.Join(os.RemoveAll(filepath.Join(dir, "config")), os.Remove(filepath.Join(dir, first)))
		},
		"only a late segment": func(dir string) error {
			return errors.Join(os.RemoveAll(dir), os.MkdirAll(filepath.Join(dir, "commitlog"), 0o750),
				os.WriteFile(filepath.Join(dir, "commitlog/00000000000000004096"), make([]byte, segmentSize), 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackup(t, func(t *testing.T, s *site) {
				other := newSite(t, nil)
				other.put("x")
				require.NoError(t, other.Close(s.ctx))
				require.NoError(t, change(other.dir))
				s.bucket.SetHook(func(context.Context, buckettest.Op, string) error { return buckettest.ErrRefused })
				opened, err := rocketstore.Open(other.dir, s.restoring())
				require.NotErrorIs(t, err, buckettest.ErrRefused, "the start has asked the bucket")
				if err == nil {
					require.NoError(t, opened.Abandon())
				}
			})
		})
	}
}

func TestAStoreWhoseRecordsHaveExpiredIsNotRestored(t *testing.T) {
	withBackup(t, func(t *testing.T, s *site) {
		s.expire()
		left := s.letters()
		require.NoError(t, s.Close(s.ctx))
		require.Equal(t, left, open(t, s.dir, s.bucket, s.restoring()).letters())
	})
}

func TestAFolderWithOtherFilesIsNotRestored(t *testing.T) {
	withBackup(t, func(t *testing.T, s *site) {
		for _, name := range []string{"notes.txt", "config/app.yml", "index/home.html", "raft/notes"} {
			dir := newPath(t)
			file := addFile(t, dir, name)
			_, err := rocketstore.Open(dir, s.restoring())
			require.ErrorContains(t, err, "other files ("+name+")")
			require.FileExists(t, file)
		}
	})
}

func TestADirectoryWithoutARecordIsRefusedIfItsBackupHasSome(t *testing.T) {
	withBackup(t, func(t *testing.T, s *site) {
		dir := newPath(t)
		_, err := rocketstore.Open(dir, &rocketstore.Options{Backup: backup.New(s.bucket, nil)})
		require.ErrorIs(t, err, backup.ErrOtherStore)
		require.Regexp(t, "RestoreIfEmpty.*NewHistory", err.Error())
		require.NoDirExists(t, dir)
		anew := &rocketstore.Options{Backup: backup.New(s.bucket, &backup.Options{NewHistory: true})}
		require.Empty(t, open(t, dir, s.bucket, anew).letters())
	})
}

func TestABucketWithoutABackupGivesANewStore(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		require.NoError(t, s.bucket.Put(s.ctx, "log/readme", []byte("x")))
		var log strings.Builder
		o := s.restoring()
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		fresh := open(t, newPath(t), s.bucket, o)
		fresh.put("a")
		require.Equal(t, "a", fresh.letters())
		require.NoError(t, fresh.Close(s.ctx))
		require.Contains(t, log.String(), "the URL has no backup") // it may have a typo
	})
}

func TestSettingsAloneAreRestoredOnlyIntoADirectoryWithoutAny(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.upload()
		require.Equal(t, "5.3", open(t, newPath(t), s.bucket, s.cloned().restoring()).Dialect().Name)
		dir := newPath(t)
		makeEmptyStore(t, dir, "3.1")
		require.Equal(t, "3.1", open(t, dir, s.bucket, s.restoring()).Dialect().Name)
	})
}

func TestAnInterruptedRestoreIsNeverServedAndContinues(t *testing.T) {
	withBackup(t, func(t *testing.T, s *site) {
		dir := newPath(t)
		ctx, cancel := context.WithCancel(s.ctx)
		s.bucket.SetHook(func(_ context.Context, op buckettest.Op, _ string) error {
			if segments, _ := os.ReadDir(filepath.Join(dir, "commitlog")); op == buckettest.Get && len(segments) > 0 {
				cancel()
			}
			return ctx.Err()
		})
		_, err := rocketstore.OpenContext(ctx, dir, s.restoring())
		require.ErrorIs(t, err, context.Canceled)
		s.bucket.SetHook(nil)

		for _, o := range []*rocketstore.Options{nil, {ReadOnly: true}, {Backup: backup.New(s.bucket, nil)}} {
			_, err = rocketstore.Open(dir, o)
			require.ErrorContains(t, err, "did not finish")
		}
		_, err = read.Open(os.DirFS(dir))
		require.ErrorContains(t, err, "did not finish")
		_, err = rocketstore.Open(dir, (&site{bucket: buckettest.New()}).restoring())
		require.ErrorContains(t, err, "has no backup")

		notes := addFile(t, dir, "notes/today")
		require.Equal(t, long, open(t, dir, s.bucket, s.restoring()).letters())
		require.FileExists(t, notes)
	})
}

func TestARestoreAtTheStartOutlastsAnOutage(t *testing.T) {
	for _, failing := range []buckettest.Op{buckettest.List, buckettest.Get} {
		withBackup(t, func(t *testing.T, s *site) {
			back := time.Now().Add(7 * time.Minute)
			s.bucket.SetHook(func(_ context.Context, op buckettest.Op, _ string) error {
				if op == failing && time.Now().Before(back) {
					return errors.New("connection refused")
				}
				return nil
			})
			ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second)
			defer cancel()
			dir := newPath(t)
			_, err := rocketstore.OpenContext(ctx, dir, s.restoring())
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, long, open(t, dir, s.bucket, s.restoring()).letters())
		})
	}
}

func TestAStartThatCannotRestoreFails(t *testing.T) {
	withBackup(t, func(t *testing.T, s *site) {
		keys, err := backup.ParseKeys([]byte(strings.Repeat("ab", 32)))
		require.NoError(t, err)
		for text, o := range map[string]backup.Options{"not both": {NewHistory: true}, "encrypt": {Keys: keys}} {
			o.RestoreIfEmpty = true
			dir := newPath(t)
			_, err := rocketstore.Open(dir, &rocketstore.Options{Backup: backup.New(s.bucket, &o)})
			require.ErrorContains(t, err, text)
			require.NoFileExists(t, filepath.Join(dir, "restore.partial"))
		}
		s.bucket.SetHook(func(context.Context, buckettest.Op, string) error { return buckettest.ErrRefused })
		_, err = rocketstore.Open(newPath(t), s.restoring())
		require.ErrorIs(t, err, buckettest.ErrRefused)
	})
}

func TestARestoreAtTheStartSurvivesAPowerCutAtAnyStep(t *testing.T) {
	stride := longtest.Size(29, 1)
	withBackup(t, func(t *testing.T, s *site) {
		for steps, done := 0, false; !done; steps += stride {
			disk := crashfs.New(memfs.New())
			earlier := open(t, "", nil, &rocketstore.Options{FS: disk, Dialect: "3.1"})
			require.NoError(t, earlier.Close(s.ctx))
			disk.CrashAfter(steps)
			o := s.cloned().restoring()
			start := offsite.Start{Backup: o.Backup, FS: disk, Logger: slog.New(slog.DiscardHandler)}
			done = start.Fill(s.ctx) == nil

			plain, err := rocketstore.Open("", &rocketstore.Options{FS: disk.Image(uint64(steps))})
			if err == nil {
				require.Contains(t, []string{"", long}, (&site{Store: plain, t: t}).letters(), steps)
				require.NoError(t, plain.Abandon())
			}
			o.FS = disk.Image(uint64(steps))
			restored := open(t, "", nil, o)
			require.Equal(t, long, restored.letters(), steps)
			require.EqualValues(t, 7, restored.consumed(), steps)
		}
	})
}
