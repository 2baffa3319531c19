//go:build browser

package browser_test

import (
	"bytes"
	"os"
	"path/filepath"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/test/golden"
)

// checkBenchPage renders a report with cases, a long run and a tuning.
func checkBenchPage(t tab) {
	dir, o := golden.TempDir(t), &bench.Options{SegmentSize: 1 << 20}
	report, err := (&bench.Runner{Dir: dir, Each: 100 * time.Millisecond, Interval: 10 * time.Millisecond}).Measure(t.ctx, o, "append/write=mapped/sync=interval")
	require.NoError(t, err)
	tuned, err := (&bench.Runner{Dir: dir}).Tune(t.ctx, o)
	require.NoError(t, err)
	report.Tuning, report.Warnings = tuned.Tuning, tuned.Warnings
	var page bytes.Buffer
	require.NoError(t, report.WriteHTML(&page))
	file := filepath.Join(dir, "bench.html")
	require.NoError(t, os.WriteFile(file, page.Bytes(), 0o600))

	t.run(chromedp.EmulateViewport(320, 640), dark(true), chromedp.Navigate("file://"+file), chromedp.WaitVisible(chromedp.CSS("main")))
	require.LessOrEqual(t, t.value[int](pageWidth), 320)
	label := t.value[float64](`document.querySelector(".plot text").getBoundingClientRect().height`)
	require.GreaterOrEqual(t, label, 11.0, "the labels of a plot do not shrink")
	require.Equal(t, "rgb(22, 22, 26)", t.eval(background))
	t.run(shot("bench"), dark(false))
}
