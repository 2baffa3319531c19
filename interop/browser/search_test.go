//go:build browser

package browser_test

import (
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/report"
)

func checkSearch(t tab, dir string) {
	address := serve(t.T, reporttest.ShopServer(t, dir))
	t.run(chromedp.EmulateViewport(1200, 900), chromedp.Navigate(address+"/messages"))
	require.Equal(t, "true", t.eval(`[...document.querySelectorAll("input,select")].every(e => e.labels.length)`))

	const chart = `document.querySelector("#overview #chart").getBoundingClientRect()` // of 120 bars
	x, y, width := t.value[float64](chart+".x"), t.value[float64](chart+".y"), t.value[float64](chart+".width")
	mouse := func(event input.DispatchMouseEventType, bar float64) step {
		return chromedp.MouseEvent(event, x+width*(bar+0.5)/120, y+20, chromedp.ButtonLeft, chromedp.ClickCount(1))
	}
	t.load(mouse(chromedp.MousePressed, 109), mouse(chromedp.MouseMoved, 10), mouse(chromedp.MouseReleased, 10))
	require.Equal(t, "100 messages", t.text("#matches"))
	require.Equal(t, "2027-01-15T08:10:00Z", t.eval(`new URL(location).searchParams.get("since")`))
	t.load(click("[rel=next]"))
	require.Equal(t, "order-59", t.text(".key"))

	t.search(`tag == "订单" && amout > 1`)
	require.Equal(t, "amout", t.text("#mistake mark"))
	t.search(`body.amount > 100 && tag == "paid"`)
	require.Equal(t, "4 messages", t.text("#matches"))
	t.search("order-11")
	t.load(script(`document.querySelector("#chart a").focus()`),
		chromedp.KeyEvent(kb.ArrowRight, chromedp.KeyModifiers(kb.ModifierShift)), chromedp.KeyEvent(kb.Enter))
	require.Equal(t, "2027-01-15T08:11:59.999Z", t.eval(`document.querySelector("#until").value`))
	t.load(click("a.open"))
	require.Contains(t, t.text("#body"), "\"c11@example.org\",\n  \"city\": \"Köln\"\n}")
}

// checkBack goes back to a page whose inputs were changed for the next one.
func checkBack(t tab, address string) {
	for _, c := range []struct{ target, input, first, second string }{
		{"/messages?q=order-1", "#q", "order-1", "order-2"},
		{"/messages?tag=paid", "#tag", "paid", "open"},
		{"/pending?group=billing", "#group", "billing", "shop"},
		{"/topics?name=Ord", "#name", "Ord", "DLQ"},
		{"/records?from=0", "#from", "0", "8192"},
	} {
		t.run(chromedp.Navigate(address + c.target))
		rows := t.text("table")
		element := fmt.Sprintf("document.querySelector(%q)", c.input)
		t.load(script(element+".focus(); "+element+".select()"), command(input.InsertText, input.InsertTextParams{Text: c.second}), chromedp.KeyEvent(kb.Enter))
		require.NotEqual(t, rows, t.text("table"))
		t.run(script("history.back()"))
		t.await(fmt.Sprintf(`location.href.endsWith(%q) && document.readyState == "complete"`, c.target))
		t.run(chromedp.Sleep(100 * time.Millisecond)) // a browser may fill the inputs after the page has loaded
		require.Equal(t, []string{c.first, rows}, []string{t.eval(element + ".value"), t.text("table")}, c.target)
	}
}

func checkMarkup(t tab, address string) {
	escaped := url.QueryEscape(reporttest.Evil)
	for target, places := range map[string][]string{
		"/": {"#behind", "#stuck"}, "/records": {"tbody"}, "/topics": {"tbody"}, "/groups": {"a.open"}, "/group?name=" + escaped: {"h1", "title"},
		"/messages?q=" + escaped:       {"td.line", ".badge", ".key", "tbody:last-child .preview", ".detail dl", ".command code"},
		"/messages?q=%22%3E" + escaped: {"#mistake"},
		"/pending?group=" + escaped:    {"small a", ".key"},
		"/record?offset=0":             {"#body", "dt:last-of-type", "dd:last-of-type", ".steps"},
	} {
		t.run(chromedp.Navigate(address + target))
		for _, place := range places {
			require.Contains(t, t.text(place), reporttest.Evil, "%s: %s", target, place)
		}
		require.Equal(t, "1", t.eval(`document.querySelectorAll("script,b").length`), target)
		require.Contains(t, t.eval(`getComputedStyle(document.body).fontFamily`), "system-ui")
	}
}

// slowDisk holds the reading of the shop's third segment until a request ends, and records whether the search goes on.
type slowDisk struct {
	fs.FS
	request      *http.Request
	held, wentOn bool
}

func (d *slowDisk) Open(name string) (fs.File, error) {
	d.wentOn = d.wentOn || d.held && name == "commitlog/00000000000000008192"
	if name == "commitlog/00000000000000016384" {
		<-d.request.Context().Done()
		d.held = context.Cause(d.request.Context()) != nil // Cause waits until the derived contexts have ended too
	}
	return d.FS.Open(name)
}

// Stat lets a listing pass.
func (d *slowDisk) Stat(name string) (fs.FileInfo, error) { return fs.Stat(d.FS, name) }

func checkStop(t tab, dir string) {
	fast, ended := reporttest.Server(t, dir), make(chan *slowDisk, 2)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != fast.Path()+"messages" || r.URL.Query().Has("resume") {
			fast.ServeHTTP(w, r)
			return
		}
		disk := &slowDisk{FS: os.DirFS(dir), request: r}
		if d, err := inspect.Open(disk); err == nil {
			if slow, err := report.NewServer(d, "the store"); err == nil {
				r.URL.Path = slow.Path() + "messages"
				slow.ServeHTTP(w, r)
			}
		}
		ended <- disk
	}))
	defer s.Close()
	defer s.CloseClientConnections()
	begin := func(t tab) {
		t.run(script(fmt.Sprintf("location.assign(%q)", s.URL+fast.Path()+"messages?q=c39@&whole=1")))
		t.await(`document.querySelector("progress")?.value > 0 && document.querySelectorAll(".key").length == 2`)
	}
	end := func() {
		select {
		case disk := <-ended:
			require.True(t, disk.held)
			require.False(t, disk.wentOn)
		case <-t.ctx.Done():
			t.Fatal("the search still runs")
		}
	}
	begin(t)
	t.run(shot("searching"), click("#stop"), shot("stopped"))
	end()
	require.Contains(t, t.text("#doing"), "Stopped.")
	t.run(click("#resume"))
	t.await(`document.querySelector("#done")`)
	require.Equal(t, "order-119,order-79,order-39", t.eval(`[...document.querySelectorAll(".key")].map(e => e.textContent)`))
	require.Equal(t, "3 messages", t.text("#matches"))
	t.run(shot("continued"))

	second, closeTab := chromedp.NewContext(t.ctx)
	defer closeTab()
	begin(tab{t.T, second})
	closeTab()
	end()
}
