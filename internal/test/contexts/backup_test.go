package contexts_test

import (
	"context"
	"path/filepath"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/sys/grace"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

var backupRows = []row{
	{"rocketstore.Store.Close with a backup", records, inShop(func(s *shop) trial {
		v := s.attachBackup()
		return does(s.Close, v.has("a b c d"))
	})},
	{"rocketstore.Store.Close with a dead bucket", records, inShop(func(s *shop) trial {
		v := s.attachBackup()
		v.bucket.SetHook(func(ctx context.Context, _ buckettest.Op, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		})
		began := time.Now()
		return does(s.Close, func() bool {
			require.InDelta(s.t, grace.Period.Seconds(), time.Since(began).Seconds(), 0.5)
			s.opts.Backup = nil
			return s.afterRestart(s.has("T", "a b c d"))()
		})
	})},
	{"backup.Backup.Flush", refuses, inShop(func(s *shop) trial {
		v := s.attachBackup()
		return does(v.Flush, v.has("a b c d"))
	})},
	{"backups.Backup.Upload", refuses, inShop(func(s *shop) trial {
		v := s.newVault()
		return does(func(ctx context.Context) error { return v.Upload(ctx, s.dir) }, v.has("a b c"))
	}, onDisk)},
	{"backups.Backup.Follow", records, inShop(func(s *shop) trial {
		v := s.newVault()
		return does(func(ctx context.Context) error { return v.Follow(ctx, s.dir) }, v.has("a b c"))
	}, onDisk)},
	{"backups.Backup.Histories", refuses, inShop(func(s *shop) trial {
		v := s.attachBackup()
		return reads(func(ctx context.Context) (bool, error) {
			histories, err := v.Histories(ctx)
			return len(histories) == 1, err
		})
	})},
	{"backups.Backup.Verify", refuses, inShop(func(s *shop) trial {
		v := s.attachBackup()
		return reads(func(ctx context.Context) (bool, error) {
			verified, err := v.Verify(ctx, history.VerifyOptions{})
			return verified != nil, err
		})
	})},
	{"backup.Backup.FS", refuses, inShop(func(s *shop) trial {
		v := s.attachBackup()
		return reads(func(ctx context.Context) (bool, error) {
			files, err := v.FS(ctx, backup.Point{})
			return files != nil, err
		})
	})},
	{"backup.Backup.Restore", refuses, inShop(func(s *shop) trial {
		v := s.attachBackup()
		dir := filepath.Join(golden.TempDir(s.t), "restored")
		return does(func(ctx context.Context) error { return errOf(v.Backup.Backup.Restore(ctx, dir, backup.Point{}, nil)) }, exists(dir))
	})},
	{"backups.Backup.Restore", refuses, inShop(func(s *shop) trial {
		v := s.attachBackup()
		dir := filepath.Join(golden.TempDir(s.t), "restored")
		return does(func(ctx context.Context) error { return errOf(v.Restore(ctx, dir, backup.Point{}, nil)) }, exists(dir))
	})},
	{"backups.Backup.Prune", refuses, inShop(func(s *shop) trial {
		v := s.attachBackup()
		for at := range int64(3) { // each offset makes a state, which the next one supersedes
			s.SetConsumerOffset("T", "g", 0, at)
			time.Sleep(time.Minute)
			s.must(v.Flush(s.t.Context()))
		}
		s.close()
		time.Sleep(48 * time.Hour)
		v.bucket.Reset()
		return does(func(ctx context.Context) error { return errOf(v.Prune(ctx, 0, history.PruneOptions{})) }, func() bool { return v.bucket.Counts().Deletes > 0 })
	})},
}

func onDisk(s *shop) { s.opts.FS, s.dir = nil, golden.TempDir(s.t) }

// vault is the backup of a shop, in memory.
type vault struct {
	*backups.Backup
	shop   *shop
	bucket *buckettest.Bucket
}

func (s *shop) newVault() *vault {
	bucket := buckettest.New()
	return &vault{backups.New(bucket, &backup.Options{Interval: time.Hour, Logger: silent}), s, bucket}
}

// attachBackup restarts the store with a backup. After the first upload, it puts the message d.
func (s *shop) attachBackup() *vault {
	v := s.newVault()
	s.opts.Backup = v.Backup
	s.restart()
	synctest.Wait()
	s.put(newMessage("T", "d"))
	return v
}

// has returns the effect that a restored store has exactly these messages in T.
func (v *vault) has(want string) func() bool {
	return func() bool {
		if len(v.bucket.Names("")) == 0 {
			return false
		}
		t := v.shop.t
		dir := filepath.Join(golden.TempDir(t), "restored")
		_, err := v.Restore(t.Context(), dir, backup.Point{}, nil)
		require.NoError(t, err)
		restored := openShop(t, func(s *shop) { s.opts.FS, s.dir = nil, dir })
		return restored.has("T", want)()
	}
}
