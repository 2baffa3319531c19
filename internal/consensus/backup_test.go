package consensus

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	verbs "github.com/rocketstore/rocketstore/internal/tool/backups"
)

func TestTheNextLeaderContinuesTheBackup(t *testing.T) {
	bucket := buckettest.New()
	var backups [3]*backup.Backup
	g := startGroup(t, func(i int, o *Options) {
		backups[i] = backup.New(bucket, &backup.Options{Interval: time.Hour})
		o.Store.Backup = backups[i]
	})
	flush := func() {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // less than the term of the claim
		defer cancel()
		g.await("an upload", func() bool { return backups[g.leader()].Flush(ctx) == nil })
	}
	g.put("T", 20)
	flush()
	g.await("a follower that does not upload", func() bool {
		follower := backups[(g.leader()+1)%3]
		return follower.Flush(t.Context()) != nil && !follower.Status().Active
	})
	g.kill(g.leader())
	g.put("T", 20)
	flush()
	b, dir := verbs.New(bucket.Clone(), nil), filepath.Join(golden.TempDir(t), "restored")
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

func TestEveryLeaderKnowsThatTheGroupHasMetAnotherWriter(t *testing.T) {
	bucket, quick := buckettest.New(), &backup.Options{Interval: 100 * time.Millisecond}
	upload := backup.New(bucket, quick)
	production, err := rocketstore.Open(golden.TempDir(t), &rocketstore.Options{
		Backup: upload, SegmentSize: 1 << 20, QueueSegmentSize: 2000, IndexSlots: 16, IndexEntries: 100,
	})
	require.NoError(t, err)
	require.NoError(t, upload.Flush(t.Context()))
	var backups [3]*backup.Backup
	g := startGroup(t, func(i int, o *Options) {
		backups[i] = backup.New(bucket, quick)
		o.Store.Backup = backups[i]
	})
	refused := func() bool { return errors.Is(backups[g.leader()].Flush(t.Context()), backup.ErrOtherWriter) }
	g.await("a refusal", refused)
	require.NoError(t, production.Close(t.Context()))
	names := bucket.Names("")
	g.kill(g.leader())
	g.put("T", 1)
	g.await("a refusal of the next leader", refused)
	require.Equal(t, names, bucket.Names(""))
}
