package forensics_test

import (
	"flag"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	checker "github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
)

var long = flag.Bool("check.long", false, "check a store of 4 GiB of bodies of 200 bytes, which takes minutes and 8 GiB of disk")

// peak returns the peak resident size of this process in bytes, or 0 if the system does not report it.
func peak(t *testing.T) int64 {
	t.Helper()
	b, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	m := regexp.MustCompile(`VmHWM:\s+(\d+) kB`).FindSubmatch(b)
	require.NotNil(t, m)
	n, err := strconv.ParseInt(string(m[1]), 10, 64)
	require.NoError(t, err)
	return n << 10
}

// With -check.long, a check of 4 GiB of small messages must stay below 256 MiB.
func TestMemoryOfACheckIsBounded(t *testing.T) {
	longtest.Only(t)
	bytes := int64(4 << 20)
	if *long {
		bytes = 4 << 30
	}
	dir := golden.TempDir(t)
	fillStore(t, dir, bytes, 200)
	_ = os.WriteFile("/proc/self/clear_refs", []byte("5"), 0) // resets the peak, where there is one
	before, start := peak(t), time.Now()
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	var stats checker.Stats
	for f, err := range checker.Run(t.Context(), d, checker.Options{Stats: &stats}) {
		require.NoError(t, err)
		require.Equal(t, finding.Info, f.Severity, f)
	}
	require.Equal(t, bytes/200, stats.Records)
	after := peak(t)
	t.Logf("%d records, log of %d bytes in %v; peak %d MiB, %d MiB before", stats.Records, stats.LogEnd, time.Since(start), after>>20, before>>20)
	if *long {
		require.Less(t, after, int64(256<<20))
	}
}
