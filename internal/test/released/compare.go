package released

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// separator stands between the name of a promise and its value.
const separator = ": "

// Compare returns a sentence for each line of was that is not in is. Lines have the form "name: value".
func Compare(was, is []string) (breaks []string) {
	now := make(map[string]string, len(is))
	for _, line := range is {
		name, value, _ := strings.Cut(line, separator)
		now[name] = value
	}
	for _, line := range was {
		name, value, _ := strings.Cut(line, separator)
		switch today, ok := now[name]; {
		case !ok:
			breaks = append(breaks, fmt.Sprintf("%s is missing; it was %q", name, value))
		case today != value:
			breaks = append(breaks, fmt.Sprintf("%s was %q, now it is %q", name, value, today))
		}
	}
	return breaks
}

// Check compares today's lines with those of a file, and reports each break as an error of the test. With update it writes
// the file instead.
func Check(t testing.TB, file string, today []string, update bool) {
	t.Helper()
	slices.Sort(today)
	if update {
		if err := os.WriteFile(file, []byte(strings.Join(today, "\n")+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	was := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
	for _, sentence := range Compare(was, today) {
		t.Errorf("the last release promised otherwise: %s", sentence)
	}
}
