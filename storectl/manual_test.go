package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/test/golden"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
)

// TestManualShowsWhatCommandsPrint runs the commands in docs/tools and compares their output. A comment before a
// block, <!-- store NAME --> or <!-- case NAME -->, puts a fresh copy of that store at ./store. With -update the test
// rewrites the output in the page.
func TestManualShowsWhatCommandsPrint(t *testing.T) {
	for _, page := range []string{"tools/repair.md", "tools/find.md", "tools/move.md", "tools/transactions.md"} {
		t.Run(page, func(t *testing.T) { require.Positive(t, runPage(t, page)) })
	}
}

// runPage compares one page under docs, and returns the number of its commands.
func runPage(t *testing.T, page string) int {
	t.Helper()
	name, err := filepath.Abs(filepath.Join("..", "docs", page))
	require.NoError(t, err)
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	t.Chdir(golden.TempDir(t))
	var got []string
	lines := strings.Split(string(text), "\n")
	commands := 0
	for i := 0; i < len(lines); i++ {
		got = append(got, lines[i])
		if comment, ok := strings.CutPrefix(lines[i], "<!-- "); ok {
			kind, store, _ := strings.Cut(strings.TrimSuffix(comment, " -->"), " ")
			fresh(t, kind, store)
		}
		if lines[i] != "```console" {
			continue
		}
		for i++; lines[i] != "```"; i++ {
			command, ok := strings.CutPrefix(lines[i], "$ storectl ")
			if !ok {
				continue // output of the previous command
			}
			commands++
			got = append(got, lines[i])
			got = append(got, transcript(t, command)...)
		}
		got = append(got, lines[i])
	}
	if *update {
		require.NoError(t, os.WriteFile(name, []byte(strings.Join(got, "\n")), 0o600))
		return commands
	}
	require.Equal(t, lines, got)
	return commands
}

// fresh puts a copy of a golden store or of a case at ./store.
func fresh(t *testing.T, kind, name string) {
	t.Helper()
	require.NoError(t, os.RemoveAll("store"))
	require.NoError(t, os.RemoveAll("new"))
	var dir string
	switch kind {
	case "store":
		dir = golden.Unpack(t, name)
	case "case":
		dir = golden.LoadCase(t, name).Store
	default:
		t.Fatalf("comment %q", kind)
	}
	require.NoError(t, os.CopyFS("store", os.DirFS(dir)))
}

// transcript returns what a command prints, and its exit status unless that is 0. The command may end with "> FILE", "|
// head -N" or "| tail -N".
func transcript(t *testing.T, command string) (lines []string) {
	t.Helper()
	args, file, filter := splitCommand(command)
	status, out, errOut := call(t, args...)
	require.NotEqual(t, cli.StatusTrouble, status, errOut)
	errOut = withoutProcesses(errOut)
	if file != "" {
		require.NoError(t, os.WriteFile(file, []byte(out), 0o600))
		out = ""
	}
	if filter != "" {
		out, status = headOrTail(t, filter, out), cli.StatusFine
	}
	text := regexp.MustCompile(`looked at [\d-]+T[\d:]+`).ReplaceAllString(errOut+out, "looked at 2026-11-30T09:00:00")
	for line := range strings.Lines(regexp.MustCompile(`T09:00:00\.\d+`).ReplaceAllString(text, "T09:00:00.000")) {
		lines = append(lines, wrap(strings.TrimRight(line, " \n"))...)
	}
	if status != cli.StatusFine {
		lines = append(lines, fmt.Sprintf("(exit status %d)", status))
	}
	return lines
}

// splitCommand reads a command as a shell does. It returns the arguments, the file after ">" and the filter after "|".
func splitCommand(command string) (args []string, file, filter string) {
	command, filter, _ = strings.Cut(command, " | ")
	args = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`).FindAllString(command, -1)
	if at := slices.Index(args, ">"); at >= 0 {
		args, file = args[:at], args[at+1]
	}
	for i := range args {
		if quote := args[i][:1]; quote == "'" || quote == `"` {
			args[i] = strings.Trim(args[i], quote)
		}
	}
	return args, file, filter
}

func headOrTail(t *testing.T, filter, text string) string {
	t.Helper()
	name, count, _ := strings.Cut(filter, " -")
	n, err := strconv.Atoi(count)
	require.NoError(t, err)
	lines := slices.Collect(strings.Lines(text))
	if name == "head" {
		return strings.Join(lines[:n], "")
	}
	require.Equal(t, "tail", name)
	return strings.Join(lines[len(lines)-n:], "")
}

// wrap breaks a line between words to fit the page.
func wrap(line string) []string {
	const width, indent = 120, 16
	if len(line) > width && line != strings.ToUpper(line) { // a table heading stays whole
		if at := strings.LastIndexByte(line[:width+1], ' '); at > indent {
			return append([]string{strings.TrimRight(line[:at], " ")}, wrap(strings.Repeat(" ", indent)+line[at+1:])...)
		}
	}
	return []string{line}
}

func TestManualNamesEveryVerb(t *testing.T) {
	t.Parallel()
	var text []byte
	for _, name := range []string{"storectl.md", "repair.md", "find.md", "move.md"} {
		page, err := os.ReadFile(filepath.Join("..", "docs", "tools", name))
		require.NoError(t, err)
		text = append(text, page...)
	}
	for _, g := range sections(cli.New(nil, nil)) {
		for _, cmd := range g.verbs {
			require.Regexp(t, "`"+cmd.Name()+"[ `]", string(text), "the verb %s", cmd.Name())
		}
	}
}
