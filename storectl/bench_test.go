package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/style"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// The default run prints answers, figures and advice, writes a page, and leaves the directory unchanged.
func TestBenchMeasuresAndAdvises(t *testing.T) {
	longtest.Only(t)
	dir, page := golden.TempDir(t), filepath.Join(golden.TempDir(t), "report.html")
	var out, errOut bytes.Buffer
	args := []string{"bench", dir, "--all", "--each", "1us", "--segment-size", "1MiB", "--html", page, "--json"}
	require.Equal(t, cli.StatusFine, run(t.Context(), args, &out, &errOut), errOut.String())
	require.Regexp(t, `(?s)^\{"remark".*this takes about.*\{"began".*"host".*\{"warning":"no advice, because`, errOut.String())
	require.Regexp(t, `^\{"answer":\{"heading":"Durable puts"`, out.String())
	require.Equal(t, strings.Count(benchOutput(t, "--list", "--all"), "\n"), strings.Count(out.String(), `"name":`))
	var last struct{ Tuning *tune.Result }
	require.NoError(t, json.Unmarshal([]byte(out.String()[strings.Index(out.String(), `{"tuning"`):]), &last))
	tuning := last.Tuning
	require.False(t, tuning.Judged, "from runs this short")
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
	args := append(strings.Fields("bench --queues 2 --each 1ms --segment-size 1048576 --sync group --writers 3 --consumers 0 --rate 1234 --p99 7ms"), golden.TempDir(t))
	require.Equal(t, cli.StatusFine, run(t.Context(), args, &out, &errOut), errOut.String())
	require.Regexp(t, `(?s)^Durable puts.*3 writers.*writers: 3.*limit 7ms.*1\.2 k/s.*\nrocketstore.Options\{.*SyncGroup,.*storectl broker.*RocketMQ.*\nflushDiskType=SYNC_FLUSH\n$`, out.String())
}

func TestBenchTunesForPutsThatWaitUnlessAskedOtherwise(t *testing.T) {
	for flags, want := range map[string]string{
		"":                `(?s)\nstore/op=put/sync=group/body=1024/writers=1 .*SyncGroup, defaults, writers: 64\..*Sync: rocketstore.SyncGroup,.*=SYNC_FLUSH\n.*=SYNC_FLUSH\n$`,
		"--sync interval": `(?s)SyncInterval, defaults, writers: 1\..*Sync: rocketstore.SyncInterval,.*=ASYNC_FLUSH\n.*=ASYNC_FLUSH\n$`,
	} {
		args := strings.Fields("--queues 2 --each 1us --consumers 0 --rate 100 " + flags)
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
		"--case put --p99 1ms":        "--p99 belongs to the default run",
		"--writers 1,2 --rate 5":      "--rate belongs to the default run",
		"--sync grup":                 `"grup" is not one of group, interval`,
		"--repeat 0":                  "--repeat is 0",
		"--pages 4":                   "no chosen case takes --pages",
		"nowhere":                     "nowhere",
		"--for 1s --repeat 2":         "does not go with --repeat",
		"--for 1s --each 1s":          "does not go with --each",
		"--for 0s":                    "--for is 0s",
		"--for 1s --interval 1s":      "from 10ms to 500ms",
		"--interval 1s":               "add --for",
		"--iodepth 0":                 `"0" is not a whole number from 1 to 1024`,
		"--ramp -1s":                  "--ramp is -1s",
		"--html --json":               "--html needs the name of a file",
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

func TestBenchListsCasesWithTheirOptions(t *testing.T) {
	require.Regexp(t, `^store/op=put/\S+/prealloc=on +Sparse\nstore/op=put/\S+/prealloc=off +Sparse\n$`, benchOutput(t, "--list", "--prealloc", "on,off"))
	require.Regexp(t, `^device/how=aio/op=randread/size=4096/iodepth=4 .*\n$`, benchOutput(t, "--list", "--case", "aio.*randread", "--iodepth", "4"))
}

func TestBenchTakesAllValuesOfARepeatedFlag(t *testing.T) {
	status, out, errOut := call(t, "bench", "--list", "--case", "put", "--writers", "1", "--writers", "32")
	require.Equal(t, cli.StatusFine, status)
	require.Regexp(t, `writers=1\b.*\n.*writers=32\b`, out)
	require.Empty(t, errOut)
}

func TestBenchRunsChosenCasesAndShowsDashes(t *testing.T) {
	out := benchOutput(t, golden.TempDir(t), "--each", "1ns", "--case", "op=put/sync=group/body=1024/writers=1$", "--case", "pread/order=tail")
	require.Regexp(t, `ops/sync +written\nstore/op=put/\S+ +Sync .* 1.00 +\S+ +too short for p99.*\nread/\S+ .* - +- +- +too short`, out)
	require.NotContains(t, out, "Advice")
}

func TestBenchComparesListsAndFolders(t *testing.T) {
	dirs := []string{golden.TempDir(t), golden.TempDir(t)}
	args := append(strings.Fields("--case put --body 200 --writers 1,32 --sync group,interval --repeat 2 --each 1us --queues 1 --json"), dirs...)
	var got, want []string
	for line := range strings.Lines(benchOutput(t, args...)) {
		var x struct {
			Dir, Sync     string
			Body, Writers int
			Rate          *float64
			Rates         []float64
		}
		require.NoError(t, json.Unmarshal([]byte(line), &x))
		require.NotNil(t, x.Rate)
		require.Len(t, x.Rates, 2)
		got = append(got, fmt.Sprint(x.Sync, x.Body, x.Writers, x.Dir))
	}
	for i := range 8 {
		want = append(want, fmt.Sprint([]string{"group", "interval"}[i/4], 200, []int{1, 32}[i/2%2], dirs[i%2]))
	}
	require.Equal(t, want, got)
}

func TestBenchReportsALongRunInEachFormat(t *testing.T) {
	dir := golden.TempDir(t)
	page, table := filepath.Join(dir, "page.html"), filepath.Join(dir, "table.csv")
	args := []string{dir, "--for", "20ms", "--case", "pread/order=tail"}
	require.Regexp(t, `(?s)Intervals of read/how=pread\S+\n *second .* #{20} .*\nOver time\n`, benchOutput(t, args...))
	intervals := strings.Count(benchOutput(t, append(args, "--json", "--html", page, "--csv", table)...), `{"interval":{`)
	require.Positive(t, intervals)
	rows, err := os.ReadFile(table)
	require.NoError(t, err)
	require.Equal(t, 1+intervals, strings.Count(string(rows), "\n"))
	html, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Contains(t, string(html), "rate over time")
	require.Contains(t, string(html), style.Page+style.Browser)
}
