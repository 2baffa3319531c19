package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/workqueue"
)

// client talks to one life of the service.
type client struct {
	*testing.T
	url  string
	stop func()
}

func start(t *testing.T, dir, receiver string) client {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- serve(ctx, dir, listener, receiver) }()
	return client{t, "http://" + listener.Addr().String(), func() {
		cancel()
		require.NoError(t, <-result)
	}}
}

func (c client) call(method, path, body string) string {
	request, err := http.NewRequestWithContext(c.Context(), method, c.url+path, strings.NewReader(body))
	require.NoError(c, err)
	request.Header.Set("Idempotency-Key", body)
	answer, err := http.DefaultClient.Do(request)
	require.NoError(c, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	require.NoError(c, err)
	return strings.TrimSpace(string(text))
}

func (c client) awaitPage(text string) {
	require.Eventually(c, func() bool { return strings.Contains(c.call(http.MethodGet, "/", ""), text) }, time.Minute, 10*time.Millisecond, text)
}

func TestEventsArriveOnceAndInOrderAcrossARestart(t *testing.T) {
	var limited atomic.Bool
	arrived := make(chan string, 10)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch body, _ := io.ReadAll(r.Body); {
		case string(body) == "bad":
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		case string(body) == "created" && limited.Load():
			w.WriteHeader(http.StatusTooManyRequests)
		default:
			arrived <- r.Header.Get("Customer") + " " + string(body)
		}
	}))
	defer receiver.Close()
	limited.Store(true)
	dir := t.TempDir()
	c := start(t, dir, receiver.URL)
	first := c.call(http.MethodPost, "/events/ann", "created")
	c.call(http.MethodPost, "/events/ann", "paid")
	bad := c.call(http.MethodPost, "/events/%3Cb%3E", "bad")
	c.call(http.MethodPost, "/events/bob", "created too")
	require.Equal(t, "bob created too", <-arrived)
	c.awaitPage("the receiver answers 302 Found")
	c.awaitPage("for &lt;b&gt;")
	c.awaitPage("for ann, attempt 0, until")
	c.stop()

	limited.Store(false)
	c = start(t, dir, receiver.URL)
	defer c.stop()
	require.Equal(t, "accepted before", c.call(http.MethodPost, "/events/ann", "paid"))
	c.call(http.MethodPost, "/jobs/"+bad+"/cancel", "")
	require.Contains(t, c.call(http.MethodPost, "/jobs/"+bad+"/cancel", ""), "unknown or finished")
	c.call(http.MethodPost, "/jobs/"+first+"/retry", "")
	require.Equal(t, []string{"ann created", "ann paid"}, []string{<-arrived, <-arrived})
	c.awaitPage("All jobs are done.")
	require.Empty(t, arrived)
}

func TestTheReportIsScheduledOnce(t *testing.T) {
	dir := t.TempDir()
	for range 2 {
		c := start(t, dir, "http://127.0.0.1:1")
		c.awaitPage("All jobs are done.")
		c.stop()
	}
	store, err := rocketstore.Open(dir, nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(t.Context())) }()
	queue, err := workqueue.Open(store, topic, group, nil)
	require.NoError(t, err)
	report, err := queue.Find(t.Context(), nightly)
	require.NoError(t, err)
	require.True(t, report.Due.Equal(report.Due.Truncate(24*time.Hour)))
	require.EqualValues(t, 1, store.Stats().Timers)
	s := &service{store: store, queue: queue}
	require.NoError(t, s.handle(t.Context(), &workqueue.Job{Name: nightly}))
}
