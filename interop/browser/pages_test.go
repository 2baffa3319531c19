//go:build browser

package browser_test

import (
	"context"
	"flag"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/internal/test/reporttest"
	"github.com/rocketstore/rocketstore/report"
)

var shots = flag.String("shots", "", "folder to put screenshots in")

// browser starts Chromium without a window.
func browser(t *testing.T) context.Context {
	t.Helper()
	var program string
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			program = found
			break
		}
	}
	require.NotEmpty(t, program, "the tests with the tag browser need Chromium")
	o := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.NoSandbox, chromedp.Flag("disable-dev-shm-usage", true), chromedp.UserDataDir(profile(t)),
		chromedp.Flag("disable-component-update", true), chromedp.StartTimeout(2*time.Minute))
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, o...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	require.NoError(t, chromedp.Do(ctx))
	return ctx
}

// profile returns a directory for the browser. The cleanup retries, because the browser keeps writing while it
// exits.
func profile(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "rocketstore-browser-")
	require.NoError(t, err)
	t.Cleanup(func() {
		require.Eventually(t, func() bool { return os.RemoveAll(dir) == nil }, time.Minute, 50*time.Millisecond)
	})
	return dir
}

// shot keeps a screenshot when they are asked for.
func shot(name string) step {
	return chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		if *shots == "" {
			return nil
		}
		b, err := chromedp.FullScreenshot(100)(ctx, target)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(*shots, name+".png"), b, 0o600)
	})
}

// dark asks for dark colours, or light ones.
func dark(on bool) step {
	value := "light"
	if on {
		value = "dark"
	}
	features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: value}}
	return command(emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features})
}

const (
	background = `getComputedStyle(document.body).backgroundColor`
	pageWidth  = `document.documentElement.scrollWidth`
)

// serve returns the address of a server, with its token and without the last slash.
func serve(t *testing.T, pages *report.Server) string {
	s := httptest.NewServer(pages)
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections)
	return s.URL + strings.TrimSuffix(pages.Path(), "/")
}

// One browser for all: it takes seconds to start.
func TestPagesInABrowser(t *testing.T) {
	ctx := browser(t)
	live := serve(t, reporttest.Server(t, golden.Unpack(t, "rocketmq-3.1.4/rebuilt")))
	bad := serve(t, reporttest.Server(t, reporttest.EvilStore(t)))
	file := filepath.Join(golden.TempDir(t), "page.html")
	require.NoError(t, os.WriteFile(file, []byte(reporttest.Page(t, golden.Unpack(t, "rocketmq-4.9.7/clean"))), 0o600))
	var asked []string
	require.NoError(t, chromedp.Listen(ctx, func(event any) {
		if e, ok := event.(*network.EventRequestWillBeSent); ok {
			asked = append(asked, e.Request.URL)
		}
	}))
	tab{t, ctx}.run(command(network.Enable, network.EnableParams{}))

	t.Run("the file stands alone and has colours for light and dark", func(t *testing.T) {
		asked = nil
		page := tab{t, ctx}
		page.run(chromedp.EmulateViewport(1200, 900), dark(false), chromedp.Navigate("file://"+file), chromedp.WaitVisible("#findings"))
		require.Equal(t, "rgb(255, 255, 255)", page.eval(background))
		page.run(shot("light"), dark(true))
		require.Equal(t, "rgb(22, 22, 26)", page.eval(background))
		page.run(shot("dark"), dark(false))
		require.NotEmpty(t, asked)
		for _, u := range asked {
			require.True(t, strings.HasPrefix(u, "file://"), u)
		}
	})
	t.Run("a narrow window scrolls no page sideways", func(t *testing.T) {
		page := tab{t, ctx}
		for _, target := range []string{"/", "/messages", "/records", "/record?offset=0", "/queues", "/hex?file=commitlog/00000000000000000000&offset=0", "/transactions"} {
			page.run(chromedp.EmulateViewport(320, 640), chromedp.Navigate(live+target), chromedp.WaitVisible("#main"))
			require.LessOrEqual(t, page.value[int](pageWidth), 320, target)
		}
	})
	t.Run("the report of the bench fits a narrow window", func(t *testing.T) { checkBenchPage(tab{t, ctx}) })
	t.Run("the keyboard alone leads from the report to a record", func(t *testing.T) {
		page := tab{t, ctx}
		page.run(chromedp.Navigate(live), chromedp.WaitVisible("#main"), chromedp.KeyEvent(kb.Tab))
		require.Equal(t, "Skip to content", page.eval(`document.activeElement.textContent`))
		page.run(chromedp.KeyEvent(strings.Repeat(kb.Tab, 5)))
		require.Equal(t, "solid", page.eval(`getComputedStyle(document.activeElement).outlineStyle`))
		page.load(chromedp.KeyEvent(kb.Enter))
		require.Equal(t, "Messages", page.eval(`document.title`))
		page.run(chromedp.KeyEvent("j"))
		page.load(chromedp.KeyEvent(kb.Enter))
		require.Contains(t, page.eval(`document.title`), "Record at ")
	})
	t.Run("text that looks like HTML stays text", func(t *testing.T) { checkMarkup(tab{t, ctx}, bad) })
	day := serve(t, reporttest.Server(t, reporttest.BadDayStore(t)))
	t.Run("each page has a command, and fits wide and narrow windows", func(t *testing.T) { checkWidths(tab{t, ctx}, day) })
	t.Run("the first page of a damaged store", func(t *testing.T) {
		s := serve(t, reporttest.Server(t, golden.Unpack(t, "rocketmq-4.9.7/abort-badcrc")))
		page := tab{t, ctx}
		page.run(chromedp.Navigate(s))
		page.fits("damaged")
		require.Equal(t, "Not healthy: 1 error, 0 warnings.", page.text(".verdict"))
	})
	t.Run("columns, open rows and downloads", func(t *testing.T) { checkResults(tab{t, ctx}, day) })
	t.Run("local time is a choice that is remembered", func(t *testing.T) { checkZone(tab{t, ctx}, day) })
	t.Run("the live page follows a writer, also after a cut", func(t *testing.T) { checkLive(tab{t, ctx}) })
	t.Run("many live tabs hang no other page", func(t *testing.T) { checkManyLiveTabs(tab{t, ctx}, day) })
	t.Run("after Back, the inputs match the results", func(t *testing.T) { checkBack(tab{t, ctx}, day) })
	shop := reporttest.ShopStore(t)
	t.Run("search", func(t *testing.T) { checkSearch(tab{t, ctx}, shop) })
	t.Run("stopping or closing ends the search", func(t *testing.T) { checkStop(tab{t, ctx}, shop) })
}
