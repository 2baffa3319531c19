package main

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Messages name flags and commands, never the Go options behind them.
func TestOptionsAreNamedAsFlags(t *testing.T) {
	t.Parallel()
	goName := regexp.MustCompile(`\b(OnDamage|StartAnew|CutAndKeep|(Queue|State|Redo)?SegmentSize|Index(Slots|Entries)|MaxMessageSize)\b`)
	bad := golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc")
	fine := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for want, args := range map[string][]string{
		`run "storectl recover ` + remedy.Quote(bad) + ` --on-damage cut-and-keep" to end the log`: {"plan", bad},
		`--on-damage skip\" to keep`:    {"recover", bad, "--json"},
		"skipped as requested and kept": {"plan", bad, "--on-damage", "skip"},
		`changed: run "storectl recover ` + remedy.Quote(bad) + ` --on-damage skip"`: {"put", bad, "--topic", "T"},
		"--segment-size 4096 asked for":                                              {"put", fine, "--topic", "T", "--segment-size", "4096"},
		"--index-slots 7 asked for":                                                  {"recover", fine, "--index-slots", "7"},
		"--queue-segment-size is -5":                                                 {"put", fine, "--topic", "T", "--queue-segment-size", "-5"},
	} {
		_, out, errOut := call(t, args...)
		require.Contains(t, out+errOut, want)
		require.NotRegexp(t, goName, out+errOut)
	}
}

// A flag that contradicts a file is a refusal of the store, as damage is. Any other wrong flag is trouble.
func TestWrongFlagsKeepTheirExitStatus(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for _, c := range []struct {
		flag, value string
		status      int
	}{
		{"--segment-size", "4096", 1},
		{"--index-slots", "7", 1},
		{"--commitlog", t.TempDir(), 1},
		{"--dialect", "3.1", 2},
		{"--queue-segment-size", "-5", 2},
	} {
		status, out, errOut := call(t, "recover", dir, c.flag, c.value)
		require.Equal(t, c.status, status, out+errOut)
		require.Contains(t, out+errOut, c.flag)
	}
	status, out, _ := call(t, "plan", dir, "--json", "--segment-size", "4096")
	require.Equal(t, 1, status)
	require.Contains(t, out, `"kind":"contradiction","file":"commitlog/00000000000000000000"`)
}

func TestALockedStoreNamesNoGoOption(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 4096, NoIndex: true})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close(t.Context())) }()
	status, _, errOut := call(t, "put", dir, "--topic", "T")
	require.Equal(t, 2, status)
	require.Contains(t, errOut, "locked by another writer")
	require.NotContains(t, errOut, "LockWait")
}
