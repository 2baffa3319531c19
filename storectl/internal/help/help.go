package help

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// width is the column at which the texts of flags wrap.
const width = 120

// Install gives the program and all its verbs their examples, and makes the verbs show their flags in groups.
func Install(root *cobra.Command) {
	root.Example = examplesOf(root.CommandPath())
	for _, verb := range root.Commands() {
		verb.SetUsageFunc(printUsage)
		Install(verb)
	}
}

// printUsage prints the part of a verb's help that follows its description.
func printUsage(verb *cobra.Command) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage:\n  %s\n", verb.UseLine())
	if verb.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "  %s [command]\n\nAvailable Commands:\n", verb.CommandPath())
		for _, sub := range verb.Commands() {
			fmt.Fprintf(&b, "  %-*s %s\n", sub.NamePadding(), sub.Name(), sub.Short)
		}
	}
	fmt.Fprintf(&b, "\nExamples:\n%s\n", verb.Example)
	for _, g := range groupFlags(verb) {
		fmt.Fprintf(&b, "\n%s:\n%s", g.title, g.flags.FlagUsagesWrapped(width))
	}
	if verb.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nUse \"%s [command] --help\" for more information about a command.\n", verb.CommandPath())
	}
	_, err := io.WriteString(verb.OutOrStderr(), b.String())
	return err
}
