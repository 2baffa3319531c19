//go:build browser

package browser_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	cdp "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/reporttest"
)

func checkWidths(t tab, address string) {
	for name, target := range map[string]string{
		"overview": "/", "messages": "/messages?topic=Orders", "columns": "/messages?q=张伟&column=body.amount,body.user.name",
		"empty": "/messages?topic=Order", "mistake": "/messages?column=amount", "record": "/record?offset=0",
		"topics": "/topics", "groups": "/groups", "group": "/group?name=billing", "pending": "/pending",
		"records": "/records", "queues": "/queues", "queue": "/queue?topic=Orders", "transactions": "/transactions",
		"files": "/hex", "hex": "/hex?file=commitlog/00000000000000000000",
	} {
		t.run(chromedp.Navigate(address + target))
		require.True(t, name == "mistake" || strings.HasPrefix(t.text(".command code"), "storectl "), name)
		t.eval(`document.querySelector(".toggle")?.click()`)
		t.fits(name)
	}
}

// fits checks that the page scrolls sideways in neither a narrow nor a wide window.
func (t tab) fits(name string) {
	for _, width := range []int64{320, 1200} {
		t.run(chromedp.EmulateViewport(width, 700), shot(fmt.Sprint(name, "-", width)))
		require.Equal(t, "true", t.eval(fmt.Sprint("document.documentElement.scrollWidth <= ", width)), "%s at %d", name, width)
	}
}

func checkResults(t tab, address string) {
	t.run(chromedp.Navigate(address + "/messages?topic=Orders"))
	t.load(click(`.offers a[href*="user.name"]`))
	require.Equal(t, reporttest.Formula, t.text(".cell"))
	t.search("张伟")
	require.Equal(t, "张伟", t.text(".cell"))

	const isOpen = `document.querySelector(".detail").checkVisibility()`
	t.run(click(".cell"))
	require.Equal(t, "true", t.eval(isOpen))
	require.Contains(t, t.text(".detail pre"), `"name": "张伟"`)
	t.run(chromedp.KeyEvent("jo"))
	require.Equal(t, "false", t.eval(isOpen))

	dir := t.TempDir()
	downloads := cdp.SetDownloadBehaviorParams{Behavior: cdp.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir}
	t.run(command(cdp.SetDownloadBehavior, downloads), click(`a[href^="./messages.csv"]`))
	require.Eventually(t, func() bool {
		b, err := os.ReadFile(filepath.Join(dir, "messages.csv"))
		return err == nil && strings.Count(string(b), ",张伟\r\n") == 20
	}, time.Minute, 20*time.Millisecond)

	t.load(click("th a"))
	require.Contains(t, t.text(".preview"), "张伟")
}
