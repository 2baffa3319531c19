package main

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Flags for a new store with small files.
const (
	tinySizes  = " --segment-size 65536 --queue-segment-size 1000 --index-slots 20 --index-entries 40"
	tinyBroker = " --set mappedFileSizeCommitLog=65536 --set maxHashSlotNum=20 --set maxIndexNum=40 --set haEnable=false" +
		" --set vipChannelEnable=false --name shop"
)

// process is storectl as a child process.
type process struct {
	*exec.Cmd
	t      *testing.T
	output *guarded // both streams
}

func newProcess(t *testing.T, dir, args string) *process {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	p := &process{exec.CommandContext(ctx, "/proc/self/exe"), t, &guarded{}}
	p.Dir, p.Stdout, p.Stderr = dir, p.output, p.output
	p.Env = append(os.Environ(), programArgs+"="+args, "GORACE=atexit_sleep_ms=0")
	return p
}

func (p *process) start() *process {
	p.t.Helper()
	require.NoError(p.t, p.Start())
	return p
}

// await waits for a text in the output, and returns the rest of its line.
func (p *process) await(text string) (rest string) {
	p.t.Helper()
	retryUntil(p.t, func() (ok bool, seen string) {
		seen = p.output.String()
		_, rest, _ = strings.Cut(seen, text)
		rest, _, ok = strings.Cut(rest, "\n")
		return ok, seen
	})
	return rest
}

// statusOf returns the exit status of a command that works. It is 1 if the command gives messages up.
func statusOf(args string) int {
	if strings.Contains(args, " skip") || strings.Contains(args, " cut") {
		return 1
	}
	return 0
}

// ends waits for an exit status, and returns the output.
func (p *process) ends(status int) string {
	p.t.Helper()
	err := p.Wait()
	require.Equal(p.t, status, p.ProcessState.ExitCode(), "%v: %s", err, p.output)
	return p.output.String()
}

func (p *process) signal(signals ...syscall.Signal) *process {
	p.t.Helper()
	for _, s := range signals {
		require.NoError(p.t, p.Process.Signal(s))
	}
	return p
}
