package audit_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/explain"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/rebuild"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/convert"
	"github.com/rocketstore/rocketstore/internal/tool/erase"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
)

// These tests pass the real stores through the tools that copy or change a store, and audit the result.

func (s store) sibling() store { return store{T: s.T, dir: filepath.Join(golden.TempDir(s), "new")} }

// outside moves a folder of tiered storage out of the store.
func (s store) outside(folder string) store {
	s.tiered = s.sibling().dir
	require.NoError(s, os.Rename(s.path(folder), s.tiered))
	s.remove("tiered")
	return s
}

func (s store) snapshot(d *read.Dir) store {
	result := s.sibling()
	_, err := backup.Run(s.Context(), d, &snapshot.Dir{From: snapshot.Home{Dir: s.dir}, Path: result.dir}, func(f finding.Finding) { s.Error(f) })
	require.NoError(s, err)
	return result
}

func (s store) convert(dialect string) (store, *convert.Report) {
	result := s.sibling()
	report, err := convert.Store(s.Context(), s.inspect(), result.dir, &convert.Options{Dialect: dialect})
	require.NoError(s, err)
	return result, report
}

func TestCopiesServeTheSameMessages(t *testing.T) {
	longtest.Only(t)
	for i, s := range []store{unpack(t, golden.Compacted), unpack(t, golden.Tiered), unpack(t, golden.Tiered).outside(brokerFolder)} {
		plain, report := s.convert("")
		require.Empty(t, report.Lost)
		older, report := s.convert("4.9")
		require.Contains(t, fmt.Sprint(report.Lost), "RocketMQ 4.9 only")
		copies := []store{s.sibling(), s.snapshot(s.inspect()), plain, older}
		s.with(func(opened *rocketstore.Store) { require.NoError(t, opened.Snapshot(t.Context(), copies[0].dir)) })
		want := s.served()
		require.Len(t, want, []int{74, 135, 135}[i])
		for _, c := range copies {
			require.Empty(t, c.faults())
			require.Equal(t, want, c.served())
		}
	}
}

func TestRepairsOfTheCommitLogKeepTheArchives(t *testing.T) {
	longtest.Only(t)
	for name, segment := range map[string]string{golden.Compacted: "commitlog/00000000000000049152", golden.Tiered: "commitlog/00000000000000032768"} {
		s := unpack(t, name)
		want, made := s.served(), store{T: t, dir: golden.TempDir(t)}.fs()
		_, err := rebuild.Run(t.Context(), s.inspect(), made, rebuild.Options{Queues: true}, func(finding.Finding) {})
		require.NoError(t, err)
		s.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Swap(t.Context(), made) })
		require.Empty(t, s.faults())

		s.flip(segment, 90)
		moved, report := s.convert("")
		require.True(t, report.Moved)
		require.Equal(t, want, moved.served())
		s.repair(func(r *repair.Repair) (*repair.Journal, error) { return r.Skip(t.Context()) })
		require.Equal(t, want, s.served())
		require.Empty(t, s.faults())

		s.repair(func(r *repair.Repair) (*repair.Journal, error) {
			return r.Cut(t.Context(), map[bool]int64{true: 65536, false: 49152}[name == golden.Compacted])
		})
		require.Empty(t, s.faults())
		require.GreaterOrEqual(t, len(s.served()), map[string]int{golden.Compacted: 40, golden.Tiered: 128}[name], "a cut takes back only compacted values")
	}
}

func (s store) erase(match func(*commitlog.Record) bool) *erase.Receipt {
	p, err := erase.Prepare(s.Context(), s.fs(), erase.Options{Match: match, Tiered: s.tiered})
	require.NoError(s, err)
	require.NoError(s, p.Apply(s.Context()))
	require.NoError(s, p.Close())
	return &p.Receipt
}

func TestEraseReachesTieredStorageOutside(t *testing.T) {
	s, inside := unpack(t, golden.Tiered).outside("tiered"), unpack(t, golden.Tiered)
	all := func(*commitlog.Record) bool { return true }
	require.Contains(t, fmt.Sprint(store{T: t, dir: s.dir}.erase(all).Unreachable), "--tiered")
	receipt := s.erase(all)
	require.Empty(t, receipt.Unreachable)
	require.Len(t, receipt.Records, 128)
	require.Empty(t, s.faults())
	inside.tiered = inside.path("tiered")
	require.Len(t, inside.erase(all).Records, 128+46)
	require.Equal(t, inside.served(), s.served())
}

func TestEraseBringsNoOlderValueBack(t *testing.T) {
	s := unpack(t, golden.Compacted)
	s.with(func(opened *rocketstore.Store) {
		for i, body := range []string{"****", "secret"} {
			_, err := opened.Put(t.Context(), keyed("AmberPrices", 0, "pin", body))
			require.NoError(t, err)
			if i == 0 {
				require.NoError(t, opened.Compact(t.Context(), "AmberPrices"))
			}
		}
	})
	hashes := func() []string { names, _ := filepath.Glob(s.path(compactlog.OwnRoot + "/*/*/keys/*")); return names }
	require.NotEmpty(t, hashes())
	s.erase(func(r *commitlog.Record) bool { return string(r.Body) == "secret" })
	require.Empty(t, hashes())
	require.Empty(t, s.faults())
	s.with(func(opened *rocketstore.Store) {
		for range 2 {
			r, _, err := opened.Last(t.Context(), "AmberPrices", 0, "pin")
			require.NoError(t, err)
			require.Equal(t, "******", string(r.Body))
			require.NoError(t, opened.Compact(t.Context(), "AmberPrices"))
		}
	})
}

func TestEveryFileIsExplained(t *testing.T) {
	ours := unpack(t, golden.Compacted)
	ours.with(func(opened *rocketstore.Store) { require.NoError(t, opened.Compact(t.Context(), "AmberPrices")) })
	var seen strings.Builder
	for _, s := range []store{ours, unpack(t, golden.Tiered)} {
		d := s.inspect()
		require.NoError(t, fs.WalkDir(d.FS, ".", func(name string, e fs.DirEntry, err error) error {
			info, _ := e.Info()
			if !e.IsDir() && (strings.HasPrefix(name, "tiered") || strings.HasPrefix(name, compactlog.Root)) {
				for _, at := range []int64{0, 30, info.Size() - 40, info.Size() - 1} {
					x, err := explain.Byte(d, name, at)
					require.NoError(t, err)
					require.NotEqual(t, -1, x.Field, x)
					fmt.Fprintln(&seen, x.What, x.Notes)
				}
			}
			return err
		}))
	}
	for _, text := range []string{"record of a compaction log", "record of tiered storage", "slot 0 of", "fence of page 0", "AmberPrices/0/", "AmberOrders/0/25,"} {
		require.Contains(t, seen.String(), text)
	}
	require.NotContains(t, seen.String(), "no record starts")
	s := unpack(t, golden.Tiered).outside("tiered")
	for _, prefix := range []string{".", s.tiered} {
		x, err := explain.Byte(s.inspect(), prefix+strings.TrimPrefix(uploaded(tiered.Units, 500), "tiered"), 0)
		require.NoError(t, err)
		require.Contains(t, x.Notes[0], "AmberOrders/0/25,")
	}
}
