//go:build browser

package browser_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/bench"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// checkBenchPage renders a report with cases, a long run and a tuning.
func checkBenchPage(ctx context.Context, t *testing.T) {
	dir, o := golden.TempDir(t), &bench.Options{SegmentSize: 1 << 20}
	report, err := (&bench.Runner{Dir: dir, Each: 100 * time.Millisecond, Interval: 10 * time.Millisecond}).Measure(ctx, o, "append/write=mapped/sync=interval")
	require.NoError(t, err)
	tuned, err := (&bench.Runner{Dir: dir}).Tune(ctx, o)
	require.NoError(t, err)
	report.Tuning, report.Warnings = tuned.Tuning, tuned.Warnings
	var page bytes.Buffer
	require.NoError(t, report.WriteHTML(&page))
	file := filepath.Join(dir, "bench.html")
	require.NoError(t, os.WriteFile(file, page.Bytes(), 0o600))

	var wide, label float64
	var night string
	require.NoError(t, chromedp.Run(ctx,
		chromedp.EmulateViewport(320, 640), dark(true), chromedp.Navigate("file://"+file), chromedp.WaitVisible("main", chromedp.ByQuery),
		chromedp.Evaluate(`document.documentElement.scrollWidth`, &wide),
		chromedp.Evaluate(`document.querySelector(".plot text").getBoundingClientRect().height`, &label),
		chromedp.Evaluate(background, &night), shot("bench"), dark(false)))
	require.LessOrEqual(t, wide, 320.0)
	require.GreaterOrEqual(t, label, 11.0, "the labels of a plot do not shrink")
	require.Equal(t, "rgb(22, 22, 26)", night)
}
