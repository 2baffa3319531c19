package properties

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Setting is one setting of options O under its name in a .properties file.
type Setting[O any] struct {
	Name string
	// Get returns the value as text. Set reads the value; its error says what is allowed. A setting without Get only
	// supplies the default of another one, and is not printed.
	Get func(o *O) string
	Set func(o *O, value string) error
	// Live means that the setting may be changed while the server runs.
	Live bool
	// Private means that the server does not show the value to clients.
	Private bool
	// YieldsTo names a newer setting that overrides this one wherever it stands in the same text.
	YieldsTo string
}

// Live marks a setting as one that may be changed while the server runs.
func Live[O any](s Setting[O]) Setting[O] {
	s.Live = true
	return s
}

// Private marks a setting as one that clients do not see.
func Private[O any](s Setting[O]) Setting[O] {
	s.Private = true
	return s
}

// ErrRefused means that the value of a property is not allowed, or that it cannot be changed.
var ErrRefused = errors.New("property refused")

// ErrNotLive means in addition that the change needs a restart.
var ErrNotLive = errors.New("cannot be changed while the server runs")

// Refuse returns the error for a refused property. It never shows a password.
func Refuse(pair Pair, err error) error {
	if strings.HasSuffix(pair.Name, "Password") || strings.Contains(pair.Value, "password") {
		pair.Value = "…"
	}
	return fmt.Errorf("line %d: %w: %s = %q: %w", pair.Line, ErrRefused, pair.Name, pair.Value, err)
}

// Apply reads text into o and returns the names that no setting has. Settings that the text does not name keep their
// values. An error names the line, the property, its value and what is allowed. It matches [ErrRefused] or [ErrSyntax].
func Apply[O any](o *O, settings []Setting[O], text string) (unknown []string, err error) {
	pairs, err := Parse(text)
	if err != nil {
		return nil, err
	}
	byName := index(settings)
	pairs = Effective(pairs)
	for _, pair := range pairs {
		switch s := byName[pair.Name]; {
		case s == nil:
			unknown = append(unknown, pair.Name)
		case s.YieldsTo != "" && slices.ContainsFunc(pairs, func(p Pair) bool { return p.Name == s.YieldsTo && p.Value != "" }):
		case strings.ContainsAny(pair.Value, "\t\n\r\f"):
			return unknown, Refuse(pair, errors.New("the value has a tab or a line break; "+backslashAdvice))
		default:
			// As in Java, a number or switch without a value keeps its default.
			if err := s.Set(o, pair.Value); err != nil && pair.Value != "" {
				return unknown, Refuse(pair, err)
			}
		}
	}
	return unknown, nil
}

// Effective returns the pairs that no later pair of the same name overrides.
func Effective(pairs []Pair) (effective []Pair) {
	last := make(map[string]int, len(pairs))
	for i, pair := range pairs {
		last[pair.Name] = i
	}
	for i, pair := range pairs {
		if last[pair.Name] == i {
			effective = append(effective, pair)
		}
	}
	return effective
}

func index[O any](settings []Setting[O]) map[string]*Setting[O] {
	byName := make(map[string]*Setting[O], len(settings))
	for i := range settings {
		byName[settings[i].Name] = &settings[i]
	}
	return byName
}

// Change is Apply for options that are in use: only live settings may change, and unknown names are refused. Any setting
// may be given with the value that it has, because tools send a whole configuration back. After an error, o must not be
// used.
func Change[O any](o *O, settings []Setting[O], text string) error {
	pairs, err := Parse(text)
	if err != nil {
		return err
	}
	byName := index(settings)
	for _, pair := range pairs {
		s := byName[pair.Name]
		switch {
		case s == nil:
			err = errors.New("no such property")
		case s.Live:
			err = s.Set(o, pair.Value)
		case s.Get == nil || s.Get(o) != pair.Value:
			err = ErrNotLive
		}
		if err != nil {
			return Refuse(pair, err)
		}
	}
	return nil
}

// LivePairs returns the properties of a text that may be changed while the server runs. Errors are those of [Parse].
func LivePairs[O any](settings []Setting[O], text string) (live []Pair, err error) {
	pairs, err := Parse(text)
	byName := index(settings)
	for _, pair := range pairs {
		if s := byName[pair.Name]; s != nil && s.Live {
			live = append(live, pair)
		}
	}
	return live, err
}

// Print returns all settings as the text of a .properties file.
func Print[O any](o *O, settings []Setting[O]) string {
	var b []byte
	for _, s := range settings {
		if s.Get != nil {
			b = Append(b, s.Name, s.Get(o))
		}
	}
	return string(b)
}

// PrintFile is like [Print], but leaves a number empty if it is not set and 0 is not allowed. So [Apply] reads the text.
func PrintFile[O any](o *O, settings []Setting[O]) string {
	settings = slices.Clone(settings)
	for i, s := range settings {
		if s.Get != nil && s.Get(o) == "0" && s.Set(new(O), "0") != nil {
			settings[i].Get = func(*O) string { return "" }
		}
	}
	return Print(o, settings)
}

// Text returns a setting with any text as its value.
func Text[O any](name string, field func(*O) *string) Setting[O] {
	return Setting[O]{Name: name, Get: func(o *O) string { return *field(o) }, Set: func(o *O, v string) error {
		*field(o) = v
		return nil
	}}
}

// Bool returns a setting that is true or false. If not is true, the field has the opposite meaning.
func Bool[O any](name string, not bool, field func(*O) *bool) Setting[O] {
	return Setting[O]{Name: name, Get: func(o *O) string { return strconv.FormatBool(*field(o) != not) }, Set: func(o *O, v string) error {
		if v = strings.ToLower(v); v != "true" && v != "false" {
			return errors.New("allowed: true, false")
		}
		*field(o) = (v == "true") != not
		return nil
	}}
}

// Number returns a setting with a whole number between least and most.
func Number[O any, N int | int32 | int64](name string, least, most int64, field func(*O) *N) Setting[O] {
	return Setting[O]{Name: name, Get: func(o *O) string { return strconv.FormatInt(int64(*field(o)), 10) }, Set: func(o *O, v string) error {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < least || n > most || int64(N(n)) != n {
			return fmt.Errorf("allowed: %d to %d", least, most)
		}
		*field(o) = N(n)
		return nil
	}}
}

// Time returns a setting with a time in whole units, up to 10 000 days.
func Time[O any](name string, unit time.Duration, field func(*O) *time.Duration) Setting[O] {
	most := int64(10_000 * 24 * time.Hour / unit)
	return Setting[O]{Name: name, Get: func(o *O) string { return strconv.FormatInt(int64(*field(o)/unit), 10) }, Set: func(o *O, v string) error {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 1 || n > most {
			return fmt.Errorf("allowed: 1 to %d", most)
		}
		*field(o) = time.Duration(n) * unit
		return nil
	}}
}

// Port returns a setting with a port to listen on, where 0 means any port. The field then holds a negative number, because
// its zero value means the default port.
func Port[O any](name string, field func(*O) *int) Setting[O] {
	return Setting[O]{Name: name, Get: func(o *O) string { return strconv.Itoa(max(*field(o), 0)) }, Set: func(o *O, v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < 0 || n > 65535 {
			return errors.New("allowed: 0 (any) to 65535")
		}
		*field(o) = n
		if n == 0 {
			*field(o) = -1
		}
		return nil
	}}
}

// Ignored returns a setting that accepts the allowed values and changes nothing. Other values are refused.
func Ignored[O any](name string, allowed ...string) Setting[O] {
	return Setting[O]{Name: name, Get: func(*O) string { return allowed[0] }, Set: func(_ *O, v string) error {
		if slices.ContainsFunc(allowed, func(a string) bool { return strings.EqualFold(a, v) }) {
			return nil
		}
		return fmt.Errorf("allowed: %s", cmp.Or(strings.Join(allowed, ", "), "nothing"))
	}}
}
