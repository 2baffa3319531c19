package bench

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/bench/tune"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

// Goal is what settings are tuned for. The zero value asks how many messages a second the disk takes with p99 under 5 ms,
// while two consumers catch up. Each put waits for the disk.
type Goal struct {
	// Sync is the durability that you need. Advice never changes it. Default rocketstore.SyncGroup.
	Sync rocketstore.SyncPolicy
	// Limit bounds the 99th percentile of a put's latency, counted from when it was due. Default 5 ms, at most 1 s.
	Limit time.Duration
	// Consumers read old messages from the disk meanwhile; negative means none. Default: the workload's lagging groups, or 2.
	Consumers int
	// Writers is how many puts may be under way. Default 64, or 1 under SyncInterval.
	Writers int
	// Rate is the only rate to measure, in messages a second. Default: search for the highest.
	Rate float64
}

// Tuning holds the comparison of settings, the advice as text to paste (Apply), the latencies at fixed rates (Points) and the
// highest rate that met the goal (MaxRate). [Runner.Tune] fills it, with a copy of the Goal.
//
// A Setting has the Field of the store's options, its Value and its Price. A Trial has a Setting, and Peak and P99 for each run. A
// Point has a Rate and the latencies P50, P99 and P999. Apply has the texts Options, Broker and RocketMQ.
//
// Its fields:
//
//	Goal
//	Policy    Setting
//	TimerLate time.Duration // p99 of puts that do nothing; part of every latency
//	TrialRate float64       // the fixed rate at which settings were compared
//	Tried     []Trial       // the defaults, then each candidate
//	Checked   []Trial       // fresh runs: the defaults, then the best candidate
//	Advised   Setting
//	Judged    bool // whether the figures were good enough for advice
//	Verdict   string
//	Apply     Apply
//	Points    []Point // by rate, with the advised settings
//	MaxRate   float64 // the highest rate that met the limit, or 0
//	Answer    string
//	Warnings  []string
type Tuning = tune.Result

// Tune is [Runner.Run] without the cases. It compares settings in runs that alternate, and then measures latency at fixed
// rates with the advised ones. That takes 2 GB of the disk and about 135 times Each, or up to thrice that with
// thousands of queues.
func (r *Runner) Tune(ctx context.Context, o *Options) (*Report, error) { return r.run(ctx, o, nil) }

func (r *Runner) config(o *Options) (c tune.Config, err error) {
	c = tune.Config{Goal: tune.Goal(r.Goal), Dir: r.Dir, Profile: workload.Default(), SegmentSize: o.SegmentSize, Unit: r.Each, Progress: r.Progress}
	if err = c.Check(); err == nil && o.Workload != "" {
		c.Profile, err = workload.Load(o.Workload)
	}
	return c, err
}

func (r *Report) addTuning(t *Tuning) {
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
