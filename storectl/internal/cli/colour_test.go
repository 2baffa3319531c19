package cli

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// terminal returns a console whose streams count as terminals that take colour.
func terminal(t *testing.T) (a *App, out, errOut *bytes.Buffer) {
	t.Helper()
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	t.Setenv("WT_SESSION", "")
	out, errOut = &bytes.Buffer{}, &bytes.Buffer{}
	a = New(out, errOut)
	a.OutTerminal, a.ErrTerminal = true, true
	return a, out, errOut
}

// printAllColours prints one line of each form that can have a colour.
func printAllColours(t *testing.T, a *App) {
	t.Helper()
	f := finding.Finding{Kind: "gap", Severity: finding.Error, File: "commitlog", Text: "a gap \x1b[5m"}
	fmt.Fprintln(a.Out, a.Colour(Good, "healthy"))
	fmt.Fprintln(a.Out, a.FindingLine(f))
	a.Labeled("lost", "3 records")
	a.Labeled("queues", "warning: 4")
	f.Severity = finding.Info
	a.Show(f)
	a.Remark("warning: slow")
	a.Remark("a hint")
	a.Complain(errors.New("no such file"))
	require.NoError(t, a.Out.Flush())
}

func TestATerminalGetsColours(t *testing.T) {
	a, out, errOut := terminal(t)
	printAllColours(t, a)
	require.Equal(t, "\x1b[1;32mhealthy\x1b[0m\n"+
		"\x1b[1;31merror\x1b[0m: commitlog: offset 0: a gap \\x1b[5m\n"+
		"\x1b[1;31mlost\x1b[0m         3 records\n"+
		"queues       warning: 4\n", out.String())
	require.Equal(t, "\x1b[36minfo\x1b[0m: commitlog: offset 0: a gap \\x1b[5m\n"+
		"storectl: \x1b[1;33mwarning\x1b[0m: slow\n"+
		"storectl: a hint\n"+
		"\x1b[1;31mstorectl:\x1b[0m no such file\n", errOut.String())
}

func TestColoursMoveNoText(t *testing.T) {
	var plain bytes.Buffer
	a, out, errOut := terminal(t)
	printAllColours(t, a)
	var plainErr bytes.Buffer
	printAllColours(t, New(&plain, &plainErr))
	codes := regexp.MustCompile("\x1b\\[[0-9;]+m")
	require.Equal(t, plain.String(), codes.ReplaceAllString(out.String(), ""))
	require.Equal(t, plainErr.String(), codes.ReplaceAllString(errOut.String(), ""))
}

func TestEachStreamDecidesOnColour(t *testing.T) {
	for _, tt := range []struct {
		name        string
		change      func(t *testing.T, a *App)
		out, errOut bool
	}{
		{"output in a pipe", func(_ *testing.T, a *App) { a.OutTerminal = false }, false, true},
		{"errors in a pipe", func(_ *testing.T, a *App) { a.ErrTerminal = false }, true, false},
		{"JSON", func(_ *testing.T, a *App) { a.JSON = true }, false, false},
		{"NO_COLOR", func(t *testing.T, _ *App) { t.Setenv("NO_COLOR", "1") }, false, false},
		{"dumb terminal", func(t *testing.T, _ *App) { t.Setenv("TERM", "dumb") }, false, false},
		{"old console of Windows", func(t *testing.T, _ *App) { t.Setenv("TERM", "") }, false, false},
		{"Windows Terminal", func(t *testing.T, _ *App) { t.Setenv("TERM", ""); t.Setenv("WT_SESSION", "1") }, true, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a, out, errOut := terminal(t)
			tt.change(t, a)
			printAllColours(t, a)
			require.Equal(t, tt.out, bytes.ContainsRune(out.Bytes(), '\x1b'))
			require.Equal(t, tt.errOut, bytes.ContainsRune(errOut.Bytes(), '\x1b'))
		})
	}
}

func TestAFileGetsNoColour(t *testing.T) {
	a, _, _ := terminal(t)
	name := filepath.Join(t.TempDir(), "out")
	err := AppendOutput(a, name, func() error {
		printAllColours(t, a)
		return nil
	})
	require.NoError(t, err)
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Contains(t, string(text), "healthy")
	require.NotContains(t, string(text), "\x1b")
}
