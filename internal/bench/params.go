package bench

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// parameter is a number or a choice that the user can give to a case.
type parameter struct {
	name, usage string
	option      string   // that a comparison of its values measures, if there is one
	choices     []string // nil for a number
	least, most int64
	isSize      bool
}

// parameters returns the one definition of the flags that "storectl bench" and "go test" share.
func parameters() []parameter {
	return []parameter{
		{name: "body", usage: "`sizes` of a message's body or of a request, such as 200,4KiB", least: 1, most: 4 << 20, isSize: true},
		{name: "writers", usage: "`numbers` of goroutines that put or read at once", least: 1, most: 4096},
		{name: "queues", usage: "`numbers` of queues that take the messages in turn", option: "MaxMapped", least: 1, most: 1_000_000},
		{name: "keys", usage: "`numbers` of keys in a message", option: "NoIndex", most: 100},
		{name: "sync", usage: "sync `modes`: group waits for the disk, interval does not", option: "Sync", choices: []string{"group", "interval"}},
		{name: "write", usage: "`ways` of writing: auto, mapped, pwrite or staged", option: "Write", choices: []string{"auto", "mapped", "pwrite", "staged"}},
		{name: "segment-size", usage: "`sizes` of a segment or of a case's file, such as 64MiB,1GiB", option: "SegmentSize", least: 1 << 20, most: 1 << 40, isSize: true},
		{name: "prealloc", usage: "`choices` of preallocation: on, or off as with Options.Sparse", option: "Sparse", choices: []string{"on", "off"}},
		{name: "pages", usage: "`numbers` of pages of 4 KiB that the case sync writes at once", least: 1, most: 1 << 16},
		{name: "iodepth", usage: "`numbers` of requests that the cases device/how=aio keep in flight", least: 1, most: 1024},
	}
}

func parameterNamed(name string) (parameter, bool) {
	all := parameters()
	i := slices.IndexFunc(all, func(p parameter) bool { return p.name == name })
	return all[max(i, 0)], i >= 0
}

// parseList returns the values between the commas: an int64 for a number, and a string for a choice.
func (p parameter) parseList(list string) (values []any, err error) {
	for text := range strings.SplitSeq(list, ",") {
		value, err := p.parse(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

func (p parameter) parse(text string) (any, error) {
	if p.choices != nil {
		if !slices.Contains(p.choices, text) {
			return nil, fmt.Errorf("%q is not one of %s", text, strings.Join(p.choices, ", "))
		}
		return text, nil
	}
	if len(text) > 1 && text[0] == '0' && text[1] != '.' {
		return nil, fmt.Errorf("%q begins with 0: a comma separates values, so write 1024 and not 1,024", text)
	}
	n, err := strconv.ParseUint(text, 10, 64)
	want := fmt.Sprintf("a whole number from %d to %d", p.least, p.most)
	if p.isSize {
		n, err = humanize.ParseBytes(text)
		want = fmt.Sprintf("a size from %s to %s, such as 2097152 or 2MiB", shortSize(p.least), shortSize(p.most))
	}
	if err != nil || n < uint64(p.least) || n > uint64(p.most) {
		return nil, fmt.Errorf("%q is not %s", text, want)
	}
	return int64(n), nil
}

// shortSize formats a size exactly, with the largest unit that divides it.
func shortSize(n int64) string {
	unit := ""
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, next
	}
	return strconv.FormatInt(n, 10) + unit
}

// Values holds the user's list for each parameter that was given. A value may come twice, which compares a variant with itself.
type Values map[string][]any

// DefineFlags calls define for each parameter. It fits the method Func of a flag set.
func (v Values) DefineFlags(define func(name, usage string, set func(string) error)) {
	for _, p := range parameters() {
		define(p.name, p.usage, func(list string) error {
			values, err := p.parseList(list)
			v[p.name] = append(v[p.name], values...)
			return err
		})
	}
}

// Numbers returns the list of a parameter that is a number.
func (v Values) Numbers(name string) (all []int64) {
	for _, value := range v[name] {
		all = append(all, value.(int64))
	}
	return all
}

// Variant holds one value for each parameter of a case.
type Variant map[string]any

// number returns 0 if the case lacks the parameter, or leaves it to the workload.
func (v Variant) number(name string) int64 {
	n, _ := v[name].(int64)
	return n
}

// text formats a value as a flag takes it. It returns "" if the case lacks the parameter.
func (v Variant) text(name string) string {
	switch {
	case v[name] == nil:
		return ""
	case name == "segment-size":
		return shortSize(v.number(name))
	}
	return fmt.Sprint(v[name])
}
