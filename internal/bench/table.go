package bench

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// table is a part of the results, laid out for the terminal and for a page. Its first row names the columns.
type table struct {
	Title string
	Rows  [][]string
	Plots []plot
}

const verdictLegend = "The ratio is that of the median rate to row 1. The true ratio lies in the range, with a confidence of 99 %. " +
	"\"equal\" means that the difference is within the noise; a higher --repeat narrows the range."

func measured(all []Result) []Result {
	return slices.DeleteFunc(slices.Clone(all), func(r Result) bool { return r.Refused != "" })
}

// title returns the name of a result, and its folder if there are several.
func (r *Report) title(x Result) string {
	if len(r.Hosts) > 1 {
		return x.Name + " in " + x.Dir
	}
	return x.Name
}

// tables returns a table for each comparison, and one for all other cases.
func (r *Report) tables() (all []table) {
	var rows [][]string
	for _, group := range byFamily(measured(r.Results), func(x Result) Case { return x.Case }) {
		if group[0].Ratio > 0 {
			all = append(all, comparisonTable(group))
			continue
		}
		for _, x := range group {
			rows = append(rows, withFigures([]string{r.title(x), x.Option}, &x, nil))
		}
	}
	if len(rows) > 0 {
		all = append(all, table{Rows: slices.Insert(rows, 0, withFigures([]string{"case", "option"}, nil, nil))})
	}
	return all
}

// byFamily cuts a list into its comparisons.
func byFamily[T any](all []T, caseOf func(T) Case) (groups [][]T) {
	for len(all) > 0 {
		n := 1
		for n < len(all) && caseOf(all[n]).family == caseOf(all[0]).family {
			n++
		}
		groups, all = append(groups, all[:n]), all[n:]
	}
	return groups
}

// withFigures adds the figures of x to a row, or their headings if x is nil. The cells of the verdict follow the spread.
func withFigures(row []string, x *Result, verdict []string) []string {
	for _, f := range Figures() {
		switch {
		case f.Head == "":
		case x == nil:
			row = append(row, f.Head)
		default:
			row = append(row, f.Text(*x))
		}
		if f.Key == "spread" {
			row = append(row, verdict...)
		}
	}
	if x == nil {
		return append(row, "")
	}
	return append(row, strings.Join(x.Notes, "; "))
}

// value returns the text of a parameter, or the folder for "dir".
func (c *Case) value(name string) string {
	if name == "dir" {
		return c.Dir
	}
	return c.Values.text(name)
}

// valuesIn returns the different values of a parameter, in their order.
func valuesIn(group []Result, name string) (all []string) {
	for _, x := range group {
		if !slices.Contains(all, x.value(name)) {
			all = append(all, x.value(name))
		}
	}
	return all
}

func comparisonTable(group []Result) table {
	first := group[0]
	var varied, fixed []string
	for _, name := range append(first.Values.names(), "dir") {
		if len(valuesIn(group, name)) > 1 {
			varied = append(varied, name)
		} else {
			fixed = append(fixed, name+"="+first.value(name))
		}
	}
	name := slices.DeleteFunc(strings.Split(first.family.name, "/"), func(part string) bool {
		key, _, hasValue := strings.Cut(part, "=")
		return hasValue && (key == "size" || first.Values[key] != nil)
	})
	t := table{
		Title: fmt.Sprintf("%s with %s. Option: %s.", strings.Join(name, "/"), strings.Join(fixed, " "), first.Option),
		Rows:  [][]string{withFigures(append([]string{"#"}, varied...), nil, []string{"ratio", "range", "verdict"})},
		Plots: comparisonPlots(group, varied),
	}
	for i, x := range group {
		row := []string{strconv.Itoa(i + 1)}
		for _, name := range varied {
			row = append(row, x.value(name))
		}
		t.Rows = append(t.Rows, withFigures(row, &x, verdictCells(x)))
	}
	return t
}

func verdictCells(x Result) []string {
	if x.Verdict == "" {
		return []string{digits(x.Ratio), "-", "-"}
	}
	var rows []string
	for _, n := range x.EqualTo {
		rows = append(rows, strconv.Itoa(n))
	}
	verdict := x.Verdict
	switch {
	case verdict == "equal":
		verdict += " to " + strings.Join(rows, ",")
	case len(rows) > 0:
		verdict += ", equal to " + strings.Join(rows, ",")
	}
	if isTooWide(x.Low, x.High) {
		return []string{digits(x.Ratio), "too wide", verdict}
	}
	return []string{digits(x.Ratio), digits(x.Low) + ".." + digits(x.High), verdict}
}

// isText reports whether a column is aligned to the left.
func isText(head string) bool {
	return slices.Contains([]string{"case", "option", "dir", "sync", "write", "prealloc", "verdict", ""}, head)
}

func (t table) String() string {
	widths := make([]int, len(t.Rows[0]))
	for _, row := range t.Rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(names.EscapeControls(cell)))
		}
	}
	var b strings.Builder
	for _, row := range t.Rows {
		var cells []string
		for i, cell := range row {
			width := widths[i]
			if isText(t.Rows[0][i]) {
				width = -width
			}
			cells = append(cells, fmt.Sprintf("%*s", width, names.EscapeControls(cell)))
		}
		b.WriteString(strings.TrimRight(strings.Join(cells, "  "), " ") + "\n")
	}
	return b.String()
}
