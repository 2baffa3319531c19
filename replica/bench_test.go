package replica_test

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/replica"
)

// BenchmarkFollow compares a copy over TCP with copying and syncing the files. Records have about 1 KiB.
func BenchmarkFollow(b *testing.B) {
	const segments, size = 4, 128 << 20
	dir := b.TempDir()
	master := open(b, dir, &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: size})
	for endOf(master) < segments*size-2000 {
		put(b, master, "a", 1)
	}
	require.NoError(b, master.Sync())
	var files, follow time.Duration
	for b.Loop() {
		to, began := b.TempDir(), time.Now()
		for i := range int64(segments) {
			name := mappedfile.SegmentName(i * size)
			copyAndSync(b, filepath.Join(dir, "commitlog", name), filepath.Join(to, name))
		}
		files += time.Since(began)
		require.NoError(b, os.RemoveAll(to))
		follow += timeFollow(b, master, to)
		require.NoError(b, os.RemoveAll(to))
	}
	b.ReportMetric(float64(b.N)*segments*size/1e6/follow.Seconds(), "MB/s")
	b.ReportMetric(files.Seconds()/follow.Seconds(), "x-file-copy")
}

func copyAndSync(b *testing.B, from, to string) {
	src, err := os.Open(from)
	require.NoError(b, err)
	defer src.Close()
	dst, err := os.Create(to)
	require.NoError(b, err)
	defer dst.Close()
	_, err = io.Copy(dst, src)
	require.NoError(b, err)
	require.NoError(b, dst.Sync())
}

func timeFollow(b *testing.B, master *rocketstore.Store, dir string) time.Duration {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	require.NoError(b, err)
	far, err := l.Accept()
	require.NoError(b, err)
	go func() { _ = replica.Feed(b.Context(), master, far, nil) }()
	began, o := time.Now(), master.Layout()
	o.HoldDelayed, o.Write = true, mappedfile.Pwrite
	backup := open(b, dir, &o)
	defer backup.Close(b.Context()) //nolint:errcheck // the copy is thrown away
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	require.ErrorIs(b, replica.Follow(ctx, backup, near, &replica.FollowOptions{Synced: func(at int64) {
		if at == endOf(master) {
			cancel()
		}
	}}), context.Canceled)
	return time.Since(began)
}
