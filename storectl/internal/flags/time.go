package flags

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/internal/tool/where"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// AddTimeRange adds --since and --until.
func AddTimeRange(cmd *cobra.Command, since, until *int64) {
	cmd.Flags().Var((*Time)(since), "since", "only records stored at or after this time: "+where.TimeForms)
	cmd.Flags().Var(endTime{(*Time)(until)}, "until", "only records stored at or before this time; today and yesterday end the range before that day")
}

// TimeRange returns the values of a verb's --since and --until. Each is 0 if it is not given, or if the verb has no such flag.
func TimeRange(cmd *cobra.Command) (since, until int64) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if t, ok := f.Value.(*Time); ok && f.Name == "since" {
			since = int64(*t)
		} else if t, ok := f.Value.(endTime); ok && f.Name == "until" {
			until = int64(*t.Time)
		}
	})
	return since, until
}

// Time is a flag value that holds a time in ms since 1970. The default, 0, means no limit.
type Time int64

// String implements pflag.Value.
func (m *Time) String() string { return strconv.FormatInt(int64(*m), 10) }

// Type implements pflag.Value.
func (m *Time) Type() string { return "time" }

// Set implements pflag.Value.
func (m *Time) Set(s string) error { return m.parse(s, where.ParseTime) }

func (m *Time) parse(s string, parse func(string, time.Time) (time.Time, error)) error {
	if s == "0" {
		*m = 0
		return nil
	}
	t, err := parse(s, time.Now())
	if err == nil {
		*m = Time(t.UnixMilli())
	}
	return err
}

// endTime is a moment that ends a range.
type endTime struct{ *Time }

// Set implements pflag.Value.
func (m endTime) Set(s string) error { return m.parse(s, where.ParseUntil) }

// Age is a flag value that holds a period up to now. It accepts a duration, or the time at which the period starts.
type Age time.Duration

// String implements pflag.Value.
func (a *Age) String() string { return time.Duration(*a).String() }

// Type implements pflag.Value.
func (a *Age) Type() string { return "duration" }

// Set implements pflag.Value.
func (a *Age) Set(s string) error {
	d, err := where.ParseDuration(s)
	if err != nil {
		if _, err := strconv.ParseFloat(s, 64); err == nil && len(s) < len("946684800") { // too short for seconds since 1970
			return fmt.Errorf("add a unit, such as %sh or %sd", s, s)
		}
		now := time.Now()
		t, err := where.ParseTime(s, now)
		if err != nil {
			return fmt.Errorf("not a duration such as 72h or 3d, and not a valid time: %w", err)
		}
		d = now.Sub(t)
	}
	*a = Age(d)
	return nil
}

// warnOfFutureStart points out a --since or --time that no stored message is likely to match.
func warnOfFutureStart(a *cli.App, cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "since" && f.Name != "time" {
			return
		}
		switch v := f.Value.(type) {
		case *Time:
			WarnIfFuture(a, f.Name, time.UnixMilli(int64(*v)))
		case *Age:
			if *v < 0 {
				WarnIfFuture(a, f.Name, time.Now().Add(time.Duration(*v).Abs()))
			}
		}
	})
}

// warnOfEmptyRange points out a --since that is later than --until.
func warnOfEmptyRange(a *cli.App, cmd *cobra.Command) {
	since, until := TimeRange(cmd)
	if until != 0 && since > until {
		a.Remark("--since is later than --until, so nothing can match")
	} else if until != 0 && since == until && until%time.Minute.Milliseconds() == 0 {
		a.Remark("--since equals --until, so only that millisecond can match; a date means the midnight that begins it")
	}
}

// WarnIfFuture points out a flag whose time has not come yet.
func WarnIfFuture(a *cli.App, flag string, t time.Time) {
	if t.After(time.Now()) {
		a.Remark(fmt.Sprintf("--%s is in the future (%s): check the date and the time zone", flag, cli.Clock(t.UnixMilli())))
	}
}
