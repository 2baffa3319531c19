package look

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// TxRow is a transaction in JSON.
type TxRow struct {
	Index     int64  `json:"index"`
	ClOffset  int64  `json:"clOffset"`
	Size      int32  `json:"size"`
	Timestamp int64  `json:"timestamp"` // seconds
	GroupHash int32  `json:"groupHash"`
	State     int32  `json:"state"`
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	MsgID     string `json:"msgId"`
	Age       int64  `json:"age"` // seconds
	Filler    bool   `json:"filler,omitempty"`
	Half      bool   `json:"half,omitempty"` // a half message of 4.3 and later, not a record of the state table
}

// RedoRow is a unit of the redo log in JSON.
type RedoRow struct {
	Index    int64  `json:"index"`
	File     string `json:"file"`
	Offset   int64  `json:"offset"`
	Size     int32  `json:"size"`
	TagsCode int64  `json:"tagsCode"`
}

func txVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var open, redo bool
	cmd := &cobra.Command{
		Use:   "tx DIR",
		Short: "List the transactions of a store",
		Long: `List the transactions of a store with their group, topic, message id and age.

For 4.3 and later, tx lists the open half messages by queue offset. A half message is open if no op
message after the stored progress ends it. Copies of one message are listed once.

For 3.1, tx lists the state table. The states are 4 (prepared), 8 (committed) and 12 (rolled back).
A record that does not match its message, or is open without one, is a finding. If the state table
is missing, each open transaction in the redo log or commit log is listed, and is a finding.
--redo lists the redo log instead, and reports stale or mismatched units. A store upgraded from 3.1 shows its state table
first, then its half messages with the state "half".

A 3.1 store that lost its "transaction" folder is recognized by config/rocketstore.json, the index,
or its records.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.ReadDerived(a, &r, args[0], func(d *read.Dir) error {
				defer stores.PrintReadTime(a, d, time.Now())
				if redo {
					return printRedoUnits(a, cmd, d)
				}
				return printTransactions(a, cmd, d, open)
			})
		},
	}
	flags.AddLogDirs(cmd, &r.LogDirs)
	cmd.Flags().BoolVar(&open, "open", false, "only open transactions")
	cmd.Flags().BoolVar(&redo, "redo", false, "list the redo log")
	cmd.MarkFlagsMutuallyExclusive("open", "redo")
	cmd.AddCommand(txExportVerb(a))
	return cmd
}

func printTransactions(a *cli.App, cmd *cobra.Command, d *read.Dir, onlyOpen bool) error {
	now := time.Now()
	both := d.HasStateTable() && d.HasHalfTopic()
	t := a.Table(cli.Right("INDEX", 8), cli.Right("OFFSET", 14), cli.Right("SIZE", 7), cli.Left("STORED", 24),
		cli.Left("STATE", 11), cli.Left("GROUP", 20),
		cli.Left("TOPIC", 20), cli.Left("MSGID", 32), cli.Left("AGE", 0))
	for tx := range readable(a, transactions.All(cmd.Context(), d, a.Finding)) {
		if onlyOpen && !tx.Open() {
			continue
		}
		age := now.Sub(time.UnixMilli(tx.StoreTimestamp)).Truncate(time.Second)
		row := TxRow{
			tx.Number, tx.CommitOffset, tx.Size, tx.Seconds(), tx.GroupHash, int32(tx.State), tx.Group, tx.Topic, tx.MsgID, int64(age / time.Second), tx.Filler, tx.Half,
		}
		state := tx.State.String()
		switch {
		case tx.Filler:
			state = "filler"
		case tx.Half && both:
			state = "half"
		}
		if err := t.Row(row, tx.Number, tx.CommitOffset, tx.Size, cli.Clock(tx.StoreTimestamp), state, tx.Group, tx.Topic, tx.MsgID, age); err != nil {
			return err
		}
	}
	return nil
}

func printRedoUnits(a *cli.App, cmd *cobra.Command, d *read.Dir) error {
	t := a.Table(cli.Right("INDEX", 9), cli.Right("OFFSET", 14), cli.Right("SIZE", 7), cli.Right("TAGSCODE", 14), cli.Left("", 0))
	for u := range readable(a, transactions.RedoUnits(cmd.Context(), d, a.Finding)) {
		what := "prepared"
		if at, ends := u.Resolves(); ends {
			what = fmt.Sprintf("ends %d", at)
		}
		if err := t.Row(RedoRow{u.Index, u.File, u.PhysicalOffset, u.Size, u.TagsCode}, u.Index, u.PhysicalOffset, u.Size, u.TagsCode, what); err != nil {
			return err
		}
	}
	return nil
}
