package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/rocketstore/rocketstore/internal/service/retention"
	"github.com/rocketstore/rocketstore/mappedfile"
)

func TestPrintableQuotesWhatATerminalWouldActOn(t *testing.T) {
	for s, want := range map[string]string{
		"plain 键 é":            "plain 键 é",
		`with "quotes" \ back`: `with "quotes" \ back`,
		"\x1b[31mred":          `\x1b[31mred`,
		"a\nb":                 `a\nb`,
		"bad \xff byte":        `bad \xff byte`,
		"\x00\"":               `\x00"`,
	} {
		require.Equal(t, want, Printable(s))
	}
}

func TestTableMovesARowWhoseCellIsTooWide(t *testing.T) {
	var out bytes.Buffer
	a := New(&out, io.Discard)
	table := a.Table(Left("NAME", 4), Right("N", 3), Left("", 0))
	require.NoError(t, table.Row(nil, "a", 1, ""))
	require.NoError(t, table.Row(nil, "much too wide", 22, "x"))
	require.NoError(t, a.Out.Flush())
	require.Equal(t, "NAME   N\na      1\nmuch too wide  22 x\n", out.String())
}

func TestAFullDiskIsNamedAndTheNextStepToo(t *testing.T) {
	for _, err := range []error{
		fmt.Errorf("reserve blocks of commitlog/0: %w", syscall.ENOSPC),
		&retention.Full{Usage: mappedfile.Usage{Used: 96, Total: 100}, Limit: 0.9},
	} {
		var stderr strings.Builder
		New(io.Discard, &stderr).Trouble(err)
		lines := strings.Split(stderr.String(), "\n")
		require.Regexp(t, "^storectl: disk full: (reserve|puts)", lines[0])
		require.Contains(t, lines[1], "expire")
	}
}

func TestJSONEscapesWhatATerminalWouldActOn(t *testing.T) {
	var out, errOut bytes.Buffer
	a := New(&out, &errOut)
	const text = "键<\x7f\u009b\u202e\U000e0001"
	a.RemarkJSON(text)
	require.NoError(t, errors.Join(a.Line(text), a.Out.Flush()))
	require.Equal(t, `"键<\u007f\u009b\u202e\udb40\udc01"`+"\n", out.String())
	require.Equal(t, out.String(), errOut.String())
}

func TestTablesTellALineBreakFromItsEscape(t *testing.T) {
	var out bytes.Buffer
	a := New(&out, io.Discard)
	require.NoError(t, errors.Join(a.Table(Left("A", 0), Left("B", 0)).Row(nil, "\n", `\n`), a.Out.Flush()))
	require.Equal(t, "A B\n"+`\n \\n`+"\n", out.String())
}

func TestASignalEndsTheWaitForInput(t *testing.T) {
	silent, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	in, release := Interruptible(ctx, silent)
	defer release()
	cancel()
	_, err := io.ReadAll(in)
	require.ErrorIs(t, err, context.Canceled)
}
