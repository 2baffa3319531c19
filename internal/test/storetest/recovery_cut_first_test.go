package storetest

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/recovery"
)

// The log is not missing if its first record is damaged and good records follow.
func TestCutAndKeepCutsAtTheFirstRecordOfTheLog(t *testing.T) {
	for _, line := range []string{"3.1", "5.3"} {
		for _, expired := range []bool{false, true} {
			for _, crashed := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/expired=%t/crashed=%t", line, expired, crashed), func(t *testing.T) {
					cutAtFirstRecord(t, line, expired, crashed)
				})
			}
		}
	}
}

func cutAtFirstRecord(t *testing.T, line string, expired, crashed bool) {
	dir, o := golden.TempDir(t), small()
	o.Dialect, o.Logger = line, slog.New(slog.DiscardHandler)
	s := open(t, dir, o)
	put := func(body string) rocketstore.PutResult {
		res, err := s.Put(t.Context(), msg("T", 0, body, "", "key"))
		require.NoError(t, err)
		return res
	}
	if expired {
		put(stepBody(0, 7000))
	}
	first := put(stepBody(1, 2000))
	wasRead := put("good").QueueOffset + 1
	require.Contains(t, bodies(t, s, "T", 0), "good")
	s.SetConsumerOffset("T", "g", 0, wasRead)
	if expired {
		_, err := s.Expire(t.Context(), rocketstore.ExpireOptions{MaxBytes: 1})
		require.NoError(t, err)
	}
	start, _ := s.Bounds()
	require.Equal(t, first.PhysicalOffset, start)
	require.NoError(t, s.Close(t.Context()))

	segment := filepath.Join(dir, "commitlog", mappedfile.SegmentName(start))
	b, err := os.ReadFile(segment)
	require.NoError(t, err)
	b[100] ^= 1
	require.NoError(t, os.WriteFile(segment, b, 0o600))
	require.NoError(t, os.Remove(filepath.Join(dir, "config", "rocketstore.json"))) // a clean stop of ours is not verified
	if crashed {
		require.NoError(t, os.WriteFile(filepath.Join(dir, layout.Abort), nil, 0o600))
	}

	cutting := *o
	cutting.Recovery.OnDamage = recovery.CutAndKeep
	s = open(t, dir, &cutting)
	require.True(t, slices.ContainsFunc(s.Report().Warnings, func(w recovery.Warning) bool { return w.Kind == kinds.Cut }))
	require.Len(t, s.Report().Lost, 1)
	require.Equal(t, []int64{first.QueueOffset, wasRead - 1}, []int64{s.Report().Lost[0].From, s.Report().Lost[0].To})
	copies, err := filepath.Glob(filepath.Join(dir, "lost+found", "commitlog", "*"))
	require.NoError(t, err)
	var kept []byte
	for _, name := range copies {
		part, err := os.ReadFile(name)
		require.NoError(t, err)
		kept = append(kept, part...)
	}
	require.Contains(t, string(kept), "good")
	require.Equal(t, b[:len(kept)], kept)

	// The store opens without a choice, after a crash and after a clean stop. The group misses no new message.
	require.NoError(t, s.Abandon())
	require.NoError(t, open(t, dir, o).Close(t.Context()))
	s = open(t, dir, o)
	next := put("after")
	require.Equal(t, wasRead, next.QueueOffset)
	require.GreaterOrEqual(t, next.PhysicalOffset, start)
	require.Equal(t, []string{"after"}, bodies(t, s, "T", 0))
	require.NoError(t, s.Close(t.Context()))
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for f, err := range check.Run(t.Context(), d, check.Options{}) {
		require.NoError(t, err)
		require.NotEqual(t, finding.Error, f.Severity, "%v", f)
	}
}
