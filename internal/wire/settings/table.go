// Package settings sorts the settings of RocketMQ's broker and name server into those that are applied, those that are
// harmless here, and promises that we do not keep. A server lists the first kind itself, and table.txt has the rest.
// The package also reads settings from the environment.
//
// To support a setting, add it to the server's properties and delete it from table.txt. For a new release
// of RocketMQ, run testdata/Defaults.java; the tests then name the lines that are missing.
package settings

import (
	"cmp"
	_ "embed" // for the table
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/rocketstore/rocketstore/internal/text/properties"
)

//go:embed table.txt
var tableText string

// Kind is what a server does with a setting.
type Kind string

// The kinds of settings. The head of table.txt explains them.
const (
	Unknown  Kind = ""
	Applied  Kind = "applied"
	Alias    Kind = "alias"
	Harmless Kind = "harmless"
	Refused  Kind = "refused"
)

// Entry is one line of the table.
type Entry struct {
	Kind Kind
	// Values holds RocketMQ's defaults. For an alias, it holds the name of the applied setting.
	Values []string
	// Advice names the way that works here.
	Advice string
}

// isDefault reports whether a value asks for nothing beyond RocketMQ's default.
func (e Entry) isDefault(value string) bool {
	return value == "" || slices.ContainsFunc(e.Values, func(v string) bool { return strings.EqualFold(v, value) })
}

// Table holds the settings of one server by name.
type Table map[string]Entry

// Broker returns the settings of the broker.
func Broker() Table { return tableOf("broker") }

// NameServer returns the settings of the name server.
func NameServer() Table { return tableOf("namesrv") }

// Applying adds the settings that a server prints to t, and returns t.
func (t Table) Applying(server interface{ Properties() (string, error) }) Table {
	text, _ := server.Properties() // the names come with invalid values too
	pairs, _ := properties.Parse(text)
	for _, p := range pairs {
		t.addApplied(p.Name)
	}
	return t
}

func (t Table) addApplied(name string) {
	if t[name].Kind == Unknown {
		t[name] = Entry{Kind: Applied}
	}
}

func tableOf(server string) Table {
	t := Table{}
	var owner, kind, advice string
	for line := range strings.Lines(tableText) {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			line, advice, _ = strings.Cut(line[1:], "]")
			owner, kind, _ = strings.Cut(line, " ")
		case owner == server || owner == "both":
			for word := range strings.FieldsSeq(line) {
				name, values, _ := strings.Cut(word, "=")
				t[name] = Entry{Kind(kind), strings.Split(values, "|"), strings.TrimSpace(advice)}
			}
		}
	}
	return t
}

// check returns an error that names every promise in a .properties text that the server does not keep. Errors match
// [properties.ErrRefused] or [properties.ErrSyntax].
func (t Table) check(text string) error {
	pairs, err := properties.Parse(text)
	errs := []error{err}
	for _, p := range properties.Effective(pairs) {
		if e := t[p.Name]; e.Kind == Refused && !e.isDefault(p.Value) {
			errs = append(errs, properties.Refuse(p, fmt.Errorf("allowed: %s; %s", cmp.Or(e.Values[0], "nothing"), e.Advice)))
		}
	}
	return errors.Join(errs...)
}

// Apply is [properties.Apply] for a server with this table, to which it adds the supported settings. It also reads aliases, and
// refuses promises that the server does not keep and near misses of the settings for safety.
func Apply[O any](t Table, o *O, supported []properties.Setting[O], text string) (unapplied []string, err error) {
	all := slices.Clone(supported)
	for _, s := range supported {
		t.addApplied(s.Name)
	}
	for name, e := range t {
		if e.Kind == Alias {
			s := supported[slices.IndexFunc(supported, func(s properties.Setting[O]) bool { return s.Name == e.Values[0] })]
			s.Name, s.YieldsTo = name, s.Name
			all = append(all, s)
		}
	}
	if err := errors.Join(t.check(text), t.checkSpelling(text)); err != nil {
		return nil, err
	}
	return properties.Apply(o, all, text)
}

// checkSpelling returns an error for the first near miss of a setting for safety.
func (t Table) checkSpelling(text string) error {
	pairs, _ := properties.Parse(text) // check reports the error
	spelling := sync.OnceValue(t.speller)
	for _, p := range pairs {
		if t[p.Name].Kind != Unknown {
			continue
		}
		if err := spelling().nearMiss(p.Name); err != nil {
			p.Value = "…" // it may be a secret
			return properties.Refuse(p, err)
		}
	}
	return nil
}

// Change is [properties.Change] for a server with this table. A setting that the server lacks may only have its default.
func Change[O any](t Table, o *O, supported []properties.Setting[O], text string) error {
	if err := t.check(text); err != nil {
		return err
	}
	var all []properties.Setting[O]
	for name, e := range t {
		if e.Kind != Harmless && e.Kind != Refused {
			continue
		}
		all = append(all, properties.Setting[O]{Name: name, Live: true, Set: func(_ *O, value string) error {
			if e.isDefault(value) {
				return nil
			}
			return errors.New(cmp.Or(e.Advice, "this setting of RocketMQ has no effect here"))
		}})
	}
	return properties.Change(o, append(all, supported...), text) // the last setting of a name counts
}
