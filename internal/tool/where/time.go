package where

import (
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// TimeForms lists the accepted forms of a time, for help texts and errors.
const TimeForms = `"2h ago", yesterday, today, "2026-11-29 20:35" or 20261129203500 in local time, RFC 3339, or seconds or ms since 1970`

// ParseUntil is [ParseTime] for an inclusive upper bound. "today" and "yesterday" then exclude the day that they name,
// so that the range from yesterday until today is exactly one day.
func ParseUntil(s string, now time.Time) (time.Time, error) {
	t, err := ParseTime(s, now)
	if day := normalTime(s); day == "TODAY" || day == "YESTERDAY" {
		t = t.Add(-time.Millisecond)
	}
	return t, err
}

// ParseTime parses any of TimeForms. A time without a zone is in the zone of now. A time before 2000 is refused, because
// it is most likely a number in the wrong unit.
func ParseTime(s string, now time.Time) (time.Time, error) {
	s = normalTime(s)
	t, ok := parseAnyTime(s, now)
	switch {
	case !ok:
		return t, errors.New("use " + TimeForms)
	case t.Year() < 2000:
		return t, fmt.Errorf("that is %s, before the year 2000; use %s", t.UTC().Format(time.RFC3339), TimeForms)
	}
	if elsewhere, _ := parseAnyTime(s, now.In(time.FixedZone("", 1))); !elsewhere.Equal(t) { // s names no zone
		return t, CheckTimeZone()
	}
	return t, nil
}

// CheckForChange refuses a number that ParseTime has taken for a time far in the future. Such a number is mostly a date in a form
// that is not known, such as 2026112920. A search can show that mistake, but a change cannot be taken back.
func CheckForChange(s string, t, now time.Time) error {
	s = normalTime(s)
	_, isDate := parseDigits(s, now.Location())
	if _, err := strconv.ParseFloat(s, 64); err != nil || isDate || t.Before(now.AddDate(1, 0, 0)) {
		return nil
	}
	return fmt.Errorf("as a number since 1970 that is %s, more than a year ahead; use %s", t.UTC().Format(time.RFC3339), TimeForms)
}

// CheckTimeZone returns an error if package time has silently replaced the zone in TZ with UTC.
func CheckTimeZone() error {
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
	if printed, _, ok := strings.Cut(s, " ("); ok && strings.HasSuffix(s, ")") { // the tools print a time with another form of it
		s = printed
	}
	if t, ok := parseDigits(s, now.Location()); ok {
		return t, true
	}
	if n, err := strconv.ParseInt(s, 10, 64); err == nil && n >= maxSeconds {
		return time.UnixMilli(n), true
	}
	if n, err := strconv.ParseFloat(s, 64); err == nil && math.Abs(n) < maxSeconds {
		return time.UnixMilli(int64(math.Round(n * 1000))), true
	}
	if period, ok := strings.CutSuffix(s, "AGO"); ok {
		d, err := ParseDuration(period)
		return now.Add(-d), err == nil && d >= 0
	}
	for back, word := range []string{"TODAY", "YESTERDAY"} {
		if rest, ok := strings.CutPrefix(s, word); ok {
			year, month, day := now.Date() // a day does not always have 24 hours
			s = time.Date(year, month, day-back, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) + rest
		}
	}
	s = ofMqadmin.ReplaceAllString(strings.Replace(s, "#", " ", 1), "$1.$2")
	if rest, ok := strings.CutSuffix(s, " UTC"); ok {
		s = rest + "Z"
	}
	for _, timeOfDay := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04", "T15", ""} {
		for _, zone := range []string{"", "Z07:00", "Z0700", " Z07:00", " Z0700"} {
			if t, err := time.ParseInLocation(time.DateOnly+timeOfDay+zone, s, now.Location()); err == nil {
				return t, true
			}
		}
	}
	return now, s == "NOW"
}

// ofMqadmin matches the end of yyyy-MM-dd#HH:mm:ss:SSS.
var ofMqadmin = regexp.MustCompile(`(\d\d:\d\d:\d\d):(\d{3})$`)

// parseDigits parses yyyyMMddHHmmss, with or without the milliseconds that the names of index files have.
func parseDigits(s string, zone *time.Location) (time.Time, bool) {
	const layout = "20060102150405"
	if len(s) == len(layout)+3 {
		s = s[:len(layout)] + "." + s[len(layout):]
	} else if len(s) != len(layout) {
		return time.Time{}, false
	}
	t, err := time.ParseInLocation(layout, s, zone)
	return t, err == nil && t.Year() >= 2000
}

// ParseDuration is like time.ParseDuration, but also accepts days, spaces and spelled-out units.
func ParseDuration(s string) (time.Duration, error) {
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

func normalTime(s string) string { return strings.ToUpper(strings.Join(strings.Fields(s), " ")) }
