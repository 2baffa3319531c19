package operate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/schollz/progressbar/v3"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// benchProgress tells on standard error how long the bench will take, and how far it is.
type benchProgress struct {
	app          *cli.App
	length       time.Duration
	began, shown time.Time
	bar          *progressbar.ProgressBar // nil unless a terminal shows it
}

func (p *benchProgress) announce(what string, length time.Duration) {
	p.length, p.began, p.shown = max(length.Round(time.Second), time.Second), time.Now(), time.Now()
	p.app.Remark(fmt.Sprintf("measuring %s; this takes about %v", what, p.length))
	if p.app.ErrTerminal && !p.app.JSON {
		p.bar = progressbar.NewOptions(-1, progressbar.OptionSetWriter(p.app.Err), progressbar.OptionClearOnFinish(),
			progressbar.OptionSetSpinnerChangeInterval(0), progressbar.OptionSetElapsedTime(false))
	}
}

// show redraws one line on a terminal, and prints a line every ten seconds elsewhere.
func (p *benchProgress) show(what string) {
	text := fmt.Sprintf("%v of about %v: %s", time.Since(p.began).Round(time.Second), p.length, what)
	if time.Since(p.began) > p.length+time.Second {
		text = fmt.Sprintf("%v, longer than expected: %s", time.Since(p.began).Round(time.Second), what)
	}
	switch since := time.Since(p.shown); {
	case p.bar != nil && since >= 200*time.Millisecond:
		p.bar.Describe(fmt.Sprintf("%-74.74s", text))
		_ = p.bar.Add(1) // a drawing error does not matter
	case since >= 10*time.Second:
		p.app.Remark(text)
	default:
		return
	}
	p.shown = time.Now()
}

func (p *benchProgress) clear() {
	if p.bar != nil {
		_ = p.bar.Finish() // a drawing error does not matter
	}
}

func benchReport(a *cli.App, r *bench.Report) error {
	if !a.JSON {
		return r.WriteText(a.Out)
	}
	for _, h := range r.Hosts {
		a.RemarkJSON(map[string]any{"host": h, "began": r.Began})
	}
	for _, w := range r.Warnings {
		a.RemarkJSON(map[string]any{"warning": w})
	}
	errs := []error{jsonLines(a, "answer", r.Answers), jsonLines(a, "interval", r.Intervals)}
	for _, x := range r.Results {
		errs = append(errs, a.Line(x))
	}
	if r.Tuning != nil {
		errs = append(errs, a.Line(map[string]any{"tuning": r.Tuning}))
	}
	return cmp.Or(errs...)
}

// jsonLines prints each item under a key.
func jsonLines[T any](a *cli.App, key string, all []T) error {
	for _, x := range all {
		if err := a.Line(map[string]T{key: x}); err != nil {
			return err
		}
	}
	return nil
}

// saveReport does nothing if the name is empty.
func saveReport(name string, write func(io.Writer) error) error {
	if name == "" {
		return nil
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
