package main

import (
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/identify"
	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/ostest"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/look"
)

// keepOnly removes everything from a store but its log and some other top-level names.
func keepOnly(t *testing.T, dir string, kept ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		if e.Name() != layout.CommitLog && !slices.Contains(kept, e.Name()) {
			removeIn(t, dir, e.Name())
		}
	}
}

// openAfterOpening opens a store, and returns its line and the physical offsets of its open transactions.
func openAfterOpening(t *testing.T, dir string, o *rocketstore.Options) (line string, open []int64) {
	t.Helper()
	s, err := rocketstore.Open(dir, o)
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	for tx, err := range s.OpenTransactions(t.Context()) {
		require.NoError(t, err)
		open = append(open, tx.PhysicalOffset)
	}
	return s.Dialect().Name, open
}

// requireEvidence checks that the tools and the store find a line and its open transactions.
func requireEvidence(t *testing.T, dir, line string, open []int64) {
	t.Helper()
	id, err := identify.Run(t.Context(), inspected(t, dir))
	require.NoError(t, err)
	require.Equal(t, line, id.Dialect, id.Why)
	listed, _, _ := rows[look.TxRow](t, "tx", dir, "--open")
	require.Len(t, listed, len(open))
	require.Equal(t, len(open), strings.Count(mustWork(t, "pending", dir, "--json"), `"kind":"transaction"`))
	mustWork(t, "rebuild", dir, "--to", dir+".new")
	if line == "3.1" {
		require.Equal(t, len(open) > 0, exists(filepath.Join(dir+".new", layout.StateTable)))
		exits(t, cli.StatusTrouble, "convert", dir, "--to", dir+".plain")
	}
	for range 2 {
		gotLine, gotOpen := openAfterOpening(t, dir, &rocketstore.Options{HoldDelayed: true})
		require.Equal(t, line, gotLine)
		require.Equal(t, open, gotOpen)
	}
}

func TestLineAndTransactionsFollowFromWhateverSurvives(t *testing.T) {
	t.Parallel()
	parts := []string{layout.Config, layout.Queues, layout.Index, layout.Transactions}
	stores := []string{"rocketmq-3.1.4/mid-transaction", "rocketmq-3.1.4/clean", "rocketmq-4.9.7/clean", "rocketmq-5.3.3/clean"}
	for _, name := range longtest.Size(stores[:1], stores) {
		line, open := openAfterOpening(t, golden.Unpack(t, name), &rocketstore.Options{HoldDelayed: true})
		require.Contains(t, name, line)
		require.NotEmpty(t, open)
		for subset := range longtest.Size(2, 16) {
			var kept []string
			for i, part := range parts {
				if subset>>i&1 == 1 {
					kept = append(kept, part)
				}
			}
			t.Run(fmt.Sprint(name, kept), func(t *testing.T) {
				dir := golden.Unpack(t, name)
				keepOnly(t, dir, kept...)
				if line != "3.1" && subset&1 == 0 {
					// Without the progress of the checks, the log has more to say about which half messages are open.
					_, fromLog := openAfterOpening(t, dir, &rocketstore.Options{HoldDelayed: true})
					require.Subset(t, fromLog, open)
					dir = golden.Unpack(t, name)
					keepOnly(t, dir, kept...)
					requireEvidence(t, dir, line, fromLog)
					return
				}
				requireEvidence(t, dir, line, open)
			})
		}
	}
}

func TestTheLogAloneShowsTheLine(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.1.4", "4.9.7", "5.3.3"} {
		dir := withDeletions(t, version+"-clean") // it has no transaction
		keepOnly(t, dir)
		id, err := identify.Run(t.Context(), inspected(t, dir))
		require.NoError(t, err)
		require.Equal(t, version[:3], id.Dialect, id.Why)
	}
}

// storeWithLatePrepared returns a closed store whose only prepared message lies outside the sample of the log.
func storeWithLatePrepared(t *testing.T, line string, properties message.Properties) (dir string, open []int64) {
	t.Helper()
	dir = filepath.Join(golden.TempDir(t), "store")
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		Dialect: line, Transactions: rocketstore.StateTable, SegmentSize: 1 << 20, QueueSegmentSize: 60_000, IndexSlots: 10, IndexEntries: 2000,
		StateSegmentSize: 2400, RedoSegmentSize: 2000,
	})
	require.NoError(t, err)
	for range 1100 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("x"), Properties: properties})
		require.NoError(t, err)
	}
	tx, err := s.Put(t.Context(), &message.Message{Topic: "T", SysFlag: message.FlagPrepared, Body: []byte("x"), Properties: "PGROUP\x01G\x02"})
	require.NoError(t, errors.Join(err, s.Close(t.Context())))
	return dir, []int64{tx.PhysicalOffset}
}

func TestAPreparedMessageCountsAnywhereInTheLog(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, tt := range []struct {
		line       string
		properties message.Properties
		kept       []string
	}{
		{"3.1", "", nil},
		{"3.1", "", []string{layout.Queues, layout.Checkpoint, layout.Lock}},
		{"3.1", "UNIQ_KEY\x01of a later client\x02", nil},
		{"4.9", "CLUSTER\x01c", nil},
	} {
		dir, open := storeWithLatePrepared(t, tt.line, tt.properties)
		keepOnly(t, dir, tt.kept...)
		requireEvidence(t, dir, tt.line, open)
	}
}

func TestNoOptionDropsOpenTransactions(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-3.1.4/mid-transaction")
	keepOnly(t, dir, layout.Config)
	_, err := rocketstore.Open(dir, &rocketstore.Options{Dialect: "4.9"})
	require.ErrorContains(t, err, "is a prepared message")
	_, err = rocketstore.Open(dir, &rocketstore.Options{Transactions: rocketstore.HalfTopic})
	require.ErrorContains(t, err, "but the directory uses stateTable")

	dir = golden.Unpack(t, "rocketmq-4.9.7/clean")
	keepOnly(t, dir)
	_, err = rocketstore.Open(dir, &rocketstore.Options{Transactions: rocketstore.StateTable})
	require.ErrorContains(t, err, "but the directory uses halfTopic")
}

func TestTransactionsOfTheOtherEngineAreReported(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-3.1.4/mid-transaction")
	require.NoError(t, os.WriteFile(filepath.Join(dir, layout.ConsumerFilters), []byte("{}"), 0o600)) // 4.x has taken it over
	require.Contains(t, mustWork(t, "plan", dir), "the log has 18 open transactions of a state table")
	for range 2 {
		line, _ := openAfterOpening(t, dir, nil)
		require.Equal(t, "4.9", line)
	}

	dir = golden.Unpack(t, "rocketmq-4.9.7/clean")
	require.NoError(t, os.WriteFile(filepath.Join(dir, layout.Marker), []byte(`{"dialect":"4.9","transactionEngine":"stateTable"}`), 0o600))
	require.Regexp(t, `\d+ half messages may be open`, mustWork(t, "plan", dir))
}

func TestATargetInsideTheSourceIsRefused(t *testing.T) {
	ostest.SkipOnWindows(t, `resolves ".." before it follows a link`)
	t.Parallel()
	dir := withDeletions(t, "4.9.7-clean")
	beside := filepath.Dir(dir)
	require.NoError(t, errors.Join(
		os.Symlink(filepath.Join(dir, layout.Config), beside+"/link"), os.MkdirAll(beside+"/far/away", 0o750), os.Symlink(beside+"/far/away", beside+"/out"),
	))
	for _, verb := range []string{"snapshot", "rebuild", "convert"} {
		for _, to := range []string{dir + "/new", dir + "/new/deeper", beside + "/link/new", beside + "/link/../new"} {
			status, _, errOut := call(t, verb, dir, "--to", to)
			require.Equal(t, cli.StatusTrouble, status, to)
			require.Contains(t, errOut, "inside the source")
		}
		mustWork(t, verb, dir, "--to", beside+"/out/../"+verb)
		require.DirExists(t, filepath.Join(beside, "far", verb, layout.Queues))
		require.NoDirExists(t, filepath.Join(beside, verb))
	}
	require.NoDirExists(t, dir+"/new")
}

func TestCheckAdvisesRenamingAMisnamedSegment(t *testing.T) {
	t.Parallel()
	for moved := range 2 {
		dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
		segments, _, err := inspected(t, dir).Segments(func(finding.Finding) {})
		require.NoError(t, err)
		s := segments[moved]
		wrong := filepath.Join(dir, layout.CommitLog, mappedfile.SegmentName(s.Length*100))
		require.NoError(t, os.Rename(filepath.Join(dir, s.File), wrong))
		require.Contains(t, mustWork(t, "check", dir), "rename "+filepath.Base(wrong)+" to "+path.Base(s.File))
	}
}
