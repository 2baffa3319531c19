package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

// The first audit lines are kept before the backup begins, and the later ones in a gap between two uploads.
func TestCopiesOfAStoreWithKeptFilesAnswerAsItDoes(t *testing.T) {
	t.Parallel()
	ctx, dir, url := t.Context(), filepath.Join(golden.TempDir(t), "store"), "file://"+golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 4096, QueueSegmentSize: 2000, IndexSlots: 16, IndexEntries: 256})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Abandon()) }()
	for n := range 6 {
		time.Sleep(2 * time.Millisecond) // so that its store time names each message
		m := &message.Message{Topic: "Audit", QueueID: int32(n % 2), Body: fmt.Append(nil, "line", n)}
		require.NoError(t, m.SetKeys(fmt.Sprint("k", n)))
		_, err := s.Put(ctx, m)
		require.NoError(t, err)
		for range 25 {
			_, err := s.Put(ctx, &message.Message{Topic: "Junk", Body: make([]byte, 300)})
			require.NoError(t, err)
		}
		if n%3 == 2 {
			require.NoError(t, s.DeleteTopic(ctx, "Junk"))
			_, err := s.Expire(ctx, rocketstore.ExpireOptions{})
			require.NoError(t, err)
			call(t, "backup", dir, url) // the second one reports the gap
		}
	}
	mustWork(t, "snapshot", dir, "--to", dir+".running")
	require.NoError(t, s.Close(ctx))
	mustWork(t, "snapshot", dir, "--to", dir+".stopped", "--share", "link")
	mustWork(t, "restore", url, dir+".restored")

	rows := listedRows(t, "cat", dir, "--topic", "Audit")
	require.Len(t, rows, 6)
	for _, other := range []string{dir + ".running", dir + ".stopped", dir + ".restored", url} {
		for n, r := range rows {
			require.Contains(t, r.File, "kept-")
			for _, line := range questionsAbout(r) {
				if strings.Contains(line, "--from") || strings.Contains(line, "--id k") { // these do not select the record
					continue
				}
				if !strings.HasPrefix(line, "export") {
					line += " --json"
				}
				_, out, errOut := call(t, onStore(t, line, other)...)
				require.Regexp(t, fmt.Sprintf(`"k%d"`, n), out, "%s on %s: %s", line, other, errOut)
			}
		}
		_, out, _ := call(t, "cat", other, "--topic", "Audit", "--json")
		require.Equal(t, len(rows), strings.Count(out, `"Audit"`), other)
	}
}
