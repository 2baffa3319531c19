package bench

import (
	"context"
	"io"
	"strings"

	"github.com/rocketstore/rocketstore/internal/bench/tune"
)

// Tune is [Runner.Run] without the cases. It compares settings in runs that alternate, and then measures latency at fixed
// rates with the advised ones. That takes 2 GB of the disk and about 135 times Each, or up to thrice that with
// thousands of queues.
func (r *Runner) Tune(ctx context.Context, o *Options) (*Report, error) { return r.run(ctx, o, nil) }

func (r *Report) addTuning(t *tune.Result) {
	r.Tuning, r.Warnings = t, append(r.Warnings, t.Warnings...)
	if !t.Judged {
		return
	}
	why := "Durability is your choice, by --sync (-bench.sync): here " + t.Policy.Price + ". " + costOfWaiting(r.Results)
	r.Advice = []Advice{{Setting: t.Policy.Field, Value: t.Policy.Value, Why: strings.TrimSpace(why)}}
	if s := t.Advised; s.Field != "" {
		r.Advice = append(r.Advice, Advice{Setting: s.Field, Value: s.Value, Why: t.Verdict})
	}
}

// WriteAdvice writes the summary of a long run, the plot and the tables of the tuning, the warnings, the answer and the advice.
// It ends with the settings to paste. benchstat skips all its lines.
func (r *Report) WriteAdvice(w io.Writer) error {
	var b strings.Builder
	for _, line := range r.timelines() {
		b.WriteString(tune.Paragraph("Over time", line.Name+": "+line.Summary))
	}
	t := r.Tuning
	if t != nil {
		b.WriteString(tune.NewView(t).Figures())
	}
	for _, warning := range r.Warnings {
		b.WriteString(tune.Paragraph("Warning", warning))
	}
	if t != nil {
		if len(r.Advice) > 0 {
			b.WriteString(tune.Paragraph(r.Advice[0].Setting, r.Advice[0].Why))
		}
		b.WriteString(tune.Paragraph("Answer", t.Answer))
		b.WriteString(strings.Join([]string{tune.Paragraph("Advice", t.Verdict), t.Apply.Options, t.Apply.Broker, t.Apply.RocketMQ}, "\n"))
	}
	_, err := io.WriteString(w, b.String())
	return err
}
