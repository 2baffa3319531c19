package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestTheAdviceForACompactionLogWorks(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, golden.Compacted)
	require.NoError(t, os.Truncate(filepath.Join(dir, "compaction/compactionLog/AmberPrices/0/00000000000000000000"), 2900))
	status, out, _ := call(t, "check", dir)
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, out, "storectl repair "+dir+" --accept-loss")
	_, out, _ = call(t, "repair", dir, "--accept-loss")
	require.Regexp(t, `(?m)^lost .*AmberPrices`, out)
	status, out, _ = call(t, "check", dir)
	require.Equal(t, cli.StatusFine, status, out)
}

func TestVerbsOnFilesHonourTiered(t *testing.T) {
	t.Parallel()
	dir, outside := golden.Unpack(t, golden.Tiered), filepath.Join(golden.TempDir(t), "outside")
	require.NoError(t, os.Rename(filepath.Join(dir, "tiered"), outside))
	for _, line := range []string{"check DIR", "erase DIR --where true", "snapshot DIR --to NEW", "convert DIR --to NEW"} {
		status, out, errOut := call(t, append(onStore(t, line, dir), "--tiered", outside)...)
		require.Equal(t, cli.StatusFine, status, out+errOut)
		require.Empty(t, withoutProcesses(errOut), line)
	}
}
