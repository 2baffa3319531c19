//go:build browser

package browser_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// step is an action without a result.
type step = chromedp.Action[chromedp.Void]

// command sends one command of the browser's protocol.
func command[P, R any](c cdp.Command[P, R], params P) step {
	return chromedp.Func(func(ctx context.Context, target *chromedp.Target) error {
		_, err := cdp.Call(ctx, target, c, params)
		return err
	})
}

func script(text string) step { return chromedp.Evaluate[chromedp.Void](text) }

func click(selector string) step {
	return script(fmt.Sprintf("document.querySelector(%q).click()", selector))
}

// tab drives one tab of the browser.
type tab struct {
	*testing.T
	ctx context.Context
}

func (t tab) run(steps ...step) {
	t.Helper()
	require.NoError(t, chromedp.Do(t.ctx, steps...))
}

// load runs steps that lead to another page, and waits until that is complete.
func (t tab) load(steps ...step) {
	t.Helper()
	_, err := chromedp.RunResponse(t.ctx, steps...)
	require.NoError(t, err)
}

func (t tab) value[T any](expression string) T {
	t.Helper()
	result, err := chromedp.Run(t.ctx, chromedp.Evaluate[T](expression))
	require.NoError(t, err)
	return result
}

func (t tab) eval(expression string) string {
	t.Helper()
	return t.value[string]("String(" + expression + ")")
}

// await waits until a condition holds, on a page that may be loading or about to be replaced.
func (t tab) await(condition string) {
	t.Helper()
	for holds := false; !holds; {
		require.NoError(t, t.ctx.Err(), condition)
		holds, _ = chromedp.Run(t.ctx, chromedp.Evaluate[bool]("Boolean("+condition+")")) // it fails between two pages
		time.Sleep(20 * time.Millisecond)
	}
}

func (t tab) text(selector string) string {
	t.Helper()
	return t.eval(fmt.Sprintf("document.querySelector(%q)?.textContent", selector))
}

func (t tab) search(q string) {
	t.Helper()
	// KeyEvent types even if the page prevents it.
	slash := command(input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: input.DispatchKeyEventTypeKeyDown, Key: "/", Text: "/"})
	words := command(input.InsertText, input.InsertTextParams{Text: q})
	t.load(script("document.activeElement.blur()"), slash, words, chromedp.KeyEvent(kb.Enter))
}
