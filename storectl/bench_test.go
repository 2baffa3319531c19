package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/style"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// The benchmark prints figures and advice, writes a page, and leaves the directory unchanged.
func TestBenchMeasuresAndAdvises(t *testing.T) {
	longtest.Only(t)
	dir, page := golden.TempDir(t), filepath.Join(golden.TempDir(t), "report.html")
	var out, errOut bytes.Buffer
	args := []string{"bench", dir, "--each", "1us", "--segment-size", "1048576", "--pages", "1,2", "--html", page}
	require.Equal(t, cli.StatusFine, run(t.Context(), append(args, "--json"), &out, &errOut), errOut.String())
	require.Empty(t, errOut.String())
	results, warnings := 0, ""
	var tuning *tune.Result
	for line := range strings.Lines(out.String()) {
		var row struct {
			Host    *bench.Host
			Result  *bench.Result
			Advice  *bench.Advice
			Warning string
			Tuning  *tune.Result
		}
		require.NoError(t, json.Unmarshal([]byte(line), &row), line)
		require.Nil(t, tuning, "the last line")
		require.Nil(t, row.Advice, "from runs this short")
		switch {
		case row.Result != nil:
			results++
			require.Positive(t, row.Result.Ops)
		case row.Warning != "":
			warnings += row.Warning
		case row.Tuning != nil:
			tuning = row.Tuning
		default:
			require.NotEmpty(t, row.Host.Kernel)
		}
	}
	require.Equal(t, len(bench.Cases(&bench.Options{Quick: true, Pages: []int{1, 2}})), results)
	require.Contains(t, warnings, "no advice, because")
	require.NotEmpty(t, tuning.Points)
	require.Zero(t, tuning.MaxRate)
	require.Equal(t, 2, tuning.Consumers)
	html, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(html), "latency against rate")
	require.Contains(t, string(html), tuning.Apply.Options)
	require.NotContains(t, string(html), "<script")
	require.NotContains(t, string(html), "http")
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestBenchEndsWithSettingsToPaste(t *testing.T) {
	var out, errOut bytes.Buffer
	args := append(strings.Fields("bench --tune-only --each 1ms --segment-size 1048576 --sync group --writers 3 --consumers 0 --rate 1234 --p99 7ms"), golden.TempDir(t))
	require.Equal(t, cli.StatusFine, run(t.Context(), args, &out, &errOut), errOut.String())
	require.Regexp(t, `(?s)writers: 3.*limit 7ms.*1\.2 k/s.*\nrocketstore.Options\{.*SyncGroup,.*storectl broker.*RocketMQ.*\nflushDiskType=SYNC_FLUSH\n$`, out.String())
}

func TestBenchTunesForPutsThatWaitUnlessAskedOtherwise(t *testing.T) {
	for flags, want := range map[string]string{
		"":                `(?s)SyncGroup, defaults, writers: 64\..*Sync: rocketstore.SyncGroup,.*=SYNC_FLUSH\n.*=SYNC_FLUSH\n$`,
		"--sync interval": `(?s)SyncInterval, defaults, writers: 1\..*Sync: rocketstore.SyncInterval,.*=ASYNC_FLUSH\n.*=ASYNC_FLUSH\n$`,
	} {
		args := strings.Fields("--tune-only --each 1us --consumers 0 --rate 100 " + flags)
		require.Regexp(t, want, benchOutput(t, append(args, golden.TempDir(t))...))
	}
}

func TestBenchRefuses(t *testing.T) {
	for _, args := range [][]string{
		{"bench"},
		{"bench", filepath.Join(golden.TempDir(t), "nowhere")},
		{"bench", golden.TempDir(t), "--each", "0s"},
		{"bench", golden.TempDir(t), "--segment-size", "4096"},
		{"bench", golden.TempDir(t), "--pages", "0"},
		{"bench", golden.TempDir(t), "--sync", "none"},
		{"bench", golden.TempDir(t), "--p99", "0s"},
		{"bench", golden.TempDir(t), "--p99", "1h"},
		{"bench", golden.TempDir(t), "--consumers", "-1"},
		{"bench", golden.TempDir(t), "--consumers", "65"},
		{"bench", golden.TempDir(t), "--writers", "-1"},
		{"bench", golden.TempDir(t), "--rate", "NaN"},
		{"bench", golden.TempDir(t), "--rate", "1e12"},
	} {
		var out, errOut bytes.Buffer
		require.Equal(t, cli.StatusTrouble, run(t.Context(), args, &out, &errOut), args)
		require.NotEmpty(t, errOut.String())
	}
}

func TestBenchNamesWhatItRefuses(t *testing.T) {
	dir := golden.TempDir(t)
	for flags, want := range map[string]string{
		"--case device --case nosuch": "`nosuch` matches no case",
		"--list --case nosuch":        "`nosuch` matches no case",
		"--case device --tune-only":   "does not go with --tune-only",
		"--for 1s --sync group":       "does not go with --sync",
		"--for 1s --each 1s":          "does not go with --each",
		"--for 0s":                    "--for is 0s",
		"--for 1s --interval 1s":      "from 10ms to 500ms",
		"--for 1s --case ^queue":      "queue/op=append/queues=1 cannot have a long run",
		"--interval 1s":               "add --for",
		"--iodepth 0":                 "--iodepth has 0",
		"--ramp -1s":                  "--ramp is -1s",
		"--csv .":                     "name a file",
		"--csv x --html x":            "give each its own file",
	} {
		var out, errOut bytes.Buffer
		require.Equal(t, cli.StatusTrouble, run(t.Context(), append([]string{"bench", dir}, strings.Fields(flags)...), &out, &errOut), flags)
		require.Contains(t, errOut.String(), want)
		require.Empty(t, out.String())
	}
}

// benchOutput runs the verb with small segments.
func benchOutput(t *testing.T, args ...string) string {
	var out, errOut bytes.Buffer
	require.Equal(t, cli.StatusFine, run(t.Context(), append([]string{"bench", "--segment-size", "1048576"}, args...), &out, &errOut), errOut.String())
	return out.String()
}

func TestBenchListsCases(t *testing.T) {
	require.Equal(t, len(bench.Cases(&bench.Options{Quick: true})), strings.Count(benchOutput(t, "--list"), "\n"))
	require.Equal(t, "device/how=aio/op=randread/size=4096/iodepth=4\n", benchOutput(t, "--list", "--case", "aio.*randread", "--iodepth", "4"))
}

func TestBenchRunsChosenCasesAndShowsDashes(t *testing.T) {
	out := benchOutput(t, golden.TempDir(t), "--each", "1ns", "--case", "op=put/sync=group/body=1024/writers=1$", "--case", "key-hash")
	require.Regexp(t, `syncs/op\nstore/op=put/\S+ +\d+ +[\d.]+ +- +- +- +1\ncodec/op=key-hash +\d+ +- +- +- +- +-\n`, out)
	require.NotContains(t, out, "Advice")
}

func TestBenchReportsALongRunInEachFormat(t *testing.T) {
	dir := golden.TempDir(t)
	page, table := filepath.Join(dir, "page.html"), filepath.Join(dir, "table.csv")
	args := []string{dir, "--for", "20ms", "--case", "key-hash"}
	require.Regexp(t, `(?s)Intervals of codec/op=key-hash\n +second .* #{20} .*\nOver time\n`, benchOutput(t, args...))
	intervals := strings.Count(benchOutput(t, append(args, "--json", "--html", page, "--csv", table)...), `{"interval":{"name":"codec/op=key-hash","end":`)
	require.Positive(t, intervals)
	rows, err := os.ReadFile(table)
	require.NoError(t, err)
	require.Equal(t, 1+intervals, strings.Count(string(rows), "\n"))
	html, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(html), "rate over time")
	require.Contains(t, string(html), style.Page+style.Browser)
}
