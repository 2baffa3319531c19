package main

import (
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"
)

// progress is a progress bar with rate and remaining time.
type progress struct {
	app *app
	on  bool
	bar *progressbar.ProgressBar // nil until there is something to show
}

// progress returns a bar that is visible only if standard error is a terminal.
func (a *app) progress() *progress { return &progress{app: a, on: a.terminal} }

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// update shows that done of total bytes are complete.
func (p *progress) update(done, total int64) {
	if !p.on || total <= 0 {
		return
	}
	if p.bar == nil {
		p.bar = progressbar.NewOptions64(total,
			progressbar.OptionSetWriter(p.app.errOut), progressbar.OptionShowBytes(true), progressbar.OptionUseIECUnits(true),
			progressbar.OptionSetPredictTime(true), progressbar.OptionSetWidth(20), progressbar.OptionThrottle(200*time.Millisecond),
			progressbar.OptionUseANSICodes(true), progressbar.OptionClearOnFinish())
	}
	if p.bar.GetMax64() != total {
		p.bar.ChangeMax64(total)
	}
	_ = p.bar.Set64(min(done, total)) // a drawing error does not matter
}

// clear hides the bar until the next update, so that other lines can be printed.
func (p *progress) clear() {
	if p.bar != nil {
		_ = p.bar.Clear()
	}
}

// again resets the bar for the next phase.
func (p *progress) again() {
	p.clear()
	p.bar = nil
}
