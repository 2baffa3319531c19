package main

import (
	"bufio"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain lets the test binary act as the server, so that a test can kill it.
func TestMain(m *testing.M) {
	if os.Getenv("SQS_TEST_SERVER") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

type received struct {
	ID, Receipt, Group, Body string
	Receives                 int
}

type answer struct {
	ID, Error          string
	Duplicate, Deleted bool
	Messages           []received
}

// client talks to one life of the server.
type client struct {
	*testing.T
	url     string
	process *exec.Cmd
}

func start(t *testing.T, dir string) client {
	process := exec.CommandContext(t.Context(), os.Args[0], "-dir", dir, "-listen", "127.0.0.1:0")
	process.Env = append(os.Environ(), "SQS_TEST_SERVER=1")
	output, err := process.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, process.Start())
	t.Cleanup(func() { _ = process.Wait() }) // the end of the test's context kills it
	line, err := bufio.NewReader(output).ReadString('\n')
	require.NoError(t, err)
	_, address, found := strings.Cut(strings.TrimSpace(line), "listening on ")
	require.True(t, found, line)
	return client{t, "http://" + address + "/queues/", process}
}

func (c client) call(status int, method, path, body string) (a answer) {
	c.Helper()
	request, err := http.NewRequestWithContext(c.Context(), method, c.url+path, strings.NewReader(body))
	require.NoError(c, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(c, err)
	defer response.Body.Close()
	require.NoError(c, json.NewDecoder(response.Body).Decode(&a))
	require.Equal(c, status, response.StatusCode, "%s %s: %s", method, path, a.Error)
	return a
}

func (c client) create(path string) {
	c.Helper()
	c.call(http.StatusOK, http.MethodPut, path, "")
}

func (c client) send(queue, query, body string) answer {
	c.Helper()
	return c.call(http.StatusOK, http.MethodPost, queue+"/messages?"+query, body)
}

// expect receives, and requires exactly these bodies.
func (c client) expect(queue, query string, bodies ...string) []received {
	c.Helper()
	messages := c.call(http.StatusOK, http.MethodPost, queue+"/receive?"+query, "").Messages
	var got []string
	for _, m := range messages {
		got = append(got, m.Body)
	}
	require.Equal(c, bodies, got)
	return messages
}

func (c client) remove(queue string, m received) bool {
	c.Helper()
	return c.call(http.StatusOK, http.MethodDelete, queue+"/receipts/"+m.Receipt, "").Deleted
}

func (c client) hide(queue string, m received, visibility string) {
	c.Helper()
	c.call(http.StatusOK, http.MethodPut, queue+"/receipts/"+m.Receipt+"?visibility="+visibility, "")
}

// letTimePass returns once the server's clock has passed each timeout of 1ms that has begun.
func (c client) letTimePass() {
	c.create("clock")
	c.send("clock", "delay=20ms", "tick")
	c.remove("clock", c.expect("clock", "wait=20s", "tick")[0])
}

func TestSendReceiveAndDelete(t *testing.T) {
	c := start(t, t.TempDir())
	c.create("q?visibility=1h")
	c.expect("q", "")
	c.expect("q", "wait=10ms")
	id := c.send("q", "", "a").ID
	c.send("q", "", "b")
	c.send("q", "", "c")
	m := c.expect("q", "max=2", "a", "b")[0]
	require.Equal(t, id, m.ID)
	c.expect("q", "max=10", "c")
	require.True(t, c.remove("q", m))
	require.False(t, c.remove("q", m))
}

func TestDelayAndLongPoll(t *testing.T) {
	c := start(t, t.TempDir())
	c.create("q")
	c.send("q", "delay=15m", "late")
	id := c.send("q", "delay=50ms", "soon").ID
	require.Equal(t, id, c.expect("q", "wait=20s&max=10", "soon")[0].ID)
}

func TestDeduplicationIsForEachQueue(t *testing.T) {
	c := start(t, t.TempDir())
	c.create("q")
	c.create("other")
	require.False(t, c.send("q", "dedup=1", "a").Duplicate)
	require.True(t, c.send("q", "dedup=1", "b").Duplicate)
	require.False(t, c.send("other", "dedup=1", "c").Duplicate)
	c.expect("q", "max=10", "a")
}

func TestVisibility(t *testing.T) {
	c := start(t, t.TempDir())
	c.create("q?visibility=1ms")
	c.send("q", "", "a")
	first := c.expect("q", "", "a")[0]
	second := c.expect("q", "wait=20s&visibility=1h", "a")[0]
	require.False(t, c.remove("q", first))
	c.call(http.StatusGone, http.MethodPut, "q/receipts/"+first.Receipt+"?visibility=1h", "")
	c.hide("q", second, "2h")
	c.letTimePass()
	c.expect("q", "")
	c.hide("q", second, "0")
	require.Equal(t, 3, c.expect("q", "wait=20s", "a")[0].Receives)
}

func TestLateDelete(t *testing.T) {
	for _, settings := range []string{"fifo=false", "fifo=true"} {
		t.Run(settings, func(t *testing.T) {
			c := start(t, t.TempDir())
			c.create("q?" + settings)
			c.send("q", "group=g", "a")
			m := c.expect("q", "visibility=1ms", "a")[0]
			c.letTimePass()
			require.True(t, c.remove("q", m))
			c.expect("q", "wait=10ms")
		})
	}
}

func TestFIFO(t *testing.T) {
	c := start(t, t.TempDir())
	c.create("q?fifo=true&visibility=1h")
	for _, body := range []string{"a1", "a2", "a3", "a4"} {
		c.send("q", "group=a", body)
	}
	out := c.expect("q", "max=3", "a1", "a2", "a3")
	c.send("q", "group=b", "b1")
	require.Equal(t, "b", c.expect("q", "max=10", "b1")[0].Group)
	require.True(t, c.remove("q", out[0]))
	c.hide("q", out[2], "0")
	c.expect("q", "max=10")
	c.hide("q", out[1], "0")
	c.expect("q", "max=10&wait=20s", "a2", "a3", "a4")
}

func TestDeadLettersGoToAnOrdinaryQueue(t *testing.T) {
	c := start(t, t.TempDir())
	c.create("dead")
	c.create("q?visibility=1ms&maxReceives=2&deadLetters=dead")
	c.send("q", "group=g", "a")
	c.expect("q", "", "a")
	c.expect("q", "wait=20s", "a")
	m := c.expect("dead", "wait=20s", "a")[0]
	require.Equal(t, "g", m.Group)
	require.True(t, c.remove("dead", m))
	c.expect("q", "")
}

func TestRestart(t *testing.T) {
	for _, signal := range []os.Signal{syscall.SIGTERM, os.Kill} {
		for _, fifo := range []string{"fifo=false", "fifo=true"} {
			t.Run(signal.String()+" "+fifo, func(t *testing.T) {
				dir := t.TempDir()
				c := start(t, dir)
				c.create("dead")
				c.create("q?visibility=1h&maxReceives=2&deadLetters=dead&" + fifo)
				c.send("q", "group=d&delay=15m", "delayed")
				c.send("q", "group=a&dedup=1", "deleted")
				c.send("q", "group=b", "hidden")
				c.send("q", "group=c", "given back")
				out := c.expect("q", "max=10", "deleted", "hidden", "given back")
				require.True(t, c.remove("q", out[0]))
				c.hide("q", out[2], "0")
				require.NoError(t, c.process.Process.Signal(signal))
				require.Equal(t, signal == os.Kill, c.process.Wait() != nil)

				c = start(t, dir)
				c.call(http.StatusConflict, http.MethodPut, "q", "")
				require.True(t, c.send("q", "group=a&dedup=1", "again").Duplicate)
				require.False(t, c.remove("q", out[0]))
				c.hide("q", c.expect("q", "max=10&wait=20s", "given back")[0], "0")
				c.expect("dead", "wait=20s", "given back")
				c.hide("q", out[1], "2h")
				require.True(t, c.remove("q", out[1]))
				c.expect("q", "")
			})
		}
	}
}

func TestBadInput(t *testing.T) {
	c := start(t, t.TempDir())
	c.create("q?fifo=true")
	c.create("q?fifo=true")
	c.call(http.StatusNotFound, http.MethodPost, "nowhere/receive", "")
	for request, text := range map[string]string{
		"PUT a.b":                           "a name has",
		"PUT x?fifo=yes":                    "true or false",
		"PUT x?maxReceives=2":               "or neither",
		"PUT x?maxReceives=2&deadLetters=x": `create the queue "x" first`,
		"POST q/messages?group=g":           "the body must be",
		"POST q/messages":                   "needs a group",
		"POST q/messages?group=%01":         "visible text",
		"POST q/receive?max=11":             "from 1 to 10",
		"POST q/receive?wait=5":             "such as 10s",
		"POST q/receive?wiat=5s":            `"wiat" is unknown`,
		"POST q/receive?max=%":              "malformed",
		"PUT q/receipts/r":                  "give a visibility",
	} {
		method, path, _ := strings.Cut(request, " ")
		require.Contains(t, c.call(http.StatusBadRequest, method, path, "").Error, text)
	}
}
