package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rocketstore/rocketstore/inspect"
)

// timeForms lists the accepted forms of a time, for help texts and errors.
const timeForms = `"2h ago", "2026-11-29 20:35" in local time, RFC 3339, or seconds or ms since 1970`

// timeRangeFlags adds --since and --until.
func timeRangeFlags(cmd *cobra.Command, filter *inspect.Filter) {
	cmd.Flags().Var((*moment)(&filter.Since), "since", "only records stored at or after this time: "+timeForms)
	cmd.Flags().Var((*moment)(&filter.Until), "until", "only records stored at or before this time")
}

// moment is a flag value that holds a time in ms since 1970. The default, 0, means no limit.
type moment int64

// String implements pflag.Value.
func (m *moment) String() string { return strconv.FormatInt(int64(*m), 10) }

// Type implements pflag.Value.
func (m *moment) Type() string { return "time" }

// Set implements pflag.Value.
func (m *moment) Set(s string) error {
	if s == "0" {
		*m = 0
		return nil
	}
	t, err := parseTime(s, time.Now())
	if err == nil {
		*m = moment(t.UnixMilli())
	}
	return err
}

// age is a flag value that holds a period up to now. It accepts a duration, or the time at which the period starts.
type age time.Duration

// String implements pflag.Value.
func (a *age) String() string { return time.Duration(*a).String() }

// Type implements pflag.Value.
func (a *age) Type() string { return "duration" }

// Set implements pflag.Value.
func (a *age) Set(s string) error {
	d, err := parseDuration(s)
	if err != nil {
		if _, err := strconv.ParseFloat(s, 64); err == nil && len(s) < len("946684800") { // too short for seconds since 1970
			return fmt.Errorf("add a unit, such as %sh or %sd", s, s)
		}
		now := time.Now()
		t, err := parseTime(s, now)
		if err != nil {
			return fmt.Errorf("not a duration such as 72h or 3d, and not a valid time: %w", err)
		}
		d = now.Sub(t)
	}
	*a = age(d)
	return nil
}

// parseTime parses any of timeForms. A time without a zone is in the zone of now. A time before 2000 is refused, because
// it is most likely a number in the wrong unit.
func parseTime(s string, now time.Time) (time.Time, error) {
	s = strings.ToUpper(strings.Join(strings.Fields(s), " "))
	t, ok := parseAnyTime(s, now)
	switch {
	case !ok:
		return t, errors.New("use " + timeForms)
	case t.Year() < 2000:
		return t, fmt.Errorf("that is %s, before the year 2000; use %s", t.UTC().Format(time.RFC3339), timeForms)
	}
	if elsewhere, _ := parseAnyTime(s, now.In(time.FixedZone("", 1))); !elsewhere.Equal(t) { // s names no zone
		return t, checkTimeZone()
	}
	return t, nil
}

// checkTimeZone returns an error if package time has silently replaced the zone in TZ with UTC.
func checkTimeZone() error {
	tz := strings.TrimPrefix(os.Getenv("TZ"), ":")
	meansUTC := []string{"", "UTC", "UTC0", "UTC+0", "UTC-0", "/etc/localtime"} // a machine without that file is in UTC
	if time.Local.String() != "UTC" || slices.Contains(meansUTC, tz) {
		return nil
	}
	return fmt.Errorf("cannot load the time zone TZ=%s: set TZ to a name such as Asia/Shanghai or UTC", tz)
}

// maxSeconds separates the two units of a number. In seconds it is the year 5138, and in ms the year 1973.
const maxSeconds = 1e11

// parseAnyTime parses a time in upper case.
func parseAnyTime(s string, now time.Time) (time.Time, bool) {
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && n >= maxSeconds {
		return time.UnixMilli(n), true
	}
	if n, err := strconv.ParseFloat(s, 64); err == nil && math.Abs(n) < maxSeconds {
		return time.UnixMilli(int64(math.Round(n * 1000))), true
	}
	if period, ok := strings.CutSuffix(s, "AGO"); ok {
		d, err := parseDuration(period)
		return now.Add(-d), err == nil && d >= 0
	}
	for _, timeOfDay := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04", ""} {
		for _, zone := range []string{"", "Z07:00", "Z0700", " Z07:00", " Z0700"} {
			if t, err := time.ParseInLocation(time.DateOnly+timeOfDay+zone, s, now.Location()); err == nil {
				return t, true
			}
		}
	}
	return now, s == "NOW"
}

// parseDuration is like time.ParseDuration, but also accepts days, spaces and spelled-out units.
func parseDuration(s string) (time.Duration, error) {
	s = strings.NewReplacer(
		" ", "", "days", "d", "day", "d", "hours", "h", "hour", "h",
		"minutes", "m", "minute", "m", "mins", "m", "min", "m", "seconds", "s", "second", "s",
	).Replace(strings.ToLower(s))
	if days, rest, ok := strings.Cut(s, "d"); ok {
		n, err := strconv.ParseFloat(days, 64)
		if err != nil {
			return 0, err
		}
		s = fmt.Sprintf("%fh%s", n*24, rest)
	}
	return time.ParseDuration(s)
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
		if m, ok := f.Value.(*moment); ok {
			times[f.Name] = *m
		}
	})
	if until := times["until"]; until != 0 && times["since"] > until {
		a.remark("--since is later than --until, so nothing can match")
	}
}

func (a *app) warnIfFuture(flag string, t time.Time) {
	if t.After(time.Now()) {
		a.remark(fmt.Sprintf("--%s is in the future (%s): check the date and the time zone", flag, clock(t.UnixMilli())))
	}
}
