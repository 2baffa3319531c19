package upload_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func TestRecordsThatRotAfterTheirUploadStayGoodInTheBucket(t *testing.T) {
	for _, c := range []struct {
		at      int64
		damage  string
		restart bool
	}{{100, "XXXX", true}, {segment + 100, "XXXX", true}, {segment + 512, strings.Repeat("\x00", 1024), false}} {
		withRig(t, func(r *rig) {
			r.open()
			r.put("T", 100)
			u := r.beside(0)
			r.flush(u)
			r.put("T", 100)
			good := r.log()
			r.overwrite(c.at, c.damage)
			if c.restart {
				u = r.beside(0)
			}
			r.flush(u)
			require.Contains(r, u.Status().Warning, "is damaged at offset")
			r.requireHistories(good)
		})
	}
}

func TestAStoreThatHasLostItsLastSegmentIsAWarning(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 100)
		require.NoError(r, r.store.Close(r.Context()))
		r.flush(r.beside(0))
		require.NoError(r, os.Remove(r.segmentFile(segment)))
		u := r.beside(0)
		r.flush(u)
		require.Contains(r, u.Status().Warning, "a new history")
	})
}

func TestAnotherStoreThatStartsAfterTheBackupIsNotAGap(t *testing.T) {
	withRig(t, func(r *rig) {
		r.open()
		r.put("T", 5)
		r.flush(r.beside(0))
		for topic, size := range map[string]int64{"Other": segment, "T": segment / 2} {
			other := newRig(r.T, r.bucket)
			other.opts.SegmentSize = size
			other.open()
			other.put(topic, 100)
			other.expire()
			require.ErrorIs(r, other.beside(0).Flush(r.Context()), backup.ErrOtherStore)
		}
		r.put("Other", 100)
		r.expire()
		u := r.beside(0)
		r.flush(u)
		require.Contains(r, u.Status().Warning, "gap")
	})
}

func TestABackupWithoutItsTieredStorageIsIncomplete(t *testing.T) {
	withRig(t, func(r *rig) {
		r.dir = golden.Unpack(r, golden.Tiered)
		entries, err := os.ReadDir(r.dir)
		require.NoError(r, err)
		for _, e := range entries {
			if !layout.Of(e.Name()).Known() {
				require.NoError(r, os.RemoveAll(filepath.Join(r.dir, e.Name())))
			}
		}
		u := r.beside(0)
		for range 2 {
			r.flush(u)
			require.True(r, u.Status().Incomplete)
			require.Contains(r, u.Status().Warning, "tiered storage")
		}
	})
}

func TestTheTimesOfStatesAscendAfterTheClockWentBack(t *testing.T) {
	dir, bucket := golden.TempDir(t), buckettest.New()
	for i, ahead := range []time.Duration{1000 * time.Hour, 0} {
		withRig(t, func(r *rig) {
			time.Sleep(ahead)
			r.dir, r.bucket = dir, bucket
			r.open()
			r.put("T", 1)
			r.flush(r.beside(0))
			states := r.list().States
			require.Equal(r, states[0].Time+int64(i), states[i].Time)
		})
	}
}
