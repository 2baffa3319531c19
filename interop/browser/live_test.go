//go:build browser

package browser_test

import (
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/report"
)

// listen serves pages at an address until the result is closed.
func listen(t tab, pages *report.Server, address string) (*http.Server, net.Addr) {
	l, err := report.Listen(t.ctx, address)
	require.NoError(t, err)
	s := pages.HTTPServer()
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	return s, l.Addr()
}

func checkLive(t tab) {
	dir := golden.TempDir(t)
	store, err := rocketstore.Open(dir, &rocketstore.Options{SegmentSize: 4 << 10, IndexSlots: 64, IndexEntries: 256})
	require.NoError(t, err)
	defer func() { require.NoError(t, store.Close(t.Context())) }()
	put := func(topic string, n int) {
		_, err := store.Put(t.Context(), &message.Message{Topic: topic, Body: fmt.Appendf(nil, `{"n":%d,"x":%q}%2000s`, n, reporttest.Evil, "")})
		require.NoError(t, err)
	}
	shows := func(list string) {
		t.await(fmt.Sprintf(`[...document.querySelectorAll('#live [data-label="body.n"]')].map(e => e.textContent).join() == %q`, list))
	}
	says := func(text string) {
		t.await(fmt.Sprintf(`document.querySelector("#doing").innerText.includes(%q) && document.querySelector("#doing").checkVisibility()`, text))
	}
	put("A", 1)
	pages := reporttest.Server(t, dir)
	server, address := listen(t, pages, "127.0.0.1:0")
	t.run(chromedp.Navigate(fmt.Sprint("http://", address, pages.Path(), "messages?topic=A&column=body.n,body.x")), click("#follow"))
	shows("1")
	put("B", 2)
	put("A", 3)
	put("A", 4)
	shows("4,3,1")
	require.Equal(t, reporttest.Evil, t.text(".cell + .cell"))
	t.fits("live")

	t.run(click("#stop"))
	says("Stopped.")
	put("A", 5)
	t.run(click("#resume"))
	shows("5,4,3,1")
	says("Following the log")

	require.NoError(t, server.Close())
	says("Cut off: the connection")
	t.fits("live-cut")
	put("A", 6)
	server, _ = listen(t, pages, address.String())
	shows("6,5,4,3,1")
	says("Following the log")

	require.NoError(t, server.Close())
	put("A", 7)
	pages = reporttest.Server(t, dir)
	listen(t, pages, address.String())
	says("the server has a new address")
	t.fits("live-new-address")
	_, rest, _ := strings.Cut(t.text("#amount"), ": ")
	t.run(chromedp.Navigate(fmt.Sprint("http://", address, pages.Path(), rest)))
	shows("7")
	t.run(chromedp.Navigate("about:blank"))
}

// A browser opens six connections to a server.
func checkManyLiveTabs(t tab, address string) {
	for range 8 {
		ctx, closeTab := chromedp.NewContext(t.ctx)
		defer closeTab()
		other := tab{t.T, ctx}
		other.run(script(fmt.Sprintf("location.assign(%q)", address+"/live")))
		other.await(`document.querySelector("#doing").textContent.startsWith("Following")`)
	}
	t.run(chromedp.Navigate(address + "/topics"))
	require.Equal(t, "Orders", t.text("a.open"))
}
