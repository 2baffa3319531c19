package bench

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// legend explains the verdicts, if there is a comparison.
func (r *Report) legend() string {
	switch {
	case slices.ContainsFunc(r.Results, func(x Result) bool { return x.Verdict != "" }):
		return verdictLegend
	case slices.ContainsFunc(r.Results, func(x Result) bool { return x.Ratio > 0 }):
		return "One round cannot tell a difference from noise."
	}
	return ""
}

// WriteText writes the report for a terminal. After a tuning, it ends with the settings to paste. benchstat skips all its lines.
func (r *Report) WriteText(w io.Writer) error {
	var b strings.Builder
	paragraph := func(heading, text string) { b.WriteString(tune.Paragraph(heading, names.EscapeControls(text))) }
	for _, a := range r.Answers {
		fmt.Fprintf(&b, "\n%s\n  %s\n", a.Heading, strings.Join(a.Lines, "\n  "))
	}
	b.WriteString("\nMachine\n")
	for _, h := range r.Hosts {
		fmt.Fprintf(&b, "  %s\n", names.EscapeControls(h.String()))
	}
	for _, line := range r.timelines() {
		fmt.Fprintf(&b, "\nIntervals of %s\n%v", names.EscapeControls(line.Name), line.table)
		paragraph("Over time", line.Summary)
	}
	for _, t := range r.tables() {
		if t.Title != "" {
			paragraph("Comparison", t.Title)
		}
		fmt.Fprintf(&b, "\n%v", t)
	}
	if legend := r.legend(); legend != "" {
		paragraph("Noise", legend)
	}
	t := r.Tuning
	if t != nil {
		b.WriteString(tune.NewView(t).Figures())
	}
	for _, warning := range r.Warnings {
		paragraph("Warning", warning)
	}
	if t != nil {
		paragraph("Answer", t.Answer)
		paragraph("Advice", t.Verdict)
		b.WriteString(strings.Join([]string{"", t.Apply.Options, t.Apply.Broker, t.Apply.RocketMQ}, "\n"))
	}
	_, err := io.WriteString(w, strings.TrimPrefix(b.String(), "\n"))
	return err
}
