package cli

import (
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/rocketstore/rocketstore"
)

// Progress is a progress bar with rate and remaining time.
type Progress struct {
	app   *App
	on    bool
	phase string
	bar   *progressbar.ProgressBar // nil until there is something to show
}

// Progress returns a bar that is visible only if standard error is a terminal.
func (a *App) Progress() *Progress { return &Progress{app: a, on: a.ErrTerminal} }

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Update shows that done of total bytes are complete.
func (p *Progress) Update(done, total int64) {
	if !p.on || total <= 0 {
		return
	}
	if p.bar == nil {
		p.bar = progressbar.NewOptions64(total,
			progressbar.OptionSetWriter(p.app.Err), progressbar.OptionShowBytes(true), progressbar.OptionUseIECUnits(true),
			progressbar.OptionSetPredictTime(true), progressbar.OptionSetWidth(20), progressbar.OptionThrottle(200*time.Millisecond),
			progressbar.OptionUseANSICodes(true), progressbar.OptionClearOnFinish())
	}
	if p.bar.GetMax64() != total {
		p.bar.ChangeMax64(total)
	}
	_ = p.bar.Set64(min(done, total)) // a drawing error does not matter
}

// Clear hides the bar until the next update, so that other lines can be printed.
func (p *Progress) Clear() {
	if p.bar != nil {
		_ = p.bar.Clear()
	}
}

// UpdatePhase is Update for work in phases. Each phase starts the bar again.
func (p *Progress) UpdatePhase(phase string, done, total int64) {
	if phase != p.phase {
		p.Clear()
		p.phase, p.bar = phase, nil
	}
	p.Update(done, total)
}

// WatchRecovery shows the progress of recovery on a terminal. The caller clears the bar.
func WatchRecovery(a *App, o *rocketstore.Options) *Progress {
	bar := a.Progress()
	o.Recovery.Progress = bar.UpdatePhase
	return bar
}
