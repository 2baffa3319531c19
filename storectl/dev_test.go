package main

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDevServesClientsAndLeavesNoFile(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	t.Setenv("TMPDIR", dir)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	printed, stdout := io.Pipe()
	status := make(chan int, 1)
	go func() {
		defer stdout.Close()
		status <- run(ctx, []string{"dev", "--grpc", "0", "--port", "0", "--topic", "Orders", "--json"}, stdout, t.Output())
	}()
	var addrs struct{ Namesrv string }
	require.NoError(t, json.NewDecoder(printed).Decode(&addrs))

	var out strings.Builder
	require.Zero(t, run(ctx, []string{"send", "--namesrv", addrs.Namesrv, "--topic", "Orders", "--timeout", "1m", "hello"}, &out, t.Output()))
	require.Contains(t, out.String(), "SEND_OK")

	_, port, err := net.SplitHostPort(addrs.Namesrv)
	require.NoError(t, err)
	require.Equal(t, 2, run(ctx, []string{"dev", "--grpc", "0", "--port", port}, &out, &out))
	require.Contains(t, out.String(), "choose another port")

	stop()
	require.Zero(t, <-status)
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, files)
}
