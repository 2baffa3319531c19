package s3_test

import (
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/backup/s3"
	"github.com/rocketstore/rocketstore/internal/backup/history"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/message"
)

var (
	minioProgram = flag.String("minio", "", "the `path` of MinIO's server")
	minioFor     = flag.Duration("minio.for", 10*time.Minute, "how long the store uploads to MinIO")
)

// startLockedMinIO serves the bucket "archive" with object locks. It returns a client of the owner, and keys that cannot delete.
func startLockedMinIO(t *testing.T) (*minio.Client, *s3.Options) {
	const user, password = "owner", "owner-password"
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	addr := free.Addr().String()
	require.NoError(t, free.Close())
	server := exec.CommandContext(t.Context(), *minioProgram, "server", "--quiet", "--address", addr, t.TempDir())
	server.Env = []string{"HOME=" + t.TempDir(), "MINIO_ROOT_USER=" + user, "MINIO_ROOT_PASSWORD=" + password, "MINIO_UPDATE=off", "MINIO_BROWSER=off"}
	server.Stderr = t.Output()
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })

	owner, err := minio.New(addr, &minio.Options{Creds: credentials.NewStaticV4(user, password, "")})
	require.NoError(t, err)
	require.Eventually(t, func() bool { _, err := owner.ListBuckets(t.Context()); return err == nil }, time.Minute, 100*time.Millisecond)
	require.NoError(t, owner.MakeBucket(t.Context(), "archive", minio.MakeBucketOptions{ObjectLocking: true}))
	require.NoError(t, owner.SetObjectLockConfig(t.Context(), "archive", new(minio.Compliance), new(uint(1)), new(minio.Days)))

	role, err := credentials.NewSTSAssumeRole("http://"+addr, credentials.STSAssumeRoleOptions{
		AccessKey: user, SecretKey: password, DurationSeconds: int((*minioFor + time.Hour).Seconds()),
		Policy: `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:PutObject", "s3:GetObject", "s3:ListBucket"],
			"Resource": ["arn:aws:s3:::archive", "arn:aws:s3:::archive/*"]}]}`,
	})
	require.NoError(t, err)
	keys, err := role.GetWithContext(&credentials.CredContext{Context: t.Context()})
	require.NoError(t, err)
	return owner, &s3.Options{Endpoint: "http://" + addr, AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken}
}

func TestALockedMinIOGetsEachObjectOnce(t *testing.T) {
	if *minioProgram == "" {
		t.Skip("needs -minio; the stage minio of .ci/run installs that server")
	}
	owner, keys := startLockedMinIO(t)
	to, err := s3.Open("s3://archive/shop", keys)
	require.NoError(t, err)
	require.ErrorIs(t, to.Delete(t.Context(), "any"), fs.ErrPermission)

	body := func(i int64) []byte { return fmt.Appendf(nil, "%1000d", i) }
	dir, sent := t.TempDir(), int64(0)
	for _, killed := range []bool{false, true, false} {
		upload := backup.New(to, &backup.Options{Interval: time.Second})
		s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 1 << 20, NoIndex: true, Backup: upload})
		require.NoError(t, err)
		for end := time.Now().Add(*minioFor / 3); time.Now().Before(end); sent++ {
			_, err := s.Put(t.Context(), &message.Message{Topic: "Orders", Body: body(sent)})
			require.NoError(t, err)
			s.SetConsumerOffset("Orders", "billing", 0, sent)
			require.Empty(t, upload.Status().Warning)
			time.Sleep(20 * time.Millisecond)
		}
		if killed {
			require.NoError(t, s.Abandon())
		} else {
			require.NoError(t, s.Close(t.Context()))
		}
		require.Zero(t, upload.Status().Failures)
	}

	seen, folders := map[string]bool{}, map[string]int{}
	for o := range owner.ListObjectsIter(t.Context(), "archive", minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
		require.NoError(t, o.Err)
		require.False(t, seen[o.Key] || o.IsDeleteMarker, "%s has a second version", o.Key)
		seen[o.Key] = true
		folders[filepath.Dir(o.Key)]++
	}
	t.Logf("%d messages; objects with one version each: %v", sent, folders)

	reader, restored := backups.New(to, nil), filepath.Join(t.TempDir(), "restored")
	verified, err := reader.Verify(t.Context(), history.VerifyOptions{})
	require.NoError(t, err)
	require.Empty(t, verified.Problems)
	_, err = reader.Restore(t.Context(), restored, backup.Point{}, nil)
	require.NoError(t, err)
	s, err := rocketstore.Open(restored, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	var got int64
	for r, err := range s.Messages("Orders", 0, 0) {
		require.NoError(t, err)
		require.Equal(t, body(got), r.Body)
		got++
	}
	require.Equal(t, sent, got)
	offset, _ := s.ConsumerOffset("Orders", "billing", 0)
	require.Equal(t, sent-1, offset)
}
