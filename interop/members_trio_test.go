//go:build interop

package interop_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/consensus"
	"github.com/rocketstore/rocketstore/namesrv"
)

const (
	trioPeers = "127.0.0.1:10911,127.0.0.1:10921,127.0.0.1:10931"
	// storectlEnv names a storectl program that is already built.
	storectlEnv = "INTEROP_STORECTL"
)

// trio is a replicated broker of three processes, and its name server.
type trio struct {
	t        *testing.T
	program  string
	settings []string // NAME=VALUE
	names    *ours
	members  []*trioMember
}

type trioMember struct {
	addr, disk, dir string // dir is the store, a folder of disk
	grpc            string // host:port; empty without gRPC
	log             *os.File
	process         *javaProcess // nil while the member is down
}

func builtStorectl(t *testing.T) string {
	t.Helper()
	program := os.Getenv(storectlEnv)
	require.FileExists(t, program)
	return program
}

// buildStorectl builds one program for all tests and their child processes, unless the caller has named one.
func buildStorectl(dir string) error {
	if os.Getenv(storectlEnv) != "" {
		return nil
	}
	program := filepath.Join(dir, "storectl")
	if out, err := exec.Command("go", "build", "-C", "..", "-o", program, "./storectl").CombinedOutput(); err != nil {
		return fmt.Errorf("build storectl: %w\n%s", err, out)
	}
	return os.Setenv(storectlEnv, program)
}

// smallMemberFiles returns settings with which files roll and transactions are checked within seconds.
func smallMemberFiles() []string {
	return []string{
		"mappedFileSizeCommitLog=262144", "mappedFileSizeConsumeQueue=20000", "maxHashSlotNum=1000", "maxIndexNum=4000",
		"tranStateTableMapedFileSize=24000", "tranRedoLogMapedFileSize=20000",
		"transactionCheckInterval=1000", "transactionTimeOut=1000", "transactionCheckMax=1000",
	}
}

// newTrio prepares the members without starting them. A failed test keeps their stores and logs.
func newTrio(t *testing.T, settings ...string) *trio {
	g := &trio{t: t, program: builtStorectl(t), settings: settings, names: startOurs(t, namesrv.Options{})}
	root, err := os.MkdirTemp("", "trio")
	require.NoError(t, err)
	for addr := range strings.SplitSeq(trioPeers, ",") {
		disk := filepath.Join(root, strings.TrimPrefix(addr, "127.0.0.1:"))
		require.NoError(t, os.Mkdir(disk, 0o750))
		log, err := os.Create(disk + ".log")
		require.NoError(t, err)
		g.members = append(g.members, &trioMember{addr: addr, disk: disk, dir: filepath.Join(disk, "store"), log: log})
	}
	t.Cleanup(func() {
		for _, m := range g.members {
			if m.process != nil && t.Failed() {
				t.Logf("%s:\n%s", m.addr, m.process.log)
			}
			if t.Failed() {
				m.end(syscall.SIGQUIT) // logs all goroutines
			}
			m.end(syscall.SIGKILL)
			require.NoError(t, m.log.Close())
		}
		if t.Failed() {
			t.Log("the stores and logs are in", root)
			return
		}
		require.NoError(t, os.RemoveAll(root))
	})
	return g
}

func (g *trio) boot() {
	g.start(g.members...)
	g.awaitHealthy()
}

func (g *trio) start(members ...*trioMember) {
	for _, m := range members {
		args := []string{"broker", "--store", m.dir, "--name", "shop", "--peers", trioPeers, "--self", m.addr, "-n", g.names.addr}
		for _, setting := range g.settings {
			args = append(args, "--set", setting)
		}
		if m.grpc != "" {
			args = append(args, "--grpc", m.grpc)
		}
		p := &javaProcess{cmd: exec.Command(g.program, args...), log: &tail{}, gone: make(chan struct{})}
		p.cmd.Stdout = io.MultiWriter(p.log, m.log)
		p.cmd.Stderr = p.cmd.Stdout
		require.NoError(g.t, p.cmd.Start())
		go func() {
			_ = p.cmd.Wait()
			close(p.gone)
		}()
		m.process = p
	}
}

// end signals the member's process, if it runs, and waits until it is gone.
func (m *trioMember) end(s syscall.Signal) {
	if p := m.process; p != nil {
		watchdog := time.AfterFunc(patience, func() { _ = p.cmd.Process.Kill() })
		defer watchdog.Stop()
		_ = p.cmd.Process.Signal(s)
		<-p.gone
		m.process = nil
	}
}

// kill kills the members at the same moment.
func (g *trio) kill(members ...*trioMember) {
	for _, m := range members {
		require.NoError(g.t, m.process.cmd.Process.Kill(), "%s stopped by itself", m.addr)
		fmt.Fprintln(m.log, time.Now().Format(time.StampMilli), "killed by the test")
	}
	for _, m := range members {
		m.end(syscall.SIGKILL)
	}
}

// stop stops a member cleanly.
func (g *trio) stop(m *trioMember) {
	p := m.process
	m.end(syscall.SIGTERM)
	require.True(g.t, p.cmd.ProcessState.Success(), "%s: %v\n%s", m.addr, p.cmd.ProcessState, p.log)
}

func (p *javaProcess) exited() bool {
	select {
	case <-p.gone:
		return true
	default:
		return false
	}
}

// await waits for a condition. It fails at once if a member stops by itself.
func (g *trio) await(what string, holds func() bool) {
	g.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(100 * time.Millisecond) {
		for _, m := range g.members {
			require.False(g.t, m.process != nil && m.process.exited(), "%s stopped by itself before %s", m.addr, what)
		}
		if time.Since(began) > patience {
			out, _ := g.storectl("members", "status", "--peers", trioPeers)
			g.t.Fatalf("not within %v: %s\n%s", patience, what, out)
		}
	}
}

// status returns the zero value if the member does not answer.
func (g *trio) status(m *trioMember) consensus.Status {
	ctx, cancel := context.WithTimeout(g.t.Context(), 5*time.Second)
	defer cancel()
	s, _ := new(consensus.Client).StatusOf(ctx, m.addr)
	return s
}

// leader waits for a leader that the name server knows.
func (g *trio) leader() *trioMember {
	g.t.Helper()
	var i int
	g.await("a leader", func() bool {
		addr := g.names.master(g.t)
		i = slices.IndexFunc(g.members, func(m *trioMember) bool { return m.addr == addr && g.status(m).Serving })
		return i >= 0
	})
	return g.members[i]
}

// awaitHealthy waits until all members vote and have the log that the leader has now.
func (g *trio) awaitHealthy() {
	g.t.Helper()
	end := g.status(g.leader()).LogEnd
	for _, m := range g.members {
		g.await(m.addr+" votes and has caught up", func() bool {
			s := g.status(m)
			return s.Voter && s.Leader != "" && s.LogEnd >= end && (s.Role == consensus.Follower || s.Serving)
		})
	}
}

func (g *trio) storectl(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(g.t.Context(), answerTime)
	defer cancel()
	out, err := exec.CommandContext(ctx, g.program, args...).CombinedOutput()
	return string(out), err
}

func (g *trio) mustStorectl(args ...string) {
	g.t.Helper()
	out, err := g.storectl(args...)
	require.NoError(g.t, err, "%v: %s", args, out)
}
