package storetest

import (
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/sys/safefile"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// likeXFS imitates XFS while it is full. It creates no file, and reserves no blocks, not even those that a file has. If a copy
// shares the blocks, it refuses every write.
func likeXFS(disk mappedfile.FS, full *atomic.Bool, shared bool) mappedfile.FS {
	return faultfs.Wrap(disk, func(c faultfs.Call) error {
		if !full.Load() {
			return c.Do()
		}
		exists, _ := safefile.Exists(disk, c.Name)
		if c.Op == faultfs.Allocate || c.Op == faultfs.Open && c.Flag&os.O_CREATE != 0 && !exists ||
			shared && (c.Op == faultfs.Write || c.Op == faultfs.Truncate) {
			return syscall.ENOSPC
		}
		return c.Do()
	})
}

func TestAFullXFSOpensAfterAKillAndExpires(t *testing.T) {
	for name, shared := range map[string]bool{"own blocks": false, "shared blocks": true} {
		for _, line := range []string{"4.9", "5.3"} {
			t.Run(name+"/"+line, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var full atomic.Bool
					s := newBatcher(t, func(o *rocketstore.Options) {
						o.Dialect, o.IndexEntries, o.FS = line, 4000, likeXFS(o.FS, &full, shared)
					})
					n := int(3 * s.opts.SegmentSize / 900)
					s.fill("T", 0, n)
					synctest.Wait()
					require.NoError(t, s.Checkpoint(t.Context()))
					s.fill("T", 0, 3)
					require.Len(t, bodies(t, s.Store, "T", 0), n+3)
					require.NoError(t, s.Abandon())
					s.removeAll(layout.Reserve) // opening must not depend on it

					full.Store(true)
					s.Store = open(t, "", s.opts)
					last, err := s.Get(t.Context(), rocketstore.GetRequest{Topic: "T", Offset: int64(n + 2)})
					require.NoError(t, err)
					require.Len(t, last.Records, 1)
					last.Release()
					keyed := 0
					for _, err := range s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "key"}) {
						if err == nil {
							keyed++
						}
					}
					require.Equal(t, n, keyed)
					done, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
					require.NoError(t, err)
					require.Positive(t, done.LogStart)
					require.ErrorIs(t, s.Close(t.Context()), rocketstore.ErrDiskFull) // the last keys still wait

					full.Store(false)
					s.Store = open(t, "", s.opts)
					s.fill("T", 0, 1)
					s.requireServes("T", done.Messages, int64(n+4))
					require.NoError(t, s.Close(t.Context()))
				})
			})
		}
	}
}
