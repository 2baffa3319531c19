package storetest

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/faultfs"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/mappedfile/memfs"
)

func TestAFailedMappingSaysWhatToChange(t *testing.T) {
	for errno, want := range map[syscall.Errno]string{syscall.ENODEV: "direct_io", syscall.ENOMEM: "vm.max_map_count"} {
		for _, folder := range []string{"commitlog", "consumequeue", "index"} {
			t.Run(errno.Error()+"/"+folder, func(t *testing.T) {
				var failing atomic.Bool
				o := small()
				o.FS = faultfs.On(memfs.New(), faultfs.Map, func(c faultfs.Call) error {
					if failing.Load() && strings.Contains(c.Name, folder) {
						return errno
					}
					return c.Do()
				})
				requireExplained := func(err error) {
					t.Helper()
					require.ErrorIs(t, err, errno)
					require.NotErrorIs(t, err, rocketstore.ErrCorrupt)
					require.ErrorContains(t, err, "map "+folder)
					require.ErrorContains(t, err, want)
				}
				failing.Store(true)
				s := open(t, "", o)
				_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "k"))
				if err == nil { // only dispatch maps the other files; unlike the read of one queue, a query waits for all of it
					err = firstError(s.Query(t.Context(), rocketstore.QueryRequest{Topic: "T", Key: "k"}))
				}
				requireExplained(err)
				requireExplained(s.Err())
				require.NoError(t, s.Abandon())

				failing.Store(false)
				putAndClose(t, open(t, "", o))
				failing.Store(true)
				if folder != "consumequeue" { // a read of a queue's first unit needs no mapping
					_, err = rocketstore.Open("", o)
					requireExplained(err)
				}
			})
		}
	}
}

func TestAStoreThatCannotMapItsLogSaysSoOnceAndRecovers(t *testing.T) {
	var failing atomic.Bool
	failing.Store(true)
	var logged bytes.Buffer
	o := small()
	o.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
	o.FS = faultfs.On(memfs.New(), faultfs.Map, func(c faultfs.Call) error {
		if failing.Load() {
			return syscall.ENOMEM
		}
		return c.Do()
	})
	s := open(t, "", o)
	for range 3 {
		_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "k"))
		require.ErrorIs(t, err, syscall.ENOMEM)
		require.ErrorIs(t, s.Err(), syscall.ENOMEM)
	}
	failing.Store(false)
	_, err := s.Put(t.Context(), msg("T", 0, "body", "tag", "k"))
	require.NoError(t, err)
	require.NoError(t, s.Err())
	require.NoError(t, s.Close(t.Context()))
	require.Equal(t, 1, strings.Count(logged.String(), "until the log can be mapped"), logged.String())
}

// limitVariable is set in the process that TestTheAdviceUnderALimitOnAddressSpaceWorks limits.
const limitVariable = "ROCKETSTORE_TEST_LIMIT"

func TestTheAdviceUnderALimitOnAddressSpaceWorks(t *testing.T) {
	if os.Getenv(limitVariable) == "" {
		self, err := exec.LookPath(os.Args[0]) // under an emulator, that names its starter
		require.NoError(t, err)
		limited := exec.CommandContext(t.Context(), self, "-test.run=^"+t.Name()+"$")
		limited.Env = append(os.Environ(), limitVariable+"=1")
		out, err := limited.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	statm, err := os.ReadFile("/proc/self/statm")
	require.NoError(t, err)
	var pages uint64
	_, err = fmt.Sscan(string(statm), &pages)
	require.NoError(t, err)
	var limit syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_AS, &limit))
	limit.Cur = pages*uint64(os.Getpagesize()) + 800<<20 // less than a default segment is left
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_AS, &limit))
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_AS, &limit))
	if limit.Cur == 1<<64-1 {
		t.Skip("an emulator ignores the limit")
	}

	s := open(t, golden.TempDir(t), &rocketstore.Options{Sparse: true})
	_, err = s.Put(t.Context(), msg("T", 0, "body", "tag", "k"))
	require.ErrorIs(t, err, syscall.ENOMEM)
	for _, want := range []string{"1024 MiB", fmt.Sprint("ulimit -v ", limit.Cur>>10), "SegmentSize", "IndexEntries"} {
		require.ErrorContains(t, err, want)
	}
	require.NotContains(t, err.Error(), "max_map_count")
	putAndClose(t, open(t, golden.TempDir(t), small()))
}
