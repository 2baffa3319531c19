package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// startBroker starts a name server and a broker, and returns the name server's address.
func startBroker(t *testing.T, more ...string) (namesrv string) {
	t.Helper()
	names := startNamesrv(t)
	file := filepath.Join(golden.TempDir(t), "broker.conf")
	require.NoError(t, os.WriteFile(file, []byte("brokerName=b\nmappedFileSizeCommitLog=1048576\nmaxHashSlotNum=100\nmaxIndexNum=400\ntraceTopicEnable=true\n"), 0o600))
	r, w := io.Pipe()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run(ctx, append([]string{"broker", "-c", file, "--store", filepath.Join(filepath.Dir(file), "store"), "--port", "0", "-n", names.namesrv}, more...), w, io.Discard)
		_ = w.Close()
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	lines := bufio.NewScanner(r)
	require.True(t, lines.Scan())
	go func() { _, _ = io.Copy(io.Discard, r) }()
	return names.namesrv
}

// call runs the program and returns its exit status and output.
func call(t *testing.T, args ...string) (status int, out, errOut string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // ends a hang, but not a large export on a busy machine
	defer cancel()
	var o, e bytes.Buffer
	status = run(ctx, args, &o, &e)
	return status, o.String(), e.String()
}

func TestSendSaysWhereTheMessageIsAndTraceShowsItsWay(t *testing.T) {
	t.Parallel()
	ns := startBroker(t)
	status, out, errOut := call(t, "send", "-n", ns, "-t", "T", "-k", "order-1", "--tag", "A", "--trace", "--json", "hello")
	require.Zero(t, status, errOut)
	var row struct{ Status, Broker, MsgID, OffsetMsgID string }
	require.NoError(t, json.Unmarshal([]byte(out), &row))
	require.Equal(t, "SEND_OK", row.Status)
	require.Equal(t, "b", row.Broker)
	require.Len(t, row.MsgID, 32)

	status, out, errOut = call(t, "trace", "-n", ns, row.MsgID)
	require.Zero(t, status, errOut)
	require.Contains(t, out, "message "+row.MsgID)
	require.Contains(t, out, "group storectl to topic T")
	require.Contains(t, out, row.OffsetMsgID)
	status, out, errOut = call(t, "trace", "-n", ns, "--json", "--since", "1h", row.MsgID)
	require.Zero(t, status, errOut)
	var record struct {
		Kind    string
		Success bool
	}
	require.NoError(t, json.Unmarshal([]byte(out), &record))
	require.Equal(t, "Pub", record.Kind)
	require.True(t, record.Success)
	status, _, errOut = call(t, "trace", "-n", ns, strings.Repeat("0", 32))
	require.Equal(t, cli.StatusFindings, status)
	require.Contains(t, errOut, "no trace of message")
	status, _, _ = call(t, "trace", "-n", ns, "--topic", "none", row.MsgID)
	require.Equal(t, cli.StatusTrouble, status)
}

func TestSendTakesLinesCountsAndARate(t *testing.T) {
	t.Parallel()
	ns := startBroker(t)
	file := filepath.Join(golden.TempDir(t), "lines")
	require.NoError(t, os.WriteFile(file, []byte("one\ntwo\nthree\n"), 0o600))
	status, out, errOut := call(t, "send", "-n", ns, "-t", "T", "--file", file, "--count", "10", "--rate", "1000", "--json")
	require.Zero(t, status, errOut)
	var sum struct{ Sent, Failed int64 }
	require.NoError(t, json.Unmarshal([]byte(out), &sum))
	require.EqualValues(t, 30, sum.Sent)
	require.Zero(t, sum.Failed)
	status, out, errOut = call(t, "send", "-n", ns, "-t", "T", "--count", "500", "hello")
	require.Zero(t, status, errOut)
	require.Regexp(t, `(?m)^ +500 +0 `, out)
	status, out, _ = call(t, "send", "-n", ns, "-t", "T", "hello")
	require.Zero(t, status)
	require.Contains(t, out, "SEND_OK")
}

func TestSendDeletesAKeyInTheNamedQueue(t *testing.T) {
	t.Parallel()
	args := []string{"send", "-n", startBroker(t), "-t", "T", "-k", "k", "--json", ""}
	_, _, text := call(t, args...)
	require.Contains(t, text, "name that with --queue")
	require.Contains(t, mustWork(t, append(args, "--queue", "2")...), `"queueId":2`)
}

func TestSendSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"either a BODY or --file":    {"send", "-n", brokenServer(t), "-t", "T"},
		"--count must be at least 1": {"send", "-n", brokenServer(t), "-t", "T", "--count", "0", "x"},
		"required flag(s)":           {"send", "x"},
		"no name server":             {"send", "-n", brokenServer(t), "-t", "T", "--timeout", "1s", "x"},
		"escaping, the limit is 127": {"send", "-n", brokenServer(t), "-t", strings.Repeat("a b", 40), "x"},
		syscall.ENOENT.Error():       {"send", "-n", brokenServer(t), "-t", "T", "--file", filepath.Join(golden.TempDir(t), "none")},
		"missing port":               {"trace", "-n", "x", "ID"},
		"it contains a space":        {"send", "-n", brokenServer(t), "-t", "T", "-k", "a b", "x"},
	} {
		status, _, errOut := call(t, args...)
		require.Equal(t, cli.StatusTrouble, status, want)
		require.Contains(t, errOut, want)
	}
}

// brokenServer returns the address of a listener that closes every connection at once.
func brokenServer(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}
