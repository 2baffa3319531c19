package restore_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/timers"
	"github.com/rocketstore/rocketstore/internal/test/buckettest"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/internal/tool/pending"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/timerlog"
)

func TestEveryFixtureComesBack(t *testing.T) {
	all := slices.Concat(golden.Names(), golden.Releases())
	for _, name := range golden.Modes() {
		all = append(all, "../modes/"+name)
	}
	for _, name := range golden.Newest {
		all = append(all, "../newest/"+name+"-5.5.0")
	}
	for _, name := range longtest.Size([]string{"rocketmq-3.1.4/clean", "../newest/default-5.5.0"}, all) {
		t.Run(strings.TrimPrefix(name, "../"), func(t *testing.T) {
			from, to := golden.Unpack(t, name), newPath(t)
			logs, err := filepath.Glob(filepath.Join(from, "commitlog*"))
			require.NoError(t, err)
			if len(logs) < 2 {
				logs = nil
			}
			b := backups.New(buckettest.New(), nil)
			b.LogDirs = logs
			if err = b.Upload(t.Context(), from); errors.Is(err, errors.ErrUnsupported) {
				require.Regexp(t, "DLedger|batch queue", err)
				return
			}
			require.NoError(t, err)
			res, err := b.Restore(t.Context(), to, backup.Point{}, nil)
			require.NoError(t, err)
			if !strings.Contains(name, "rocksdbstore") {
				require.Equal(t, wheelOf(t, from), wheelOf(t, to))
			}
			requireWheelOfARebuild(t, from, to)
			torn := requireSameLog(t, from, to, res.LogEnd)
			want, err := served(t, from, logs)
			if res.NeedsRepair {
				require.Error(t, err, "the original opens")
				return
			}
			require.Empty(t, errorsIn(t, to))
			got, failure := served(t, to, nil)
			require.NoError(t, failure)
			if err == nil && !torn {
				require.Equal(t, want, got)
			}
		})
	}
}

// requireSameLog allows only a torn record after the end.
func requireSameLog(t *testing.T, from, to string, end int64) (torn bool) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(from, "commitlog*", "0*"))
	require.NoError(t, err)
	for _, name := range segments {
		start, _ := mappedfile.ParseSegmentName(filepath.Base(name))
		want, err := os.ReadFile(name)
		require.NoError(t, err)
		if rest := want[min(max(0, end-start), int64(len(want))):]; len(bytes.Trim(rest, "\x00")) > 0 {
			require.FileExists(t, filepath.Join(from, "abort"))
			clear(rest)
			torn = true
		}
		if start < end {
			got, err := os.ReadFile(filepath.Join(to, "commitlog", filepath.Base(name)))
			require.NoError(t, err)
			require.True(t, bytes.Equal(want, got[:len(want)]), name) // a crash may have shortened the file
		}
	}
	return torn
}

func wheelOf(t *testing.T, dir string) timerlog.Shape {
	t.Helper()
	shape, err := timerlog.ReadShape(mappedfile.IOFS(os.DirFS(dir)))
	require.NoError(t, err)
	return shape
}

// requireWheelOfARebuild compares the files that the store has written for RocketMQ's checkpoint with those of forensics.
func requireWheelOfARebuild(t *testing.T, from, dir string) {
	t.Helper()
	restored := mappedfile.IOFS(os.DirFS(dir))
	got, err := timerlog.ReadCheckpoint(restored)
	if err != nil || !got.Carried {
		return
	}
	other := golden.TempDir(t)
	rebuilt, err := mappedfile.OpenDir(other, nil)
	require.NoError(t, err)
	defer rebuilt.(io.Closer).Close()
	d, err := read.Open(os.DirFS(from))
	require.NoError(t, err)
	_, err = timers.Rebuild(t.Context(), d, rebuilt, finding.Ignore)
	require.NoError(t, err)
	want, err := timerlog.ReadCheckpoint(rebuilt)
	require.NoError(t, err)
	require.Equal(t, want, got)
	files := golden.Snapshot(t, dir)
	for name, file := range golden.Snapshot(t, other) {
		if name == timerlog.WheelFile || strings.HasPrefix(name, timerlog.Dir+"/") {
			require.Equal(t, file.Hash, files[name].Hash, name)
		}
	}
}

// served describes all that consumers get from a store, now or later.
func served(t *testing.T, dir string, logs []string) (facts []string, _ error) {
	t.Helper()
	s, err := rocketstore.Open(dir, &rocketstore.Options{HoldDelayed: true, LogDirs: logs})
	if err != nil {
		return nil, err
	}
	add := func(values ...any) { facts = append(facts, fmt.Sprintln(values...)) }
	for q, err := range s.Queues(t.Context()) {
		require.NoError(t, err)
		if q.Max > 0 {
			add(q.Topic, q.QueueID, "ends at", q.Max)
		}
		for r, err := range s.Messages(q.Topic, q.QueueID, q.Min) {
			add(q.Topic, q.QueueID, r.QueueOffset, r.PhysicalOffset, r.BodyCRC, err)
		}
	}
	values, err := s.Values(t.Context(), "")
	_, end := s.Bounds()
	add(s.Dialect().Name, end, s.Stats().Timers, s.Stats().Jobs, (*assembly.Store)(s).DelayOffsets(), values, err)
	add((*assembly.Store)(s).ConsumerOffsets())
	require.NoError(t, s.Close(t.Context()))
	d, err := read.Open(os.DirFS(dir))
	require.NoError(t, err)
	for item, err := range pending.List(t.Context(), d, pending.Query{}, func(finding.Finding) {}) {
		add(item.Kind, item.Group, item.PhysicalOffset, max(0, item.Due-item.Record.StoreTimestamp)/1000, err)
	}
	return facts, nil
}

func TestATimerCheckpointThatLagsBehindItsLogStillGetsAWheel(t *testing.T) {
	from, to := golden.UnpackNewest(t, "default"), newPath(t)
	c, err := timerlog.ReadCheckpoint(mappedfile.IOFS(os.DirFS(from)))
	require.NoError(t, err)
	c.LogEnd = 0
	require.NoError(t, os.WriteFile(filepath.Join(from, timerlog.CheckpointFile), c.Append(nil), 0o600))
	b := backups.New(buckettest.New(), nil)
	require.NoError(t, b.Upload(t.Context(), from))
	_, err = b.Backup.Restore(t.Context(), to, backup.Point{}, nil) // the library needs no tool for that
	require.NoError(t, err)
	requireWheelOfARebuild(t, from, to)
	require.FileExists(t, filepath.Join(to, timerlog.WheelFile))
	require.Equal(t, wheelOf(t, from), wheelOf(t, to))
}
