package storetest

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
	"github.com/rocketstore/rocketstore/message"
)

// expiredSegments returns how many segments of a small store Expire would delete for an age.
func expiredSegments(t *testing.T, s *rocketstore.Store, age time.Duration) int {
	t.Helper()
	gone, err := s.Expire(t.Context(), rocketstore.ExpireOptions{OlderThan: age, DryRun: true, Force: true})
	require.NoError(t, err)
	return int(gone.LogStart / small().SegmentSize)
}

func TestExpireIgnoresTheDatesOfFiles(t *testing.T) {
	now := time.Now()
	old := now.AddDate(0, 0, -30)
	for _, tt := range []struct {
		name          string
		stored, dated time.Time
		want          int
	}{{"new messages in old files", now, old, 0}, {"old messages in a fresh copy", old, now, 2}} {
		t.Run(tt.name, func(t *testing.T) {
			dir, o := golden.TempDir(t), small()
			o.Now = tt.stored.UnixMilli
			s := open(t, dir, o)
			putNumbered(t, s, 0, 20)
			require.NoError(t, s.Close(t.Context()))
			for n := range int64(3) {
				require.NoError(t, os.Chtimes(filepath.Join(dir, "commitlog", mappedfile.SegmentName(n*o.SegmentSize)), tt.dated, tt.dated))
			}
			require.Equal(t, tt.want, expiredSegments(t, open(t, dir, &rocketstore.Options{ReadOnly: true}), 72*time.Hour))
			require.Equal(t, tt.want, expiredSegments(t, open(t, dir, nil), 72*time.Hour))
		})
	}
}

// The first record of the segment is 3 hours old, its last record 2 hours, and the next segment 1 hour.
func TestASegmentIsAsOldAsItsLastRecord(t *testing.T) {
	const magicAt, storeTimeAt = 4, 56
	for _, tt := range []struct {
		name     string
		flag     message.SysFlag
		damageAt int64
		zeros    int // bytes at its start
		want     time.Duration
	}{
		{name: "its body holds an older record", want: 2 * time.Hour},
		{name: "it is in no queue", flag: message.FlagPrepared, want: 2 * time.Hour},
		{name: "it is unreadable", damageAt: magicAt, want: time.Hour},
		{name: "it begins with zeros", zeros: 8, want: time.Hour},
		{name: "it is dated in the future", damageAt: storeTimeAt, want: time.Hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := small()
				o.FS, o.Dialect, o.HoldDelayed, o.FlushEvery = memfs.New(), "3.1", true, time.Hour
				s := open(t, "", o)
				putNumbered(t, s, 0, 6)
				time.Sleep(time.Hour)
				raw, err := (*assembly.Store)(s).RawAt(0)
				require.NoError(t, err)
				last, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: raw, SysFlag: tt.flag})
				require.NoError(t, err)
				time.Sleep(time.Hour)
				putNumbered(t, s, 7, 8)
				time.Sleep(time.Hour)
				synctest.Wait()
				overwriteLog(t, o.FS, last.PhysicalOffset, make([]byte, tt.zeros))
				if tt.damageAt > 0 {
					overwriteLog(t, o.FS, last.PhysicalOffset+tt.damageAt, []byte{1})
				}
				require.Equal(t, 0, expiredSegments(t, s, tt.want+time.Millisecond))
				require.Equal(t, 1, expiredSegments(t, s, tt.want))
			})
		})
	}
}
