package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/longtest"
	"github.com/rocketstore/rocketstore/internal/test/testport"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

func TestABrokerThatWaitsForItsBackupIsAliveButNotReady(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer down.Close()
	probes := testport.Addr(t)
	p := newProcess(t, golden.TempDir(t), "broker --store store --port 0 --start-time 1ms --restore-if-empty --http "+probes+
		" --backup s3://archive/shop --s3-access-key a --s3-secret-key b --s3-endpoint "+down.URL).start()
	p.await("cannot start until its backup answers")
	defer http.DefaultClient.CloseIdleConnections()
	for path, want := range map[string]struct {
		code int
		text string
	}{"/readyz": {http.StatusServiceUnavailable, "waits for an answer from the backup"}, "/healthz": {http.StatusOK, "ok"}} {
		resp, err := http.Get("http://" + probes + path)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, want.code, resp.StatusCode)
		require.Contains(t, string(body), want.text)
	}
	p.signal(syscall.SIGTERM).ends(cli.StatusFine)
}
