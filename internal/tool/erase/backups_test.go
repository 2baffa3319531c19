package erase

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/backup/upload"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
)

func TestABackupHoldsCompactedAndTieredMessagesInItsState(t *testing.T) {
	for _, name := range []string{"compaction-5.3.3", "tiered-5.3.3"} {
		fsys, b := unpackUnread(t, name), buckettest.New()
		require.NoError(t, upload.New(&backups.Dir{Files: filesOf(t, fsys)}, upload.Options{Bucket: b}).Flush(t.Context()))
		l, err := history.List(t.Context(), b, nil)
		require.NoError(t, err)
		l.Packs = nil // as if the log had expired
		for where, want := range map[string]string{"bodyLength > 0": "every state from before the erase", `text == "nobody"`: "^$"} {
			p, err := Prepare(t.Context(), fsys, selecting(t, where))
			require.NoError(t, err)
			require.NoError(t, p.Close())
			got, err := p.SearchBackup(t.Context(), l, func(int64, int64) {})
			require.NoError(t, err)
			require.Regexp(t, want, got, name)
		}
	}
}
