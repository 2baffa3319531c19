package storetest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/recovery"
)

func TestWhichModesOpenForWriting(t *testing.T) {
	for _, name := range golden.Modes() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := golden.UnpackMode(t, name)
			o := &rocketstore.Options{HoldDelayed: true}
			mode, _, _ := strings.Cut(name, "-")
			switch mode {
			case "dledger":
				requireConvert(t, dir, kinds.DLedger)
				return
			case "rocksdb":
				requireConvert(t, dir, kinds.RocksDB)
				if !strings.Contains(name, "double") { // the settings are a reason of their own
					require.NoError(t, os.RemoveAll(filepath.Join(dir, recovery.QueueDir)))
					requireConvert(t, dir, kinds.RocksDBConfig)
				}
				return
			case "paths":
				_, err := rocketstore.Open(dir, o)
				require.ErrorContains(t, err, "LogDirs")
				o.LogDirs = []string{filepath.Join(dir, "commitlog"), filepath.Join(dir, "commitlog2")}
			}
			s, err := rocketstore.Open(dir, o)
			require.NoError(t, err)
			report := s.Report()
			require.NoError(t, s.Close(t.Context()))
			require.Empty(t, report.Lost)
		})
	}
}

// requireConvert checks that opening is refused before its first change, and that the refusal names convert.
func requireConvert(t *testing.T, dir, kind string) {
	t.Helper()
	_, err := rocketstore.Open(dir, nil)
	var refused *recovery.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, kind, refused.Kind)
	require.Contains(t, refused.Text, "storectl convert DIR --to NEW")
	require.NoFileExists(t, filepath.Join(dir, layout.Marker))
}
