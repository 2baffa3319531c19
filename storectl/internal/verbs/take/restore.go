package take

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/backup"
	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/internal/tool/backups"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
)

const restoreHelp = `Make a store in the directory NEW from a backup, as it was at the newest or a chosen moment.
"storectl backup list URL" shows the choices. NEW does not inherit the URL, so a trial cannot change
the backup.

A broker of either kind can open NEW. With ours, consumers may get a message again, but skip none.
Before RocketMQ serves NEW, stop all consumers: a running one would skip new messages.

NEW appears only when it is complete. An interruption leaves NEW.partial, and the same command
resumes it. The exit status is 1 if NEW needs a repair, because the original store was damaged.`

func restoreVerb(a *cli.App) *cobra.Command {
	var at backup.Point
	var times find.Filter
	cmd := &cobra.Command{
		Use:   "restore URL NEW [--until TIME | --to OFFSET]",
		Short: "Make a store from a backup in object storage, as it was at any moment",
		Long:  restoreHelp,
		Args:  cobra.ExactArgs(2),
	}
	flags.AddTimeRange(cmd, &times.Since, &times.Until)
	cmd.Flag("since").Usage = "start the log with the segment of this time (default: where the store's log then started)"
	cmd.Flag("until").Usage = `end the log before the first record after this time, such as "2h ago"`
	cmd.Flags().Int64Var(&at.To, "to", 0, "end the log at this physical offset")
	cmd.Flags().StringVar(&at.History, "history", "", "the history to restore, if backup list shows several")
	return onBackup(cmd, func(b *backups.Backup) error {
		if cmd.Flags().Changed("to") && (at.To <= 0 || times.Until != 0) {
			return errors.New("--to wants an offset above 0, and does not go with --until")
		}
		if cmd.Flags().Changed("until") && times.Until == 0 {
			return errors.New("--until wants a time after 1970; leave it out for the newest moment")
		}
		at.Since, at.Until = timeOf(times.Since), timeOf(times.Until)
		bar := a.Progress()
		r, err := b.Restore(cmd.Context(), cmd.Flags().Arg(1), at, &backup.RestoreOptions{Progress: bar.UpdatePhase})
		bar.Clear()
		if err != nil {
			return err
		}
		return printRestored(a, r, cmd.Flags().Arg(1))
	})
}

func printRestored(a *cli.App, r *backup.Restored, dir string) error {
	a.Remarks(r.Warnings)
	if r.NeedsRepair {
		a.Remark(remedy.Textf("%v prints the commands that repair the store", remedy.Run("check")).TextFor(remedy.Store{Dir: dir}))
		a.Raise(cli.StatusFindings)
	}
	if a.JSON {
		return a.Line(map[string]any{
			"history": r.History, "logStart": r.LogStart, "logEnd": r.LogEnd, "time": millisOf(r.Time), "stateTime": millisOf(r.StateTime),
			"overdueTimers": r.OverdueTimers, "reusedBytes": r.Reused, "needsRepair": r.NeedsRepair,
		})
	}
	if r.Reused > 0 {
		a.Labeled("resumed", "an interrupted restore had fetched %d bytes", r.Reused)
	}
	a.Labeled("restored", "offsets %d to %d of history %s", r.LogStart, r.LogEnd, r.History)
	if !r.Time.IsZero() {
		a.Labeled("last record", "%s", cli.Clock(r.Time.UnixMilli()))
	}
	if !r.StateTime.IsZero() {
		a.Labeled("state", "topics, groups and consumer offsets of %s", cli.Clock(r.StateTime.UnixMilli()))
	}
	if r.OverdueTimers > 0 {
		a.Labeled("overdue", "timed messages that are delivered as soon as a broker starts: %d", r.OverdueTimers)
	}
	a.Labeled("consumers", "storectl broker sends running consumers back, so they skip nothing")
	a.Labeled("RocketMQ", "before it serves this store, stop all consumers; then reset groups without offsets to the time of the state")
	return nil
}

// timeOf converts a time in ms. 0 gives the zero time.
func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

// millisOf is the reverse of timeOf.
func millisOf(t time.Time) int64 { return max(0, t.UnixMilli()) }
