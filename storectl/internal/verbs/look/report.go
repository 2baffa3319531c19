package look

import (
	"bufio"
	"errors"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/overview"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

func reportVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var to string
	cmd := &cobra.Command{
		Use:   "report DIR -o PAGE.html",
		Short: "Write an HTML report about a store",
		Long: `Write a self-contained HTML page about a store: findings, segments, topics, hours, holes, consumer
lag, index usage and open transactions. The page contains the names of topics, groups and files, but
no message bodies. The exit status is the same as for check.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.ReadAll(a, &r, args[0], func(d *read.Dir) error {
				data, err := overview.Collect(cmd.Context(), d, filepath.ToSlash(args[0]))
				if err != nil {
					return err
				}
				if len(data.Findings) > 0 {
					a.Raise(cli.StatusFindings)
					a.Remark("the store is not healthy, and the page says why; its first finding is " + data.Findings[0].String())
				}
				for _, text := range data.Errors {
					a.Trouble(errors.New(text))
				}
				return writePage(a, to, data)
			})
		},
	}
	r.AddTo(cmd)
	cmd.Flags().StringVarP(&to, "output", "o", "", "file to write, or - for standard output")
	_ = cmd.MarkFlagRequired("output")
	return cmd
}

// writePage writes a page to a file.
func writePage(a *cli.App, to string, data *overview.Data) error {
	if to == "-" {
		return overview.Write(a.Out, data)
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	return errors.Join(cli.JoinOnce(overview.Write(w, data), w.Flush()), f.Close())
}
