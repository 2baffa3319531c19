package look

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/check"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/verdict"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// checkOutput prints the result of a check. As text, the findings wait for the verdict, which comes first.
type checkOutput struct {
	a       *cli.App
	all     bool // it prints the findings of severity info too
	hold    int  // the most findings that may wait
	held    []finding.Finding
	summary finding.Summary
}

// maxHeld bounds the memory of the findings that wait.
const maxHeld = 100_000

// add counts a finding, and prints it now or later.
func (o *checkOutput) add(f finding.Finding) error {
	o.summary.Add(f)
	if f.Severity != finding.Info {
		o.a.Found(f)
	} else if !o.all {
		return nil
	}
	if o.a.JSON {
		return o.a.Line(struct {
			Finding finding.Finding `json:"finding"`
		}{f})
	}
	o.held = append(o.held, f)
	if len(o.held) > o.hold {
		o.printFindings()
	}
	return nil
}

// printFindings prints the findings that wait, the worst first.
func (o *checkOutput) printFindings() {
	slices.SortStableFunc(o.held, func(x, y finding.Finding) int { return worstFirst(x.Severity, y.Severity) })
	for _, f := range o.held {
		fmt.Fprintln(o.a.Out, o.a.FindingLine(f))
		if f.Expected != "" || f.Found != "" {
			fmt.Fprintln(o.a.Out, "    expected", cli.Printable(cmp.Or(f.Expected, "-")+", found "+cmp.Or(f.Found, "-")))
		}
	}
	o.held = o.held[:0]
}

func worstFirst(x, y finding.Severity) int {
	order := []finding.Severity{finding.Error, finding.Warning, finding.Info}
	return cmp.Compare(slices.Index(order, x), slices.Index(order, y))
}

// finish prints the verdict, the loss, the advice, the findings, and what was checked.
func (o *checkOutput) finish(d *read.Dir, s *check.Stats, began time.Time) error {
	o.summary.Loses = s.Loss.Possible()
	problems := o.summary.Problems(d.Store)
	v := verdict.Of(s, problems, o.a.Status() == cli.StatusTrouble, d.Store)
	if o.a.JSON {
		return o.a.Line(struct {
			Summary *check.Stats      `json:"summary"`
			Kinds   []finding.Problem `json:"kinds"`
			Verdict verdict.State     `json:"verdict"`
			At      int64             `json:"at"` // when the check began, ms
		}{s, problems, v.State, began.UnixMilli()})
	}
	fmt.Fprintln(o.a.Out, o.a.Colour(severityOf(v.State), v.Headline))
	for _, l := range v.Losses {
		o.say(l.Severity, l.Label, "%s", l.Text)
		for _, text := range l.Details {
			o.say("", "", "  %s", text)
		}
	}
	o.printSteps(v.Steps)
	o.printKinds(problems)
	o.printFindings()
	o.printChecked(s)
	o.say(severityOf(v.State), "verdict", "%s", v.Tally) // the first line may have left the screen, and scripts read the last
	return nil
}

func severityOf(s verdict.State) finding.Severity {
	switch s {
	case verdict.Healthy:
		return cli.Good
	case verdict.Unknown:
		return finding.Warning
	}
	return finding.Error
}

func (o *checkOutput) say(s finding.Severity, label, format string, args ...any) {
	fmt.Fprintln(o.a.Out, o.a.Colour(s, fmt.Sprintf("%-13s", label)), cli.Printable(fmt.Sprintf(format, args...)))
}

func (o *checkOutput) printSteps(steps []verdict.Step) {
	for i, step := range steps {
		o.say("", "to do:", "%d. %s", i+1, step.Todo)
		for _, p := range step.Problems {
			o.say("", "", "   for: %s", p.Kind)
		}
	}
}

// maxKinds keeps findings of severity info from filling the screen.
const maxKinds = 8

// printKinds prints what each kind of finding means, the worst first.
func (o *checkOutput) printKinds(problems []finding.Problem) {
	slices.SortStableFunc(problems, func(x, y finding.Problem) int { return worstFirst(x.Severity, y.Severity) })
	for i, p := range problems {
		if i >= maxKinds && p.Severity == finding.Info {
			o.say("", "", "and %d more kinds", len(problems)-i)
			return
		}
		o.say(p.Severity, string(p.Severity), "%s (%d): %s", p.Kind, p.Count, p.Means)
	}
}

func (o *checkOutput) printChecked(s *check.Stats) {
	say := func(label, format string, args ...any) { o.say("", label, format, args...) }
	stopped := "stopped cleanly"
	if !s.Clean {
		stopped = "not stopped cleanly, or running"
	}
	say("store", "line %s, %s", s.Line, stopped)
	damaged := fmt.Sprintf("%d damaged", s.Damaged)
	if s.PassedOver > 0 {
		damaged = fmt.Sprintf("damaged ranges skipped: %d", s.PassedOver)
		if s.WrongCRC > 0 {
			damaged = fmt.Sprintf("%d damaged, %s", s.WrongCRC, damaged)
		}
	}
	say("commit log", "%d to %d, %d records (%s)", s.LogStart, s.LogEnd, s.Records, damaged)
	if s.Unsealed > 0 {
		say("seals", "%d records have no seal, so only their bodies have a checksum", s.Unsealed)
	}
	say("queues", "%d queues, %d units, %d extension units", s.Queues, s.Units, s.ExtUnits)
	say("index", "%d files, %d entries", s.IndexFiles, s.Entries)
	if s.StateRecords+s.RedoUnits > 0 {
		say("transactions", "%d state records, %d redo units", s.StateRecords, s.RedoUnits)
	}
	if s.Compacted > 0 {
		say("compaction", "%d records", s.Compacted)
	}
	if s.Tiered > 0 {
		say("tiered", "%d records", s.Tiered)
	}
}
