package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/planted"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// withOpenTransaction returns a stopped 3.1 store with an open transaction between two messages, and its physical offset.
func withOpenTransaction(t *testing.T) (dir string, prepared int64) {
	t.Helper()
	dir = golden.TempDir(t)
	s, err := rocketstore.Open(dir, &rocketstore.Options{
		Dialect: "3.1", SegmentSize: 4096, QueueSegmentSize: 400, StateSegmentSize: 240, RedoSegmentSize: 200, IndexSlots: 10, IndexEntries: 40,
	})
	require.NoError(t, err)
	for _, m := range []message.Message{{}, {SysFlag: message.FlagPrepared, Properties: "TRAN_MSG\x01true\x02PGROUP\x01G"}, {}} {
		m.Topic, m.Body = "T", []byte(strings.Repeat("x", 200))
		put, err := s.Put(t.Context(), &m)
		require.NoError(t, err)
		if m.Properties != "" {
			prepared = put.PhysicalOffset
		}
	}
	require.NoError(t, s.Close(t.Context()))
	return dir, prepared
}

func TestRepairsNameALostPreparedMessage(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"repair DIR skip", "repair DIR cut", "recover DIR --on-damage skip", "recover DIR --on-damage cut-and-keep"} {
		dir, at := withOpenTransaction(t)
		log := filepath.Join(dir, planted.Log0)
		b, err := os.ReadFile(log)
		require.NoError(t, err)
		b[at+100]++
		require.NoError(t, os.WriteFile(log, b, 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "abort"), nil, 0o600))
		args := strings.Fields(line)
		args[1] = dir
		require.Contains(t, output(t, 1, args...), fmt.Sprintf("the prepared message at %d, whose transaction was open", at), line)
	}
}

func TestImportSaysThatOpenTransactionsNeedTheirDialect(t *testing.T) {
	t.Parallel()
	dir, _ := withOpenTransaction(t)
	lines := exportedLines(t, dir)
	_, _, errOut := importSmall(t, lines)
	require.Contains(t, errOut, "will never check or commit: 1 ")
	_, status, errOut := importSmall(t, lines, "--dialect", "3.1")
	require.Zero(t, status)
	require.NotContains(t, errOut, "never check")
}

func TestRedactionKeepsTheEndsOfTransactions(t *testing.T) {
	t.Parallel()
	dir := plantedStore(t, planted.Store49, func(*planted.Harm) {})
	ops := func(flags ...string) string {
		return output(t, 0, slices.Concat([]string{"export", dir, "--topic", names.OpTopic}, flags)...)
	}
	require.NotEmpty(t, ops())
	require.Equal(t, ops(), ops("--body", "redacted"))
}
