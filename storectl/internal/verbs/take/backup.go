package take

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/storectl/internal/buckets"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/metrics"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

type backupFlags struct {
	buckets.Upload
	follow bool
	http   string
	every  time.Duration
}

const backupHelp = `Copy a store to object storage, even while a broker of either kind runs on it. DIR is only read.
The command uploads what the bucket lacks, so it also continues after an interruption.

With --follow it goes on, and outlasts outages of the bucket. A signal makes it upload the rest for
at most 20 seconds. The broker's retention does not wait for this command, as it does with
"storectl broker --backup URL". The exit status is 1 after a gap, for a record with a wrong checksum,
or if tiered storage is not found.

A URL has one writer: a store, or the members of a group. Beside another one, the command changes
nothing. If that one has not stopped cleanly, the command first watches it, by default for 90 seconds.
See also "storectl help restore".

` + buckets.Help

func backupVerb(a *cli.App) *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup DIR URL [--follow]",
		Short: "Copy a store to object storage; list, verify and prune such a backup",
		Long:  backupHelp,
		Args:  cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, name := range []string{"http", "report-every", "backup-interval"} {
				if !f.follow && cmd.Flags().Changed(name) {
					return fmt.Errorf("--%s goes with --follow", name)
				}
			}
			return runBackup(cmd.Context(), a, &f, args[0], args[1])
		},
	}
	f.AddTo(cmd)
	flags.AddLogDirs(cmd, &f.LogDirs)
	set := cmd.Flags()
	set.BoolVar(&f.follow, "follow", false, "keep uploading until a signal")
	set.DurationVar(&f.every, "report-every", time.Minute, "interval between progress lines")
	set.StringVar(&f.http, "http", "", "serve metrics and health on this HOST:PORT (default host 127.0.0.1)")
	cmd.AddCommand(backupListVerb(a), backupVerifyVerb(a), backupPruneVerb(a))
	return cmd
}

func runBackup(ctx context.Context, a *cli.App, f *backupFlags, dir, url string) (err error) {
	if f.every <= 0 {
		return errors.New("--report-every must be positive")
	}
	if err := stores.CheckTiered(a); err != nil {
		return err
	}
	if f.Logger, err = cli.NewLogger(a.Err, "warn", a.LogFormat()); err != nil {
		return err
	}
	b, err := f.Target(url, dir)
	if err != nil {
		return err
	}
	b.TieredDir = a.Tiered
	if f.follow {
		err = uploadUntilSignal(ctx, a, f, b, dir)
	} else {
		err = uploadOnce(ctx, a, b, dir)
	}
	if err != nil {
		return err
	}
	s := b.Status()
	if s.Incomplete {
		a.Raise(cli.StatusFindings)
	} else if !f.follow {
		err = stores.Read(a, &stores.Reading{LogDirs: f.LogDirs}, dir, func(d *read.Dir) error {
			input.ReportIncomplete(a, d, s.Uploaded) // the backup may have the segments of an earlier gap
			return nil
		})
	}
	return errors.Join(err, printBackupStatus(a, s))
}

func uploadOnce(ctx context.Context, a *cli.App, b *backups.Backup, dir string) error {
	bar := a.Progress()
	defer bar.Clear()
	var total int64
	return reportWhile(func() error { return b.Upload(ctx, dir) }, 200*time.Millisecond, func() {
		behind := b.Status().Behind
		total = max(total, behind)
		bar.Update(total-behind, total)
	})
}

func uploadUntilSignal(ctx context.Context, a *cli.App, f *backupFlags, b *backups.Backup, dir string) (err error) {
	probes, err := metrics.Serve(ctx, f.http, metrics.Backup(b.Status), a.DroppedLines)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, probes.Stop(context.WithoutCancel(ctx))) }()
	if f.http != "" {
		if err := cli.Announce(a, map[string]string{"backup": dir, "http": probes.Addr}); err != nil {
			return err
		}
	}
	return reportWhile(func() error { return b.Follow(ctx, dir) }, f.every, func() {
		_ = printBackupStatus(a, b.Status()) // a closed output must not stop a backup
	})
}

func printBackupStatus(a *cli.App, s rocketstore.BackupStats) error {
	if a.JSON {
		return errors.Join(a.Line(map[string]any{
			"uploaded": s.Uploaded, "lagBytes": s.Behind, "lagMillis": s.Lag.Milliseconds(),
			"failures": s.Failures, "missedBytes": s.Missed, "warning": s.Warning,
		}), a.Out.Flush())
	}
	text := fmt.Sprintf("uploaded up to offset %d", s.Uploaded)
	if s.Behind > 0 {
		text += fmt.Sprintf(", %d bytes and %v behind", s.Behind, s.Lag.Round(time.Second))
	}
	if s.Warning != "" {
		text += "; " + cli.Printable(s.Warning)
	}
	fmt.Fprintln(a.Out, text)
	return a.Out.Flush()
}
