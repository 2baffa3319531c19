package main

import (
	"context"
	"fmt"
	"go/build"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// serverArgs returns a command for each kind of server that has metrics. The store is in the folder "store".
func serverArgs(t *testing.T) map[string]string {
	master := newProcess(t, golden.TempDir(t), "broker --store store --port 0"+tinyBroker+" --set haEnable=true").start()
	t.Cleanup(func() { _ = master.Wait() }) // the end of the test kills it
	group := newTestMembers(t, 3)
	return map[string]string{
		"broker":  "broker --store store --port 0" + tinyBroker,
		"member":  "broker --store store --peers " + peersOf(group...) + " --self " + group[0].addr + tinyBroker,
		"namesrv": "namesrv --port 0",
		"follow":  "follow " + master.await("broker on ") + " store --report-every 10ms",
	}
}

func TestServersSurviveOrStopCleanlyOnEverySignal(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // under nohup the children would ignore it
	servers := serverArgs(t)
	servers["dev"] = "dev --port 0 --grpc 0"
	for name, args := range servers {
		t.Run(name, func(t *testing.T) {
			dir, ready := golden.TempDir(t), " on 127.0.0.1"
			if name == "follow" {
				ready = "following"
			}
			for _, stop := range []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
				p := newProcess(t, dir, args).start()
				p.await(ready)
				p.signal(syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGPIPE, syscall.SIGQUIT).await("goroutine ")
				p.signal(stop).ends(cli.StatusFine)
				require.NoFileExists(t, filepath.Join(dir, "store", "abort"))
			}
		})
	}
}

// deadPipe returns a pipe whose reader is gone, or a full one that nobody reads.
func deadPipe(t *testing.T, gone bool) *os.File {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	if gone {
		require.NoError(t, r.Close())
		return w
	}
	size, _, errno := syscall.Syscall(syscall.SYS_FCNTL, w.Fd(), syscall.F_GETPIPE_SZ, 0)
	require.Zero(t, errno)
	_, err = w.Write(make([]byte, size))
	require.NoError(t, err)
	return w
}

func TestServersOutliveTheReaderOfTheirOutput(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, gone := range []bool{true, false} {
		running := map[string]*process{}
		for name, args := range serverArgs(t) {
			addr := testport.Addr(t)
			p := newProcess(t, golden.TempDir(t), args+" --http "+addr)
			p.Stdout = deadPipe(t, gone)
			p.Stderr = p.Stdout
			running[name] = p.start()
			retryUntil(t, func() (bool, string) {
				resp, err := http.Get("http://" + addr + "/readyz")
				if err != nil {
					return false, err.Error()
				}
				require.NoError(t, resp.Body.Close())
				_, dropped, found := strings.Cut(figuresOf{t, addr}.get("/metrics"), "\nrocketstore_log_lines_dropped_total ")
				ready := resp.StatusCode == http.StatusOK || name == "member" // it has no majority
				return ready && found && gone == (dropped[0] != '0'), name + " " + resp.Status
			})
			p.signal(syscall.SIGTERM)
		}
		for name, p := range running {
			p.ends(cli.StatusFine)
			require.NoFileExists(t, filepath.Join(p.Dir, "store", "abort"), name)
		}
	}
}

func TestAClosedPipeLeavesTheStoreClean(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for _, args := range []string{"recover .", "put . --topic T", "expire . --max-bytes 1 --force"} {
		p := newProcess(t, golden.Unpack(t, "rocketmq-4.9.7/abort"), args)
		p.Stdout = deadPipe(t, true)
		p.Stderr = p.Stdout
		p.start().ends(cli.StatusTrouble)
		require.NoFileExists(t, filepath.Join(p.Dir, "abort"))
	}
}

func TestAClosedPipeEndsAListQuietly(t *testing.T) {
	t.Parallel()
	p := newProcess(t, golden.Unpack(t, "rocketmq-4.9.7/clean"), "cat .")
	p.Stdout = deadPipe(t, true)
	require.Empty(t, p.start().ends(-1))
}

// stalledReader raises the signal during a write, and accepts nothing until the test ends.
type stalledReader struct {
	t      *testing.T
	signal func()
}

func (s stalledReader) Write([]byte) (int, error) {
	s.signal()
	<-s.t.Context().Done()
	return 0, os.ErrClosed
}

func TestOneSignalEndsAVerbWhoseReaderStalls(t *testing.T) {
	t.Parallel()
	dir, cursor := golden.Unpack(t, "rocketmq-4.9.7/clean"), filepath.Join(golden.TempDir(t), "cursor")
	for _, args := range [][]string{
		{"export", "--cursor", cursor}, {"export", "--cursor", cursor, "--limit", "1"}, {"cat", "--cursor", cursor}, {"queues"}, {"check"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			log := &guarded{}
			require.Equal(t, cli.StatusTrouble, run(ctx, append(args, dir), stalledReader{t, cancel}, log))
			require.Equal(t, 1, strings.Count(log.String(), "nobody reads the output"), log.String())
			require.NoFileExists(t, cursor)
		})
	}
}

// cancelOnWrite stops a server as soon as it prints its address.
type cancelOnWrite struct{ *countdown }

func (c cancelOnWrite) Write(b []byte) (int, error) { c.cancel(); return len(b), nil }

func TestAStopAtAnyMomentLeavesACleanStoreClean(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	dir := golden.TempDir(t)
	newProcess(t, dir, "put . --topic T"+tinySizes).start().ends(cli.StatusFine)
	for _, args := range []string{"recover %s", "put %s --topic T", "expire %s --older-than 1h", "broker --port 0 --store %s" + tinyBroker} {
		for step := range 16 {
			ctx := newCountdown(t.Context(), step)
			log := &guarded{}
			status := run(ctx, strings.Fields(fmt.Sprintf(args, dir)), cancelOnWrite{ctx}, log)
			require.NoFileExists(t, filepath.Join(dir, "abort"), "%s at step %d: %s", args, step, log)
			require.True(t, status == cli.StatusFine || !strings.HasPrefix(args, "broker"), log.String())
		}
	}
}

func TestTheZoneInTZIsUsedOrNamed(t *testing.T) {
	t.Parallel()
	dir := golden.Unpack(t, "rocketmq-4.9.7/clean")
	in := func(zone, args string) *process {
		p := newProcess(t, dir, args)
		p.Env = append(p.Env, "TZ="+zone)
		return p.start()
	}
	require.Contains(t, in("Asia/Shanghai", "cat . --until 1999-06-02").ends(cli.StatusTrouble), "1999-06-01T16:00:00Z")
	require.Contains(t, in("Asia/Nowhere", "cat . --until 2001-06-02").ends(cli.StatusTrouble), "TZ=Asia/Nowhere")
	in("Asia/Nowhere", "cat . --until 2001-06-02T00:00Z").ends(cli.StatusFine)
	in("Etc/UTC", "cat . --until 2001-06-02").ends(cli.StatusFine)
	server := in("CST-8", "namesrv --port 0")
	server.await("name server on")
	require.Contains(t, server.signal(syscall.SIGTERM).ends(cli.StatusFine), "TZ=CST-8")
}

func TestTheProgramContainsWhatAnEmptyImageLacks(t *testing.T) {
	t.Parallel()
	program, err := build.ImportDir(".", 0)
	require.NoError(t, err)
	require.Contains(t, program.Imports, "time/tzdata")
	require.Contains(t, program.Imports, "golang.org/x/crypto/x509roots/fallback")
}
