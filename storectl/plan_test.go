package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// After a clean stop, plan and recover do not read the middle of the log. Both say so, and check finds the damage.
func TestPlanAndRecoverSayWhatTheyDoNotLookAt(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(golden.TempDir(t), "store")
	s, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 64 << 10})
	require.NoError(t, err)
	for range 20 {
		_, err := s.Put(t.Context(), &message.Message{Topic: "T", Body: []byte("hello")})
		require.NoError(t, err)
	}
	require.NoError(t, s.Close(t.Context()))
	log := filepath.Join(dir, "commitlog", "00000000000000000000")
	b, err := os.ReadFile(log)
	require.NoError(t, err)
	b[89]++ // in the first body
	require.NoError(t, os.WriteFile(log, b, 0o600))

	const believed = `(?m)^believed +the log from 0 to \d+ and its derived files, since the last stop was clean: damage there does not show here; "storectl check .+" reads everything$`
	status, out, _ := call(t, "plan", dir)
	require.Equal(t, cli.StatusFine, status)
	require.Regexp(t, believed, out)
	status, out, _ = call(t, "plan", "--json", dir)
	require.Equal(t, cli.StatusFine, status)
	require.Regexp(t, `"believed":[1-9]\d+,`, out)
	status, out, _ = call(t, "check", dir)
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, out, "offset 0: wrong CRC")
	status, out, _ = call(t, "recover", dir)
	require.Equal(t, cli.StatusFine, status)
	require.Regexp(t, believed, out)

	// Nothing is believed when the whole log is read.
	status, out, _ = call(t, "plan", golden.Unpack(t, "rocketmq-4.9.7/clean"))
	require.Equal(t, cli.StatusFine, status)
	require.NotContains(t, out, "believed")
}
