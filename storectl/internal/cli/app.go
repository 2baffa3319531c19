package cli

import (
	"bufio"
	"errors"
	"io"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
)

// The exit statuses.
const (
	StatusFine = iota
	StatusFindings
	StatusTrouble
)

// App holds the output streams and the exit status of one run.
type App struct {
	Out         *bufio.Writer  // standard output; flushed when the verb ends
	OutFile     *os.File       // what Out writes to, or nil
	Err         io.Writer      // standard error
	OutTerminal bool           // standard output is a terminal
	ErrTerminal bool           // standard error is a terminal
	JSON        bool           // the value of --json
	Tiered      string         // the value of --tiered
	Verb        *cobra.Command // the running command

	status    int   // the highest exit status so far
	unprinted error // the first error of Table.Add
	shown     map[finding.Finding]bool
	notUTF8   sync.Once      // guards the remark about bytes that JSON cannot hold
	outlets   []*outputQueue // the streams of a server
}

// New returns the console for two streams.
func New(stdout, stderr io.Writer) *App {
	file, _ := stdout.(*os.File)
	return &App{Out: bufio.NewWriterSize(stdout, 64<<10), OutFile: file, Err: stderr, ErrTerminal: isTerminal(stderr), OutTerminal: isTerminal(stdout)}
}

// Status returns the highest exit status so far.
func (a *App) Status() int { return a.status }

// Raise makes the exit status at least status.
func (a *App) Raise(status int) { a.status = max(a.status, status) }

// Finish flushes the output of a verb that has returned err, and adds what has failed to print.
func (a *App) Finish(err error) error { return JoinOnce(JoinOnce(err, a.unprinted), a.Out.Flush()) }

// JoinOnce adds next to err unless err has it already. A buffered writer repeats its first error.
func JoinOnce(err, next error) error {
	if errors.Is(err, next) {
		return err
	}
	return errors.Join(err, next)
}
