package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/tool/unpack"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/help"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/find"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/fix"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/look"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/operate"
	"github.com/rocketstore/rocketstore/storectl/internal/verbs/take"
)

// section is a section of verbs in the help.
type section struct {
	id, title string
	verbs     []*cobra.Command
}

// sections returns the sections of the help, in order.
func sections(a *cli.App) []section {
	return []section{
		{"look", "Inspect a store without changing it:", look.Verbs(a)},
		{"find", "Find messages:", find.Verbs(a)},
		{"take", "Export, import and back up:", take.Verbs(a)},
		{"repair", "Repair and clean up:", fix.Verbs(a)},
		{"run", "Run and use brokers:", operate.Verbs(a)},
	}
}

// run runs the program and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	a := cli.New(stdout, stderr)
	root := &cobra.Command{
		Use:   "storectl",
		Short: "Inspect, repair and serve RocketMQ store directories",
		Long: `Inspect, repair and serve RocketMQ store directories.

DIR is the broker's storePathRootDir, the folder that holds commitlog. Read-only verbs also accept
an archive of it whose name ends in ` + unpack.Endings + `; see --max-unpacked.
If the commit log is elsewhere, name it with --commitlog. A store remembers that place once it has
been opened for writing. Name tiered storage outside DIR with --tiered.

Topics and groups may have any name, such as orders.created/eu. The store keeps such a name escaped.
All verbs show the original and accept both forms.

The exit status is 0 on success, 1 if there are findings or a lookup fails, and 2 if the command is
wrong or a file could not be read. Findings go to standard error. Each names a file and an offset in
that file.`,
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       version(),
	}
	root.PersistentFlags().BoolVar(&a.JSON, "json", false, "print JSON, one object per line")
	release := func() {}
	defer func() { release() }()
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		a.Verb = cmd
		if cmd.Name() == cobra.ShellCompRequestCmd { // its arguments are a command line that is not finished
			return nil
		}
		release = guardOutput(a, cmd, stdout)
		return errors.Join(refuseURL(cmd), flags.Check(a, cmd, args))
	}
	root.SetOut(a.Out)
	root.SetErr(stderr)
	for _, g := range sections(a) {
		root.AddGroup(&cobra.Group{ID: g.id, Title: g.title})
		for _, verb := range g.verbs {
			verb.GroupID = g.id
			recogniseInput(a, verb, args)
			flags.AddTiered(a, verb)
		}
		root.AddCommand(g.verbs...)
	}
	root.AddCommand(versionVerb(a))
	help.Install(root)
	args, err := translateArguments(root, args)
	if err != nil {
		a.Trouble(err)
		return a.Status()
	}
	root.SetArgs(args)
	verb, err := root.ExecuteContextC(ctx)
	if err != nil && a.Verb == nil { // cobra has refused the command line
		err = fmt.Errorf("%s\nusage: %s; see %q", strings.Join(strings.Fields(err.Error()), " "), verb.UseLine(), verb.CommandPath()+" --help")
	}
	if err = a.Finish(err); err != nil {
		a.Trouble(err)
	}
	flags.WarnOfSkipped(a)
	return a.Status()
}
