//go:build interop

package interop_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// filesByTurn checks that segment k is in directory k mod count, and returns the number of segments.
func filesByTurn(t *testing.T, logs []string) (count int) {
	t.Helper()
	for i, dir := range logs {
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		for _, e := range entries {
			start, ok := mappedfile.ParseSegmentName(e.Name())
			require.True(t, ok, e.Name())
			require.EqualValues(t, i, start/small.segment%int64(len(logs)), "%s in %s", e.Name(), dir)
			count++
		}
	}
	return count
}

// A log in several directories goes to the real store and back, and both put new files into the same directories.
func TestLogInSeveralDirectoriesGoesToTheRealStoreAndBack(t *testing.T) {
	for _, l := range lines() {
		if l.dialect == "3.1" {
			continue // it knows one directory
		}
		t.Run(l.version, func(t *testing.T) {
			t.Parallel()
			dir, disk := filepath.Join(t.TempDir(), "store"), t.TempDir()
			logs := []string{filepath.Join(disk, "a"), filepath.Join(disk, "b"), filepath.Join(disk, "c")}
			k := kind{batches: l.batches, ipv6: l.ipv6, uniqueKeys: true}
			b := newBook(t, l)
			s, err := rocketstore.Open(dir, &rocketstore.Options{
				Dialect: l.dialect, SegmentSize: small.segment, QueueSegmentSize: small.queue, IndexSlots: small.indexSlots, IndexEntries: small.indexKeys,
				LogDirs: logs,
			})
			require.NoError(t, err)
			b.add(putOurs(t, s, workload("ours", oursMessages, k)))
			require.NoError(t, s.Close(t.Context()))
			ours := filesByTurn(t, logs)
			require.Greater(t, ours, 2)

			j := startJVM(t, l)
			paths := map[string]string{"storePathCommitLog": strings.Join(logs, ",")}
			j.open(t, dir, small, paths)
			b.checkJava(t, j, small, everyKey)
			b.add(j.put(t, workload("java", oursMessages, k)))
			j.shutdown(t)
			require.Greater(t, filesByTurn(t, logs), ours)

			s = openOurs(t, l, dir, small)
			require.EqualValues(t, -1, s.Report().TruncatedAt, "our recovery cuts nothing")
			b.checkOurs(t, s, everyKey)
			b.add(putOurs(t, s, workload("again", lastMessages, k)))
			require.NoError(t, s.Close(t.Context()))
			j = startJVM(t, l)
			j.open(t, dir, small, paths)
			b.checkJava(t, j, small, everyKey)
			j.halt(t)
		})
	}
}
