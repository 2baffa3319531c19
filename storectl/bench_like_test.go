package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestBenchLikeTakesOnlyNumbersAndChangesNothing(t *testing.T) {
	longtest.Only(t)
	save := func(args ...string) (comments, settings string) {
		var out bytes.Buffer
		file := filepath.Join(golden.TempDir(t), "workload")
		require.Equal(t, cli.StatusFine, run(t.Context(), append([]string{"bench", ".", "--save-workload", file}, args...), &out, &out), out.String())
		_, err := workload.Load(file)
		require.NoError(t, err)
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		comments, settings, _ = strings.Cut(string(text), "\n\n")
		return comments, settings
	}
	builtIn, _ := save()
	for _, store := range []string{
		golden.Unpack(t, "rocketmq-3.1.4/abort-torn"), golden.Unpack(t, "rocketmq-4.9.7/clean"), golden.Unpack(t, "rocketmq-5.3.3/clean"),
		golden.UnpackMode(t, "dledger-4.9.7"), golden.UnpackMode(t, "rocksdb-5.3.3"),
	} {
		before := golden.Snapshot(t, store)
		comments, settings := save("--like", store)
		require.Equal(t, before, golden.Snapshot(t, store))
		require.Equal(t, builtIn, comments)
		for line := range strings.Lines(settings) {
			require.Regexp(t, `^((rate|burst|(topic|group)\.([tg]\d+|others)\.[a-z]+) = ([\d.: ]+|t\d+|others))?\n$`, line)
		}
	}
}

func TestBenchRefusesBadTraffic(t *testing.T) {
	dir, store := golden.TempDir(t), golden.Unpack(t, "rocketmq-4.9.7/clean")
	file, p := filepath.Join(dir, "workload"), workload.Default()
	p.Topics[0].Bodies[0].Bytes = 2 << 20
	require.NoError(t, p.Save(file))
	for want, args := range map[string][]string{
		"give only one":           {dir, "--like", store, "--workload", file},
		"--body and the workload": {dir, "--like", store, "--body", "200"},
		"--like is empty":         {dir, "--like", ""},
		"add --like":              {dir, "--commitlog", dir},
		"choose another name":     {dir, "--save-workload", file},
		"name another directory":  {filepath.Join(store, "commitlog"), "--like", store},
		"which is in the store":   {dir, "--like", store, "--commitlog", dir},
		"--html needs":            {dir, "--html", filepath.Join(dir, "no", "page.html")},
		"raise the segment size":  {dir, "--workload", file, "--segment-size", "1048576"},
	} {
		var out bytes.Buffer
		require.Equal(t, cli.StatusTrouble, run(t.Context(), append([]string{"bench"}, args...), &out, &out), args)
		require.Contains(t, out.String(), want)
	}
}
