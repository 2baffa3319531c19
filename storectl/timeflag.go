package main

import (
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/where"
)

// timeForms lists the accepted forms of a time, for help texts and errors.
const timeForms = where.TimeForms

// timeRangeFlags adds --since and --until.
func timeRangeFlags(cmd *cobra.Command, filter *inspect.Filter) {
	cmd.Flags().Var((*moment)(&filter.Since), "since", "only records stored at or after this time: "+timeForms)
	cmd.Flags().Var(lastMoment{(*moment)(&filter.Until)}, "until", "only records stored at or before this time; today and yesterday end the range before that day")
}

// moment is a flag value that holds a time in ms since 1970. The default, 0, means no limit.
type moment int64

// String implements pflag.Value.
func (m *moment) String() string { return strconv.FormatInt(int64(*m), 10) }

// Type implements pflag.Value.
func (m *moment) Type() string { return "time" }

// Set implements pflag.Value.
func (m *moment) Set(s string) error { return m.parse(s, where.ParseTime) }

func (m *moment) parse(s string, parse func(string, time.Time) (time.Time, error)) error {
	if s == "0" {
		*m = 0
		return nil
	}
	t, err := parse(s, time.Now())
	if err == nil {
		*m = moment(t.UnixMilli())
	}
	return err
}

// lastMoment is a moment that ends a range.
type lastMoment struct{ *moment }

// Set implements pflag.Value.
func (m lastMoment) Set(s string) error { return m.parse(s, where.ParseUntil) }

// age is a flag value that holds a period up to now. It accepts a duration, or the time at which the period starts.
type age time.Duration

// String implements pflag.Value.
func (a *age) String() string { return time.Duration(*a).String() }

// Type implements pflag.Value.
func (a *age) Type() string { return "duration" }

// Set implements pflag.Value.
func (a *age) Set(s string) error {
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
	*a = age(d)
	return nil
}

// warnOfFutureStart points out a --since or --time that no stored message is likely to match.
func (a *app) warnOfFutureStart(cmd *cobra.Command) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if f.Name != "since" && f.Name != "time" {
			return
		}
		switch v := f.Value.(type) {
		case *moment:
			a.warnIfFuture(f.Name, time.UnixMilli(int64(*v)))
		case *age:
			if *v < 0 {
				a.warnIfFuture(f.Name, time.Now().Add(time.Duration(*v).Abs()))
			}
		}
	})
}

// warnOfEmptyRange points out a --since that is later than --until.
func (a *app) warnOfEmptyRange(cmd *cobra.Command) {
	times := make(map[string]moment)
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch m := f.Value.(type) {
		case *moment:
			times[f.Name] = *m
		case lastMoment:
			times[f.Name] = *m.moment
		}
	})
	if until := times["until"]; until != 0 && times["since"] > until {
		a.remark("--since is later than --until, so nothing can match")
	} else if until != 0 && times["since"] == until && until%moment(time.Minute.Milliseconds()) == 0 {
		a.remark("--since equals --until, so only that millisecond can match; a date means the midnight that begins it")
	}
}

func (a *app) warnIfFuture(flag string, t time.Time) {
	if t.After(time.Now()) {
		a.remark(fmt.Sprintf("--%s is in the future (%s): check the date and the time zone", flag, clock(t.UnixMilli())))
	}
}
