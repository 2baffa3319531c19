package fix

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/repair"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func swapVerb(a *cli.App) *cobra.Command {
	var from string
	var dry bool
	var logDirs []string
	cmd := &cobra.Command{
		Use:   "swap DIR --from NEW",
		Short: "Replace files of a store with rebuilt ones, with a journal for undoing it",
		Long: `Replace files of DIR with those that rebuild wrote to NEW. NEW is only read, and DIR must not be in use.
The old files move to a journal, lost+found/repair.<number>; "storectl repair DIR --undo" restores them.
A rebuild of one topic, queue or log range replaces only that part. An interrupted rebuild is refused.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, dir := range []string{args[0], from} {
				if _, err := os.Stat(dir); err != nil {
					return err
				}
			}
			if input.IsSame(args[0], from) {
				return fmt.Errorf("--from %s is DIR itself; want the directory that rebuild --to made", from)
			}
			made, err := mappedfile.OpenDir(from, &mappedfile.DirOptions{ReadOnly: true})
			if err != nil {
				return err
			}
			defer func() { _ = made.(io.Closer).Close() }()                    // only read
			return stores.WithLog(a, logDirs, args[0], func(*read.Dir) error { // without a log, the old files are all that is left
				return repairing(cmd.Context(), a, args[0], logDirs, dry, func(r *repair.Repair) (*repair.Journal, error) {
					return r.Swap(cmd.Context(), made)
				})
			})
		},
	}
	flags.AddLogDirs(cmd, &logDirs)
	cmd.Flags().StringVar(&from, "from", "", "directory that rebuild made")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "print the steps and change nothing")
	_ = cmd.MarkFlagRequired("from")
	return cmd
}
