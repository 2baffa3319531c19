package restore_test

import (
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func TestMemoryStaysBoundedWithPacksThatDoNotCompress(t *testing.T) {
	longtest.Only(t)
	longtest.SkipUnderRace(t)
	s, m, random := open(t, t.TempDir(), nil, &rocketstore.Options{}), order("abc"), rand.NewChaCha8([32]byte{})
	for range 500_000 {
		_, _ = random.Read(m.Body)
		_, err := s.Put(s.ctx, m)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(s.ctx))
	to := backup.Dir(t.TempDir())
	require.NoError(t, backups.New(to, nil).Upload(s.ctx, s.dir))
	runtime.GC()
	peaks := map[string]uint64{}
	_, err := backups.New(to, nil).Restore(s.ctx, filepath.Join(t.TempDir(), "new"), backup.Point{}, &backup.RestoreOptions{
		Progress: func(phase string, _, _ int64) {
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			peaks[phase] = max(peaks[phase], stats.HeapInuse>>20)
		},
	})
	require.NoError(t, err)
	t.Log("MiB of heap:", peaks)
	for phase, peak := range peaks {
		require.Less(t, peak, uint64(256), phase)
	}
}
