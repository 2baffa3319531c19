package look

import (
	"fmt"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/transactions"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
	"github.com/rocketstore/rocketstore/txstate"
)

// TxRow is a transaction in JSON.
type TxRow struct {
	Index      int64  `json:"index"`
	ClOffset   int64  `json:"clOffset"`
	Size       int32  `json:"size"`
	Timestamp  int64  `json:"timestamp"` // seconds
	GroupHash  int32  `json:"groupHash"`
	State      int32  `json:"state"`
	Group      string `json:"group"`
	Topic      string `json:"topic"`
	MsgID      string `json:"msgId"`
	Age        int64  `json:"age"` // seconds
	Filler     bool   `json:"filler,omitempty"`
	Half       bool   `json:"half,omitempty"` // a half message of 4.3 and later, not a record of the state table
	Keys       string `json:"keys,omitempty"`
	*TxHistory        // nil with --table
}

// TxHistory is the history of a transaction in JSON.
type TxHistory struct {
	Outcome transactions.Outcome `json:"outcome"`
	Open    bool                 `json:"open"`
	Asked   bool                 `json:"asked"` // by RocketMQ, after its next start
	Checks  int                  `json:"checks"`
	Reason  string               `json:"reason,omitempty"`
	Events  []transactions.Event `json:"events"`
}

// RedoRow is a unit of the redo log in JSON.
type RedoRow struct {
	Index    int64  `json:"index"`
	File     string `json:"file"`
	Offset   int64  `json:"offset"`
	Size     int32  `json:"size"`
	TagsCode int64  `json:"tagsCode"`
}

const txHelp = `List the transactions of a store, as the commit log shows them. STATE is one of:

  open          waits for the answer of its producer
  committed     consumers get the message
  rolled back   they do not
  given up      the broker has stopped asking; "storectl pending commit" delivers it
  lost          it has no outcome, and no broker can ask for one
  ended         the record that would tell how has expired, or may be destroyed

HISTORY has the checks and each commit and rollback, with their physical offsets. It also says why
a broker asks about a transaction that has ended, or does not ask about an open one. --open lists
the open, given-up and lost ones, and those that rocketstore would ask about again.

A filter selects a transaction if one of its records matches. It sees the topic that the producer
named. The exit status is 1 if the state table or the saved progress contradicts a listed one.

--table and --redo list the state table and the redo log of 3.1 as they are stored. The states in
JSON are 4 (prepared), 8 (committed) and 12 (rolled back).`

func txVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var choice flags.Choice
	var o txOptions
	var table, redo bool
	cmd := &cobra.Command{
		Use:   "tx DIR",
		Short: "List the transactions of a store, and what has become of them",
		Long:  txHelp,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := choice.Compile(a); err != nil {
				return err
			}
			if given := choice.Given(); given != nil && (table || redo) {
				return fmt.Errorf("--%s selects transactions, but --table and --redo list whole files: leave one out", given[0])
			} else if given != nil {
				o.Filter, o.Range = &choice.Chosen.Filter, choice.Chosen.Range
			}
			return stores.ReadDerived(a, &r, args[0], func(d *read.Dir) error {
				defer stores.PrintReadTime(a, d, time.Now())
				switch {
				case redo:
					reportMissing(a, d, "redo log", derive.RedoLogDir)
					return printRedoUnits(a, cmd, d)
				case table || stores.IsRebuilt(d): // that has no log
					reportMissing(a, d, "state table", derive.StateTableDir)
					return o.print(a, transactions.InStateTable(cmd.Context(), d, a.Finding))
				}
				return o.print(a, transactions.List(cmd.Context(), d, o.Query, a.Finding))
			})
		},
	}
	flags.AddLogDirs(cmd, &r.LogDirs)
	choice.AddTo(cmd)
	flags.AddSeveral(cmd, &o.groups, "group", "only transactions of this producer group")
	cmd.Flags().Int64Var(&o.limit, "limit", 0, "stop after this many transactions (0: no limit)")
	cmd.Flags().BoolVar(&o.Unfinished, "open", false, "only unfinished transactions")
	cmd.Flags().BoolVar(&table, "table", false, "list the state table")
	cmd.Flags().BoolVar(&redo, "redo", false, "list the redo log")
	for _, name := range []string{"open", "table", "group", "limit"} {
		cmd.MarkFlagsMutuallyExclusive(name, "redo")
	}
	cmd.AddCommand(txExportVerb(a))
	return cmd
}

// reportMissing says that a store lacks the files of the state table or the redo log.
func reportMissing(a *cli.App, d *read.Dir, what, folder string) {
	if files, err := d.ListSegments(folder, finding.Ignore); err != nil || len(files) > 0 { // the list reports an error
		return
	}
	if !d.HasStateTable() {
		a.Remark("this store keeps transactions as half messages, and has no " + what)
		return
	}
	for range readable(a, transactions.Unfinished(a.Verb.Context(), d, finding.Ignore)) {
		a.Missing(fmt.Errorf("the %s is missing: %s has no files, although transactions are open; %s", what, folder,
			remedy.Textf("%v rebuilds it", remedy.Run("recover")).TextFor(d.Store)))
		return
	}
	a.Remark("the " + what + " is empty")
}

// txOptions select the rows of tx.
type txOptions struct {
	transactions.Query
	groups flags.Several[string]
	limit  int64
}

func (o *txOptions) print(a *cli.App, rows iter.Seq2[transactions.Transaction, error]) error {
	now, printed := time.Now(), int64(0)
	t := a.Table(cli.Right("INDEX", 8), cli.Right("OFFSET", 14), cli.Left("STORED", 24), cli.Left("STATE", 11), cli.Left("GROUP", 20),
		cli.Left("TOPIC", 20), cli.Left("KEYS", 20), cli.Left("HISTORY", 0))
	for tx := range readable(a, rows) {
		isEndedRecord := o.Unfinished && tx.History == nil && tx.State != txstate.Prepared
		if isEndedRecord || len(o.groups) > 0 && !names.Among(o.groups, tx.Group) {
			continue
		}
		row := TxRow{
			Index: tx.Number, ClOffset: tx.CommitOffset, Size: tx.Size, GroupHash: tx.GroupHash, State: int32(tx.State),
			Group: tx.Group, Topic: tx.Topic, MsgID: tx.MsgID, Keys: tx.Keys, Filler: tx.Filler,
		}
		stored, state, history := "-", tx.State.String(), ""
		if tx.StoreTimestamp != 0 {
			row.Timestamp, row.Age = tx.Seconds(), int64(now.Sub(time.UnixMilli(tx.StoreTimestamp))/time.Second)
			stored = cli.Clock(tx.StoreTimestamp)
		}
		if h := tx.History; h != nil {
			row.Half, row.TxHistory = h.Half, &TxHistory{h.Outcome, h.Open, h.Asked, h.Checks, h.Reason.Text, h.Events}
			state, history = string(h.Outcome), h.String()
		} else if tx.Filler {
			state = "filler"
		}
		err := t.Row(row, tx.Number, tx.CommitOffset, stored, state, tx.Group, tx.Topic, tx.Keys, history)
		printed++
		if err != nil || printed == o.limit {
			return err
		}
	}
	if printed == 0 && !a.JSON {
		a.Remark("no transaction found")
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
