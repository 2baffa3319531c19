package bench

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/tool/workload"
)

// Options give the cases their values. The zero value means the full table.
type Options struct {
	Dirs   []string // on the disks to measure
	Values Values
	// Workload is the traffic of the cases that use a store, and of the tuning. Default: that of the values.
	Workload *workload.Profile
	// Quick limits the time to set up a case.
	Quick bool

	long    bool  // the cases delete their old segments, so that a long run does not fill the disk
	segment int64 // if not 0, it limits the default size of a segment
}

// fromWorkload is the value of the parameters that [Options].Workload decides.
const fromWorkload = "workload"

// mostVariants keeps a few long lists from taking all memory.
const mostVariants = 256

// Compares reports whether the user has given a list of values, or several folders.
func (o *Options) Compares() bool {
	return len(o.Dirs) > 1 || slices.ContainsFunc(parameters(), func(p parameter) bool { return len(o.Values[p.name]) > 1 })
}

// Select returns the cases that a pattern chooses, or all without patterns. A pattern is a regular expression for the names of the
// full table, or a short name such as "put". A short name gives each parameter its default, unless the user has given values.
func Select(o *Options, patterns ...string) ([]Case, error) {
	cases, err := choose(o, patterns...)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(o.Values)) {
		if o.Workload != nil && isTraffic(name) {
			return nil, fmt.Errorf("--%s and the workload both describe the traffic: give only one", name)
		}
		if !slices.ContainsFunc(cases, func(c Case) bool { return c.Values[name] != nil }) {
			return nil, fmt.Errorf("no chosen case takes --%s: %s takes only --%s", name, cases[0].Name, strings.Join(cases[0].Values.names(), ", --"))
		}
	}
	for _, c := range cases {
		if err := c.setup.ownTraffic().Fits(c.setup.segment); err != nil && c.Group() != "device" {
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		}
	}
	return cases, nil
}

func isTraffic(name string) bool { return name == "body" || name == "queues" || name == "keys" }

// names returns the parameters in the order of their definition.
func (v Variant) names() (all []string) {
	for _, p := range parameters() {
		if v[p.name] != nil {
			all = append(all, p.name)
		}
	}
	return all
}

func choose(o *Options, patterns ...string) ([]Case, error) {
	all := families()
	var wanted []*regexp.Regexp
	var kinds []string
	for _, f := range all {
		kinds = append(kinds, f.kind)
	}
	for _, pattern := range patterns {
		re, err := regexp.Compile(pattern)
		if err != nil {
			return nil, fmt.Errorf("the pattern `%s` is not a regular expression: %w", pattern, err)
		}
		if !slices.Contains(kinds, pattern) {
			wanted = append(wanted, re)
		}
	}
	var cases []Case
	for i := range all {
		isNamed := slices.Contains(patterns, all[i].kind)
		variants, err := all[i].variants(o, isNamed)
		if err != nil {
			return nil, err
		}
		for _, c := range variants {
			if isNamed || len(patterns) == 0 || slices.ContainsFunc(wanted, c.matches) {
				cases = append(cases, c)
			}
		}
	}
	for _, re := range wanted {
		if re.String() == "" || !slices.ContainsFunc(cases, func(c Case) bool { return c.matches(re) }) {
			return nil, fmt.Errorf("the pattern `%s` matches no case: give one of %s, or a part of a name from storectl bench --list --all",
				re, strings.Join(slices.Compact(kinds), ", "))
		}
	}
	return cases, nil
}

func (c *Case) matches(re *regexp.Regexp) bool { return re.MatchString(c.Name) }

// variants returns a case for each combination of values and each folder. The last part of the name changes fastest.
func (f *family) variants(o *Options, onlyDefaults bool) ([]Case, error) {
	cases, shown := []Case{{Values: Variant{}, family: f}}, strings.Count(f.name, "/")
	var options []string
	for i, part := range strings.Split(f.name+"/"+f.more, "/") {
		key, defaults, _ := strings.Cut(part, "=")
		name := key
		if key == "size" {
			name = "body"
		}
		p, ok := parameterNamed(name)
		if !ok || defaults == "" { // the group "sync" is no parameter
			for n := range cases {
				cases[n].Name += "/" + part
			}
			continue
		}
		values := f.valuesOf(p, defaults, o, onlyDefaults)
		if len(cases)*len(values)*max(len(o.Dirs), 1) > mostVariants {
			return nil, fmt.Errorf("the lists give more than %d variants of one case: shorten them", mostVariants)
		}
		isList := len(o.Values[name]) > 1
		if isList && p.option != "" {
			options = append(options, p.option)
		}
		var longer []Case
		for _, c := range cases {
			for _, value := range values {
				next := c
				next.Values = maps.Clone(c.Values)
				next.Values[name] = value
				if i <= shown || isList {
					next.Name += "/" + key + "=" + next.Values.text(name)
				}
				longer = append(longer, next)
			}
		}
		cases = longer
	}
	if len(options) == 0 {
		options = []string{f.option}
	}
	dirs := o.Dirs
	if len(dirs) == 0 {
		dirs = []string{""}
	}
	var all []Case
	for _, c := range cases {
		c.Name, c.Option, c.setup = c.Name[1:], strings.Join(options, ", "), newSetup(c.Values, o)
		for _, dir := range dirs {
			c.Dir = dir
			all = append(all, c)
		}
	}
	return all, nil
}

// valuesOf returns the user's values for a parameter, or else the family's.
func (f *family) valuesOf(p parameter, defaults string, o *Options, onlyFirst bool) []any {
	values, _ := p.parseList(defaults) // a test runs them all
	switch {
	case o.Workload != nil && isTraffic(p.name) && strings.Contains(f.more, "queues="):
		return []any{fromWorkload}
	case len(o.Values[p.name]) > 0:
		return o.Values[p.name]
	case p.name == "segment-size" && o.segment > 0:
		return []any{min(values[0].(int64), o.segment)}
	case onlyFirst:
		return values[:1]
	}
	return values
}
