package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/inspect"
	"github.com/rocketstore/rocketstore/internal/outlet"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// The exit statuses.
const (
	statusFine = iota
	statusFindings
	statusTrouble
)

// app holds the output streams and the exit status of one run.
type app struct {
	out    *bufio.Writer
	errOut io.Writer
	json   bool           // print JSON lines
	status int            // the highest exit status so far
	verb   *cobra.Command // the running command
	tiered string         // the value of --tiered
	shown  map[inspect.Finding]bool

	notUTF8     sync.Once       // guards the remark about bytes that JSON cannot hold
	terminal    bool            // standard error is a terminal
	outTerminal bool            // standard output is one
	outlets     []*outlet.Queue // the streams of a server
}

func newApp(stdout, stderr io.Writer) *app {
	return &app{out: bufio.NewWriterSize(stdout, 64<<10), errOut: stderr, terminal: isTerminal(stderr), outTerminal: isTerminal(stdout)}
}

// group is a section of verbs in the help.
type group struct {
	id, title string
	verbs     []*cobra.Command
}

// groups returns all verbs in the order of the help. Register a new verb here.
func (a *app) groups() []group {
	return []group{
		{"look", "Inspect a store without changing it:", []*cobra.Command{
			a.identify(), a.check(), a.explain(), a.stat(), a.top(), a.diff(), a.queues(), a.index(), a.tx(), a.values(), a.plan(), a.report(), a.serve(),
		}},
		{"find", "Find messages:", []*cobra.Command{a.cat(), a.get(), a.why(), a.pending(), a.trace(), a.tail()}},
		{"take", "Export, import and back up:", []*cobra.Command{a.export(), a.importRecords(), a.resend(), a.carve(), a.snapshot(), a.followMaster(), a.convert()}},
		{"repair", "Repair and clean up:", []*cobra.Command{a.rebuild(), a.swap(), a.repair(), a.recover(), a.expire(), a.erase()}},
		{"run", "Run and use brokers:", []*cobra.Command{
			a.dev(), a.namesrv(), a.broker(), a.members(), a.put(), a.send(), a.consume(), a.demo(), a.bench(),
		}},
	}
}

// run runs the program and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	a := newApp(stdout, stderr)
	root := &cobra.Command{
		Use:   "storectl",
		Short: "Inspect, repair and serve RocketMQ store directories",
		Long: `Inspect, repair and serve RocketMQ store directories.

DIR is the broker's storePathRootDir, the folder that holds commitlog. Read-only verbs also accept a
zip or tar archive of it, except plan and expire --dry-run. If the commit log is elsewhere, name it
with --commitlog. A store remembers that place once it has been opened for writing. Name tiered
storage outside DIR with --tiered.

Topics and groups may have any name, such as orders.created/eu. The store keeps such a name escaped.
All verbs show the original and accept both forms.

The exit status is 0 on success, 1 if there are findings or a lookup fails, and 2 if the command is
wrong or a file could not be read. Findings go to standard error. Each names a file and an offset in
that file.`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       version(),
	}
	root.PersistentFlags().BoolVar(&a.json, "json", false, "print JSON, one object per line")
	release := func() {}
	defer func() { release() }()
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		a.verb = cmd
		release = a.guardOutput(cmd, stdout)
		a.warnOfFutureStart(cmd)
		a.warnOfEmptyRange(cmd)
		return errors.Join(a.checkRepeats(cmd, args), parseNames(cmd))
	}
	root.SetFlagErrorFunc(explainNumber)
	root.SetArgs(args)
	root.SetOut(a.out)
	root.SetErr(stderr)
	for _, g := range a.groups() {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, verb := range g.verbs {
			verb.GroupID = g.id
			explainArguments(verb)
			a.tieredFlag(verb)
		}
		root.AddCommand(g.verbs...)
	}
	verb, err := root.ExecuteContextC(ctx)
	if err != nil && verb == root {
		err = suggestVerb(err)
	}
	if errors.Is(err, inspect.ErrNoStore) && verb.Flags().NArg() > 0 {
		err = withStoreHint(verb.Flags().Arg(0), err)
	}
	if err = joinOnce(err, a.out.Flush()); err != nil {
		a.trouble(err)
	}
	a.warnOfSkipped()
	return a.status
}

// joinOnce adds next to err unless err has it already. A buffered writer repeats its first error.
func joinOnce(err, next error) error {
	if errors.Is(err, next) {
		return err
	}
	return errors.Join(err, next)
}

// finding prints a finding once and raises the exit status.
func (a *app) finding(f inspect.Finding) {
	a.found(f)
	if a.shown == nil {
		a.shown = make(map[inspect.Finding]bool)
	}
	if a.shown[f] {
		return // a verb may read the same file twice
	}
	if len(a.shown) < maxShown {
		a.shown[f] = true
	}
	a.show(f)
}

// maxShown bounds the number of findings remembered as printed.
const maxShown = 1 << 12

// show prints a finding without changing the exit status.
func (a *app) show(f inspect.Finding) {
	if a.json {
		a.note(struct {
			Finding inspect.Finding `json:"finding"`
		}{f})
		return
	}
	fmt.Fprintln(a.errOut, printable(f.String()))
}

// found raises the exit status for a finding: to 2 for an unreadable file, otherwise to 1.
func (a *app) found(f inspect.Finding) {
	if f.Kind == inspect.Unreadable {
		a.status = statusTrouble
	}
	a.status = max(a.status, statusFindings)
}

// trouble prints an error and sets the exit status to 2.
func (a *app) trouble(err error) {
	a.status = statusTrouble
	a.complain(err)
}

// missing prints an error and raises the exit status to 1.
func (a *app) missing(err error) {
	a.status = max(a.status, statusFindings)
	a.complain(err)
}

// remark prints a hint without changing the exit status.
func (a *app) remark(text string) {
	if a.json {
		a.note(map[string]map[string]string{"remark": {"text": text}})
		return
	}
	fmt.Fprintln(a.errOut, "storectl:", printable(text))
}

// problem is an error in JSON.
type problem struct {
	File   string `json:"file,omitempty"` // path inside the store directory
	Offset int64  `json:"offset,omitempty"`
	Text   string `json:"text"`
}

// errorText returns the text of an error, with advice for the verb's store and plain words for a cancellation by Ctrl-C.
func (a *app) errorText(err error) string {
	text := a.store().ErrorText(err)
	if !errors.Is(err, context.Canceled) {
		return text
	}
	return strings.ReplaceAll(text, context.Canceled.Error(), "stopped before the end")
}

// complain prints an error without changing the exit status.
func (a *app) complain(err error) {
	p := problem{Text: a.errorText(err)}
	if errors.Is(err, rocketstore.ErrDiskFull) {
		p.Text = "disk full: " + strings.TrimPrefix(p.Text, "disk full: ") +
			"\nfree some space on that disk; storectl expire deletes the oldest messages of a store"
	}
	if c, ok := errors.AsType[*mappedfile.CorruptError](err); ok {
		p.File, p.Offset = c.File, c.Offset
	}
	if a.json {
		a.note(struct {
			Error problem `json:"error"`
		}{p})
		return
	}
	for line := range strings.SplitSeq(p.Text, "\n") {
		fmt.Fprintln(a.errOut, "storectl:", printable(line))
	}
}
