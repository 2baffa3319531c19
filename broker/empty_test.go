package broker_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/broker"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
)

// backupOfLostStore returns a bucket with one message and access rules.
func backupOfLostStore(t *testing.T) *buckettest.Bucket {
	t.Helper()
	bucket, dir := buckettest.New(), golden.TempDir(t)
	b := backup.New(bucket, nil)
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 20, IndexSlots: 16, IndexEntries: 256, Backup: b})
	require.NoError(t, err)
	_, err = s.Put(t.Context(), &message.Message{Topic: "Orders", Body: []byte("old")})
	require.NoError(t, err)
	rules := "accounts:\n- accessKey: operator\n  secretKey: a-long-secret\n  admin: true\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, layout.AccessRules), []byte(rules), 0o600))
	require.NoError(t, b.Flush(t.Context()))
	require.NoError(t, s.Close(t.Context()))
	return bucket
}

func TestABrokerOnAnEmptyDirectoryChoosesByItsBackup(t *testing.T) {
	for name, c := range map[string]struct {
		backup        backup.Options
		acl, silent   bool
		err           error
		wantsMessages int64
	}{
		"no choice":     {err: backup.ErrOtherStore},
		"new history":   {backup: backup.Options{NewHistory: true}},
		"silent bucket": {silent: true},
		"restore":       {backup: backup.Options{RestoreIfEmpty: true}, wantsMessages: 1},
		"restore rules": {backup: backup.Options{RestoreIfEmpty: true}, acl: true, wantsMessages: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				bucket := backupOfLostStore(t)
				if c.silent {
					bucket.SetHook(func(ctx context.Context, _ buckettest.Op, _ string) error {
						<-ctx.Done()
						return ctx.Err()
					})
				}
				o := &broker.Options{Dir: golden.TempDir(t), ACL: c.acl, Store: rocketstore.Options{Backup: backup.New(bucket, &c.backup)}}
				b, err := broker.New(t.Context(), o)
				require.ErrorIs(t, err, c.err)
				if err != nil {
					require.ErrorContains(t, err, "--restore-if-empty")
					require.NoDirExists(t, filepath.Join(o.Dir, layout.Config))
					return
				}
				q, _ := b.Store().Queue("Orders", 0)
				require.NoError(t, b.Shutdown(t.Context()))
				require.Equal(t, c.wantsMessages, q.Max)
			})
		})
	}
}
