package main

import (
	"bufio"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
)

func TestReadersGetOldAndNewEvents(t *testing.T) {
	store, err := rocketstore.Open(t.TempDir(), &rocketstore.Options{Sync: rocketstore.SyncInterval, SegmentSize: 1 << 20})
	require.NoError(t, err)
	server := httptest.NewServer(routes(store))
	t.Cleanup(server.Close)
	// call returns a function that reads the next line of the answer.
	call := func(method, path, body string) func() string {
		req, err := http.NewRequestWithContext(t.Context(), method, server.URL+path, strings.NewReader(body))
		require.NoError(t, err)
		answer, err := server.Client().Do(req)
		require.NoError(t, err)
		lines := bufio.NewScanner(answer.Body)
		return func() string {
			require.True(t, lines.Scan())
			return lines.Text()
		}
	}

	early := call(http.MethodGet, "/orders", "")
	require.Equal(t, "0", call(http.MethodPost, "/orders", "coffee")())
	require.Equal(t, `0 "coffee"`, early())
	require.Equal(t, "1", call(http.MethodPost, "/orders", "cake")())
	require.Equal(t, `1 "cake"`, early())
	require.Equal(t, `1 "cake"`, call(http.MethodGet, "/orders?from=1", "")())
	require.Contains(t, call(http.MethodGet, "/orders?from=9", "")(), "error:")
	require.Equal(t, "from must be a number", call(http.MethodGet, "/orders?from=x", "")())
	require.NoError(t, store.Close(t.Context()))
	require.Contains(t, early(), rocketstore.ErrClosed.Error())
}
