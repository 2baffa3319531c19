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

// checkBenchPage renders a report with a comparison, a long run and a tuning.
func checkBenchPage(t tab) {
	dir := golden.TempDir(t)
	o := &bench.Options{Dirs: []string{dir}, Values: bench.Values{"segment-size": {int64(1 << 20)}}}
	report, err := (&bench.Runner{Each: 100 * time.Millisecond, Interval: 10 * time.Millisecond}).Measure(t.ctx, o, "append/write=mapped/sync=interval")
	require.NoError(t, err)
	tuned, err := (&bench.Runner{Each: time.Millisecond}).Run(t.ctx, o, false)
	require.NoError(t, err)
	o.Dirs, o.Values["writers"] = []string{dir, dir}, []any{int64(1), int64(4)}
	compared, err := (&bench.Runner{Each: 10 * time.Millisecond, Repeat: 2}).Measure(t.ctx, o, "put")
	require.NoError(t, err)
	report.Answers, report.Results, report.Tuning, report.Warnings = tuned.Answers, compared.Results, tuned.Tuning, tuned.Warnings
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
