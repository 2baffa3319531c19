package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/take"
)

// countdown is a context that simulates Ctrl-C after a number of calls to Err.
type countdown struct {
	context.Context
	cancel context.CancelFunc

	mu   sync.Mutex
	left int
}

func newCountdown(ctx context.Context, asked int) *countdown {
	ctx, cancel := context.WithCancel(ctx)
	return &countdown{Context: ctx, cancel: cancel, left: asked}
}

// Err implements context.Context.
func (c *countdown) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.left--
	if c.left < 0 {
		c.cancel()
	}
	return c.Context.Err()
}

// After Ctrl-C at any moment, a verb exits with 2 and one line of explanation. Its output ends with a whole line, and
// the source is unchanged.
func TestCtrlCEndsVerbsCleanly(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	before := golden.Snapshot(t, dir)
	input := exportOf(t, dir)
	id := "7F00000100002A9F0000000000082A6F"
	for _, args := range [][]string{
		{"check", dir},
		{"cat", dir, "--json"},
		{"export", dir},
		{"carve", filepath.Join(dir, "commitlog", "00000000000000000000"), filepath.Join(dir, "commitlog", "00000000000000262144")},
		{"import", "NEW", input, "--segment-size", "262144"},
		{"stat", dir},
		{"top", dir},
		{"diff", dir, dir},
		{"tx", dir},
		{"queues", dir},
		{"index", dir},
		{"why", dir, id},
		{"trace", dir, "none"},
		{"get", dir, "--id", "none"},
		{"tail", dir},
		{"identify", dir},
		{"plan", dir},
		{"rebuild", dir, "--to", "NEW"},
		{"snapshot", dir, "--to", "NEW"},
		{"report", dir, "-o", "NEW"},
	} {
		t.Run(args[0], func(t *testing.T) {
			t.Parallel()
			whole := cli.StatusFine
			for _, asked := range []int{1 << 30, 0, 1, 2, 5, 20, 100} {
				args := append([]string{}, args...)
				for i := range args {
					if args[i] == "NEW" {
						args[i] = filepath.Join(golden.TempDir(t), "new")
					}
				}
				var out, problems bytes.Buffer
				status := run(newCountdown(t.Context(), asked), args, &out, &problems)
				if out.Len() > 0 {
					require.True(t, strings.HasSuffix(out.String(), "\n"))
				}
				if asked == 1<<30 {
					whole = status
				}
				if status == whole {
					require.NotContains(t, problems.String(), "stopped")
					continue // the verb finished first
				}
				require.Equal(t, cli.StatusTrouble, status, "%d: %s", asked, problems.String())
				require.Equal(t, 1, strings.Count(problems.String(), "stopped before the end"), "%d: %s", asked, problems.String())
				require.NotContains(t, problems.String(), "context canceled")
			}
		})
	}
	t.Cleanup(func() { require.Equal(t, before, golden.Snapshot(t, dir)) })
}

// An interrupted run and its resumptions together print the same as one run.
func TestAStoppedListGoesOnFromItsCursor(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	for _, verb := range []string{"cat", "export"} {
		_, whole, _ := call(t, verb, dir, "--json")
		cursor := filepath.Join(golden.TempDir(t), "cursor")
		var all bytes.Buffer
		stops := 0
		for status := cli.StatusTrouble; status != cli.StatusFine; stops++ {
			require.Less(t, stops, 100)
			var problems bytes.Buffer
			status = run(newCountdown(t.Context(), 40), []string{verb, dir, "--json", "--cursor", cursor}, &all, &problems)
			if status != cli.StatusFine {
				require.Contains(t, problems.String(), "stopped before the end; run the same command to resume ("+strings.ReplaceAll(cursor, `\`, `\\`)+")") // as JSON
			}
		}
		require.Greater(t, stops, 2)
		require.Equal(t, whole, all.String())
	}
}

func TestAStoppedImportCanSimplyBeRepeated(t *testing.T) {
	t.Parallel()
	dir, to := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(golden.TempDir(t), "new")
	_, out, _ := call(t, "export", dir)
	ctx, stop := context.WithCancel(t.Context())
	input := filepath.Join(golden.TempDir(t), "lines")
	require.NoError(t, os.WriteFile(input, []byte(out), 0o600))
	f, err := os.Open(input)
	require.NoError(t, err)
	defer func() { require.NoError(t, f.Close()) }()
	importFrom := func(ctx context.Context, in io.Reader) error {
		program := &cobra.Command{SilenceUsage: true, SilenceErrors: true}
		program.AddCommand(take.Verbs(cli.New(io.Discard, io.Discard))...)
		program.SetArgs([]string{"import", to, "--segment-size", "65536"})
		program.SetIn(in)
		return program.ExecuteContext(ctx)
	}
	err = importFrom(ctx, &stopAfter{f, 200_000, stop})
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, resume.ErrNothingImported)
	require.NoDirExists(t, to)
	require.NoError(t, importFrom(t.Context(), strings.NewReader(out)))
	status, verdict, errOut := call(t, "check", to)
	require.Zero(t, status, verdict+errOut)
	require.Contains(t, verdict, "stopped cleanly")
}

// stopAfter cancels a context after a number of bytes have been read.
type stopAfter struct {
	f    *os.File
	left int
	stop context.CancelFunc
}

func (s *stopAfter) Read(b []byte) (int, error) {
	n, err := s.f.Read(b)
	s.left -= n
	if s.left < 0 {
		s.stop()
	}
	return n, err
}
