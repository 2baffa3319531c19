package replicated

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

func TestTheNextLeaderContinuesTheBackup(t *testing.T) {
	bucket := buckettest.New()
	var backups [3]*backup.Backup
	g := startGroup(t, func(i int, o *Options) {
		backups[i] = backup.New(bucket, &backup.Options{Interval: time.Hour})
		o.Store.Backup = backups[i]
	})
	flush := func() { g.await("an upload", func() bool { return backups[g.leader()].Flush(t.Context()) == nil }) }
	g.put("T", 20)
	flush()
	g.await("a follower that does not upload", func() bool {
		follower := backups[(g.leader()+1)%3]
		return follower.Flush(t.Context()) != nil && !follower.Status().Active
	})
	g.kill(g.leader())
	g.put("T", 20)
	flush()
	b, dir := backup.New(bucket.Clone(), nil), filepath.Join(golden.TempDir(t), "restored")
	histories, err := b.Histories(t.Context())
	require.NoError(t, err)
	require.Len(t, histories, 1)
	_, err = b.Restore(t.Context(), dir, backup.Point{}, nil)
	require.NoError(t, err)
	s, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	g.requireAcked(s)
	require.NoError(t, s.Close(t.Context()))
}
