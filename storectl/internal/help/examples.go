package help

import (
	_ "embed"
	"strings"
)

// examples has a section for each verb, after a line such as "== storectl check". Each command has a comment above it.
//
//go:embed examples.txt
var examples string

// examplesOf returns the indented examples of the verb with this path, such as "storectl group reset".
func examplesOf(path string) string {
	_, section, found := strings.Cut(examples, "== "+path+"\n")
	if !found {
		return ""
	}
	section, _, _ = strings.Cut(section, "\n== ")
	return "  " + strings.ReplaceAll(strings.TrimSpace(section), "\n", "\n  ")
}
