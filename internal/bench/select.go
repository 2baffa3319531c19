package bench

import (
	"fmt"
	"regexp"
	"slices"
)

// Select returns the cases whose names match one of the regular expressions, in the order of [Cases]. Patterns also reach the
// cases that [Options].Quick leaves out. A pattern that matches nothing is an error. Without patterns, Select equals Cases.
func Select(o *Options, patterns ...string) ([]Case, error) {
	if len(patterns) == 0 {
		return Cases(o), nil
	}
	opts := o.withDefaults()
	opts.Quick = false
	all := Cases(&opts)
	var wanted []*regexp.Regexp
	for _, pattern := range patterns {
		re, err := regexp.Compile(pattern)
		if err != nil {
			return nil, fmt.Errorf("the pattern `%s` is not a regular expression: %w", pattern, err)
		}
		if pattern == "" || !matchesAny(re, all) {
			return nil, noMatch(re, opts)
		}
		wanted = append(wanted, re)
	}
	return slices.DeleteFunc(all, func(c Case) bool {
		return !slices.ContainsFunc(wanted, func(re *regexp.Regexp) bool { return re.MatchString(c.Name) })
	}), nil
}

func matchesAny(re *regexp.Regexp, cases []Case) bool {
	return slices.ContainsFunc(cases, func(c Case) bool { return re.MatchString(c.Name) })
}

func noMatch(re *regexp.Regexp, o Options) error {
	o.Wide = true
	if re.String() != "" && matchesAny(re, Cases(&o)) {
		return fmt.Errorf("the pattern `%s` matches only cases of --wide: add that flag, in Go Options.Wide", re)
	}
	return fmt.Errorf("the pattern `%s` matches no case: storectl bench --list --all prints their names, and --iodepth and --pages add more", re)
}

// checkLongRun refuses the cases whose files grow without a limit.
func checkLongRun(cases []Case) error {
	for _, c := range cases {
		if slices.Contains([]string{"queue", "index", "tx"}, c.Group()) {
			return fmt.Errorf("%s cannot have a long run, because the groups queue, index and tx would fill the disk: choose other cases", c.Name)
		}
	}
	return nil
}
