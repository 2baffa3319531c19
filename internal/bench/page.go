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
		"style":      func() template.CSS { return template.CSS(style.Page + style.Browser) }, //nolint:gosec // files of this module
		"percent":    func(at int) string { return fmt.Sprintf("%.1f%%", 100*float64(at)/plotSize) },
		"percentile": tune.Percentile,
		"perSecond":  tune.PerSecond,
		"breakable":  func(name string) []string { return strings.SplitAfter(name, "/") },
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
		Groups    []barGroup
		Lines     [][2]string
	}{r, view, latency, r.timelines(), r.barGroups(), append([][2]string{{"cpu", r.Host.CPU}}, r.Host.Lines()...)})
}

// barGroup holds the cases of one group.
type barGroup struct {
	Name string
	Bars []bar
}

// bar is the row of one case.
type bar struct {
	Result
	Label string
	Width float64 // of 100
}

// length returns what the bar shows: the bytes a second, or else the operations.
func (b bar) length() float64 {
	if b.Bytes > 0 {
		return b.Bytes
	}
	return b.Rate
}

func (r *Report) barGroups() []barGroup {
	var all []barGroup
	for _, x := range r.Results {
		if x.Refused != "" {
			continue
		}
		name, label, _ := strings.Cut(x.Name, "/")
		if len(all) == 0 || all[len(all)-1].Name != name {
			all = append(all, barGroup{Name: name})
		}
		g := &all[len(all)-1]
		g.Bars = append(g.Bars, bar{Result: x, Label: label})
	}
	for _, g := range all {
		longest := 1.0
		for _, b := range g.Bars {
			longest = max(longest, b.length())
		}
		for i, b := range g.Bars {
			g.Bars[i].Width = 100 * b.length() / longest
		}
	}
	return all
}
