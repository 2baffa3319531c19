package operate

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/bench"
	"github.com/rocketstore/rocketstore/internal/tool/workload"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// caseFlags choose the cases of a benchmark, and how they run.
type caseFlags struct {
	cases                  []string
	list                   bool
	repeat                 int
	ramp, length, interval time.Duration
}

const (
	// longCase is what --for runs without --case. It uses up credits for throughput and fills a write cache fastest.
	longCase         = "^device/how=direct/op=write/"
	shortestInterval = 10 * time.Millisecond
	mostRounds       = 1000
	mostIntervals    = 100_000
)

func (f *benchFlags) addCaseFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.cases, "case", nil, "run only this case, such as put, or those that match a regular expression; may be repeated")
	cmd.Flags().BoolVar(&f.list, "list", false, "print the chosen cases and the options that they measure, and stop; needs no DIR")
	cmd.Flags().IntVar(&f.repeat, "repeat", 0, "rounds in which all variants run (default 5 in a comparison, or else 1)")
	cmd.Flags().DurationVar(&f.ramp, "ramp", 0, "how long each case runs before it is measured (default: a tenth of its time, at most 2s)")
	cmd.Flags().DurationVar(&f.length, "for", 0, "run each --case this long, with figures over time; without --case, direct writes of 1 MiB")
	cmd.Flags().DurationVar(&f.interval, "interval", 0, "time between the figures of --for (default 1s, adjusted to give 10 to 600 figures)")
}

// checkCombination refuses flags that would have no effect.
func checkCombination(given func(flag string) bool) error {
	for _, rule := range []struct {
		flag     string
		excludes []string
		why      string
	}{
		{"case", []string{"all"}, "chooses the cases"},
		{"for", []string{"each", "repeat", "all"}, "runs each --case once, for that time"},
		{"list", []string{"html", "csv", "save-workload"}, "writes no file"},
		{"save-workload", []string{"body", "queues", "keys"}, "writes a file for you to edit"},
	} {
		for _, other := range rule.excludes {
			if given(rule.flag) && given(other) {
				return fmt.Errorf("--%s %s, so it does not go with --%s: give only one", rule.flag, rule.why, other)
			}
		}
	}
	if given("interval") && !given("for") {
		return errors.New("--interval belongs to a long run: add --for, such as --for 10m")
	}
	return nil
}

// readTimes checks the rounds, the ramp and the times of a long run, and fills in their defaults.
func (f *caseFlags) readTimes(given func(flag string) bool) error {
	if given("repeat") && (f.repeat < 1 || f.repeat > mostRounds) {
		return fmt.Errorf("--repeat is %d: it must be from 1 to %d", f.repeat, mostRounds)
	}
	if f.ramp < 0 {
		return fmt.Errorf("--ramp is %v: it must be 0s or more", f.ramp)
	}
	if given("ramp") && f.ramp == 0 {
		f.ramp = -1
	}
	if !given("for") {
		return nil
	}
	if f.length < 2*shortestInterval {
		return fmt.Errorf("--for is %v: it must be at least %v", f.length, 2*shortestInterval)
	}
	if !given("interval") {
		f.interval = defaultInterval(f.length)
	}
	least, most := max(shortestInterval, f.length/mostIntervals), f.length/2
	if f.interval < least || f.interval > most {
		return fmt.Errorf("--interval is %v: with --for %v it must be from %v to %v", f.interval, f.length, least, most)
	}
	if len(f.cases) == 0 {
		f.cases = []string{longCase}
	}
	return nil
}

// defaultInterval returns a second, or what gives from 10 to 600 intervals.
func defaultInterval(length time.Duration) time.Duration {
	const tenMinutes = 600 * time.Second
	if length < 10*time.Second {
		return max(length/10, shortestInterval)
	}
	return time.Duration((int64(length)-1)/int64(tenMinutes)+1) * time.Second
}

func listCases(a *cli.App, f *benchFlags) error {
	if f.like != "" || f.file != "" {
		f.options.Workload = workload.Default() // only its presence matters for the names
	}
	f.options.Dirs = nil
	cases, err := bench.Select(&f.options, f.patterns()...)
	for i := 0; i < len(cases) && err == nil; i++ {
		if a.JSON {
			err = a.Line(map[string]string{"case": cases[i].Name, "option": cases[i].Option})
		} else {
			_, err = fmt.Fprintf(a.Out, "%-64s  %s\n", cases[i].Name, cases[i].Option)
		}
	}
	return err
}
