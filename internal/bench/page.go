package bench

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"strings"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/tool/style"
)

//go:embed report.html
var page string

// WriteHTML writes the report as one page that loads nothing else.
func (r *Report) WriteHTML(w io.Writer) error {
	t, err := template.New("report").Funcs(template.FuncMap{
		"style":     func() template.CSS { return template.CSS(style.Page + style.Browser) }, //nolint:gosec // files of this module
		"percent":   func(at int) string { return fmt.Sprintf("%.1f%%", 100*float64(at)/plotSize) },
		"breakable": func(name string) []string { return strings.SplitAfter(name, "/") },
		"isText":    isText,
		"stroke":    func(line int) string { return fmt.Sprintf("colour%d dash%d", line%4, line/4%3) },
	}).Parse(page)
	if err != nil {
		return err
	}
	var view *tune.View
	var latency tune.Plot
	if r.Tuning != nil {
		view = tune.NewView(r.Tuning)
		latency = view.Plot(plotSize, plotSize)
	}
	return t.Execute(w, struct {
		*Report
		View      *tune.View
		Latency   tune.Plot
		Timelines []timeline
		Tables    []table
		Legend    string
	}{r, view, latency, r.timelines(), r.tables(), r.legend()})
}
