package storetest

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// The README in testdata/stores/stale-crc says how the real brokers made these copies.
func TestCopiesThatEndWithAStaleCRCPropertyAreServed(t *testing.T) {
	for _, c := range []struct {
		version, topic string
		bodies         []string
	}{
		{"3.1.4", "Forwarded", []string{"bare", "closed", "open"}},
		{"5.5.0", "%RETRY%Poppers_Sealed", []string{"bad-bare", "bad-open", "bare"}},
	} {
		t.Run(c.version, func(t *testing.T) {
			dir := golden.Unpack(t, "stale-crc/"+c.version)
			s := open(t, dir, &rocketstore.Options{HoldDelayed: true})
			require.EqualValues(t, -1, s.Report().TruncatedAt)
			var stale []string
			for r, err := range s.Messages(c.topic, 0, 0) {
				require.NoError(t, err)
				if stored, computed, last := commitlog.PropertyCRC(r.AppendTo(nil)); last && stored != computed {
					stale = append(stale, string(r.Body))
				}
			}
			require.Equal(t, c.bodies, stale)
			require.NoError(t, s.Close(t.Context()))

			d, err := read.Open(os.DirFS(dir))
			require.NoError(t, err)
			for f, err := range check.Run(t.Context(), d, check.Options{}) {
				require.NoError(t, err)
				require.Equal(t, finding.Info, f.Severity, "%+v", f)
			}
		})
	}
}
