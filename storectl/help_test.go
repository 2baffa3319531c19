package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// allVerbs returns the verbs and those below them, by name, such as "group reset".
func allVerbs() map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	var add func(verbs ...*cobra.Command)
	add = func(verbs ...*cobra.Command) {
		for _, verb := range verbs {
			all[verb.CommandPath()] = verb
			add(verb.Commands()...)
		}
	}
	a := cli.New(io.Discard, io.Discard)
	for _, g := range sections(a) {
		add(g.verbs...)
	}
	add(versionVerb(a))
	return all
}

func helpOf(t *testing.T, verb string) string {
	t.Helper()
	return succeeds(t, strings.Fields("help "+verb)...)
}

// examplesInHelp returns the commands that the help of a verb shows, without the program's name.
func examplesInHelp(t *testing.T, verb string) []string {
	t.Helper()
	_, text, _ := strings.Cut(helpOf(t, verb), "\nExamples:\n")
	text, _, _ = strings.Cut(text, "\n\n")
	require.Regexp(t, `^(  # .+\n  storectl .+\n){2,}$`, text+"\n", "%q needs two examples with comments in internal/help/examples.txt", verb)
	var commands []string
	for _, found := range regexp.MustCompile(`(?m)^  storectl (.+)`).FindAllStringSubmatch(text, -1) {
		commands = append(commands, found[1])
	}
	return commands
}

func TestEachVerbHasTwoExamplesOfItsOwn(t *testing.T) {
	t.Parallel()
	for verb := range allVerbs() {
		for _, command := range examplesInHelp(t, verb) {
			require.True(t, strings.HasPrefix(command+" ", verb+" "), "%q is not an example of %s", command, verb)
		}
	}
}

func TestEachFlagIsInOneGroup(t *testing.T) {
	t.Parallel()
	for name, verb := range allVerbs() {
		_, text, _ := strings.Cut(helpOf(t, name), "\nExamples:\n")
		_, rest, found := strings.Cut(text, "\nFlags without a group:\n")
		require.False(t, found, "give these flags of %s a group in internal/help/flags.go:\n%s", name, rest)
		var shown []string
		for _, found := range regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([\w-]+)`).FindAllStringSubmatch(text, -1) {
			shown = append(shown, found[1])
		}
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(shown))), len(shown), "%s shows a flag twice", name)
		require.Subset(t, shown, []string{"json", "help"}, name)
		verb.LocalFlags().VisitAll(func(f *pflag.Flag) {
			require.Equal(t, !f.Hidden, slices.Contains(shown, f.Name), "%s --%s", name, f.Name)
		})
	}
}

func TestHelpShowsTheCommonFlagsFirst(t *testing.T) {
	t.Parallel()
	require.Regexp(t, `(?s)\nExamples:\n.*\n\nCommon flags:\n  -t, --topic .*\nSelect messages:\n.*--tag .*\nStore format:\n +--segment-size `, helpOf(t, "cat"))
	require.Regexp(t, `\nCommon flags:\n +--to string +directory`, helpOf(t, "snapshot"), "not the --to that selects messages")
	require.Regexp(t, `\nAvailable Commands:\n  delete +Delete`, helpOf(t, "group"))
	require.Equal(t, helpOf(t, "group reset"), succeeds(t, "group", "reset", "--help"))
}
