package take

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/engine/snapshot"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

var errSnapshotTo = errors.New("already exists: a snapshot needs a new directory")

func snapshotVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var to, share string
	ways := []string{"auto", "clone", "link", "copy"}
	cmd := &cobra.Command{
		Use:   "snapshot DIR --to NEW",
		Short: "Back up a store, even while a broker runs on it",
		Long: `Back up a store into the directory NEW, even while a broker runs on DIR. Full files are cloned if
the file system supports it, or else copied. Files in use are copied up to the last record. Opening
the backup adds any missing queue units. NEW appears only when the backup is complete. It also holds
compaction logs and tiered storage. No file in NEW is more readable than its original.

An interrupted snapshot leaves NEW.partial, and the same command resumes it. Files that have changed
meanwhile are copied again, so the backup shows the store at the time of the last run.

--share link hard-links the full files, so they take no extra space. rocketstore breaks such a link
before it writes, but RocketMQ and other programs then change both stores.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(ways, share) {
				return fmt.Errorf("--share %s: must be auto, clone, link or copy", share)
			}
			return stores.Read(a, &r, args[0], func(d *read.Dir) error {
				to, err := r.Target(args[0], to)
				if err != nil {
					return err
				}
				if input.Exists(to) {
					return fmt.Errorf("%s: %w", to, errSnapshotTo)
				}
				logs, err := r.Logs(args[0])
				if err != nil {
					return err
				}
				target := snapshot.Dir{From: snapshot.Home{Dir: args[0], Logs: logs}, Sharing: share, Originals: d.FS}
				s, err := resume.Snapshot(cmd.Context(), d, target, to, a.Finding, func(reused int) {
					a.Remark(fmt.Sprintf("resumed an interrupted snapshot; files already copied: %d", reused))
				})
				if err != nil {
					return fmt.Errorf("snapshot of %s: %w", args[0], err)
				}
				if a.Status() == cli.StatusFine { // the snapshot reports what the queues show
					input.ReportIncomplete(a, d, 0)
				}
				return a.Table(cli.Right("LOG END", 14), cli.Right("SHARED", 8), cli.Right("COPIED", 8),
					cli.Right("BYTES", 14), cli.Right("LEFT OUT", 10), cli.Left("LOOKED AT", 0)).
					Row(s, s.LogEnd, s.Shared, s.Copied, s.Bytes, s.LeftOut, cli.Clock(s.At))
			})
		},
	}
	r.AddTo(cmd)
	cmd.Flags().StringVar(&to, "to", "", "directory to create")
	cmd.Flags().StringVar(&share, "share", "auto", "how full files are shared: auto (clone, or else copy), clone, link or copy")
	_ = cmd.MarkFlagRequired("to")
	return cmd
}
