package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/golden"
)

// A file of the wrong size causes a refusal that names the file, with exit status 1. Nothing is changed.
func TestRecoverRefusesAFileOfNoSize(t *testing.T) {
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	files, err := filepath.Glob(filepath.Join(dir, "index", "*"))
	require.NoError(t, err)
	for _, f := range files {
		require.NoError(t, os.Truncate(f, 1383))
	}
	for _, verb := range []string{"plan", "recover"} {
		var stdout, stderr bytes.Buffer
		require.Equal(t, statusFindings, run(t.Context(), []string{verb, "--json", dir}, &stdout, &stderr), stderr.String())
		var out struct {
			Open  string
			Error struct{ File, Text string }
		}
		require.NoError(t, json.Unmarshal(stdout.Bytes(), &out))
		require.Equal(t, "refuse", out.Open)
		require.Equal(t, "index", path.Dir(out.Error.File))
		require.Contains(t, out.Error.Text, "1383")
		require.Empty(t, stderr.String())
	}
}

func TestALongListOfQueuesDoesNotHideTheWarnings(t *testing.T) {
	out := &outcome{Queues: map[string]*queueRow{}, Warnings: []warningRow{{Text: "look here"}}}
	for i := range 100 {
		out.Queues[strconv.Itoa(i)] = &queueRow{}
	}
	var text bytes.Buffer
	a := newApp(&text, &text)
	a.outcome(out)
	require.NoError(t, a.out.Flush())
	require.Regexp(t, "look here\n$", text.String())
}
