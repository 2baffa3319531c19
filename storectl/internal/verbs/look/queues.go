package look

import (
	"context"
	"encoding/hex"
	"fmt"
	"iter"
	"math"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// UnitRow is a unit of a consume queue in JSON, batchRow one of a batch queue, extRow one of an extension.
type UnitRow struct {
	Topic    string `json:"topic"`
	QueueID  int32  `json:"queueId"`
	Index    int64  `json:"index"`
	Offset   int64  `json:"offset"`
	Size     int32  `json:"size"`
	TagsCode int64  `json:"tagsCode"`
}

type batchRow struct {
	UnitRow
	StoreTime  int64 `json:"storeTime"`
	BaseOffset int64 `json:"baseOffset"`
	BatchSize  int16 `json:"batchSize"`
}

type extRow struct {
	Topic     string `json:"topic"`
	QueueID   int32  `json:"queueId"`
	ExtOffset int64  `json:"extOffset"`
	End       bool   `json:"end,omitempty"` // the end-of-file mark, which has no other fields
	Size      int16  `json:"size"`
	TagsCode  int64  `json:"tagsCode"`
	StoreTime int64  `json:"storeTime"`
	Bitmap    string `json:"bitmap"` // hex
}

type removedRow struct {
	UnitRow
	Removed bool `json:"removed"`
}

// FillerRow is a unit that stands for no message, in JSON.
type FillerRow struct {
	UnitRow
	Filler bool `json:"filler"`
}

func queuesVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	var chosen flags.Queues
	var ext bool
	cmd := &cobra.Command{
		Use:   "queues DIR",
		Short: "List the units of the consume queues as they are on disk",
		Long: `List the units of the consume queues and batch queues as they are on disk, by topic and queue id.
The list includes fillers, which stand for no message, and units that point past the end of the log.
Zeroed units are skipped; they are a finding if other units follow them. The units of trimmed
messages and deleted topics are marked "removed".

--ext lists the units of consumequeue_ext instead. A queue unit refers to one of them with the tags
code -9223372036854775808 + extOffset.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.ReadDerived(a, &r, args[0], func(d *read.Dir) error {
				stores.WarnOfChosen(a, d, &chosen)
				stores.RemarkOnArchives(a, d, &chosen, "the units of %s are not listed; stat shows their bounds")
				if ext {
					return printExtensions(a, cmd, d, chosen.Places())
				}
				return printUnits(a, cmd, d, chosen.Places())
			})
		},
	}
	r.AddTo(cmd)
	f := cmd.Flags()
	flags.AddSeveral(cmd, &chosen.Topics, "topic", "only queues of this topic")
	flags.AddSeveral(cmd, &chosen.QueueIDs, "queue", "only queues with this id")
	f.BoolVar(&ext, "ext", false, "list the extensions of the queues")
	return cmd
}

func printUnits(a *cli.App, cmd *cobra.Command, d *read.Dir, places []read.QueueFilter) error {
	t := a.Table(cli.Left("TOPIC", 28), cli.Right("QUEUE", 5), cli.Right("INDEX", 9), cli.Right("OFFSET", 14),
		cli.Right("SIZE", 10), cli.Right("TAGSCODE", 20), cli.Left("", 0))
	empty, removals := true, stores.Catalog(cmd.Context(), a, d)
	for u, err := range inPlaces(cmd.Context(), d.Queues, places, a.Finding) {
		empty = false
		if err != nil {
			a.Trouble(err)
			continue
		}
		plain := UnitRow{u.Topic, u.QueueID, u.Index, u.PhysicalOffset, u.Size, u.TagsCode}
		removed := !u.IsFiller() && u.Index < removals.Floors(u.Topic)[u.QueueID]
		var row any = plain
		switch b := u.Batch; {
		case b != nil:
			row = batchRow{plain, b.StoreTime, b.BaseOffset, b.BatchSize}
		case removed:
			row = removedRow{plain, true}
		case u.IsFiller():
			row = FillerRow{plain, true}
		}
		if err := t.Row(row, u.Topic, u.QueueID, u.Index, u.PhysicalOffset, u.Size, u.TagsCode, describeUnit(&u, removed)); err != nil {
			return err
		}
	}
	if empty && places[0] != (read.QueueFilter{}) {
		a.Remark("no unit matches; check --topic and --queue, or omit them to list all queues")
	}
	return nil
}

// describeUnit returns the table's note for a special unit.
func describeUnit(u *read.QueueUnit, removed bool) string {
	switch {
	case removed:
		return "removed"
	case u.Batch != nil:
		return fmt.Sprintf("base %d, %d messages, stored %s", u.Batch.BaseOffset, u.Batch.BatchSize, cli.Clock(u.Batch.StoreTime))
	case u.IsFiller():
		return "filler"
	case consumequeue.IsExtAddress(u.TagsCode):
		return fmt.Sprint("ext ", consumequeue.ExtOffset(u.TagsCode))
	case u.TagsCode > math.MaxInt32:
		return "due " + cli.Clock(u.TagsCode)
	}
	return ""
}

func printExtensions(a *cli.App, cmd *cobra.Command, d *read.Dir, places []read.QueueFilter) error {
	t := a.Table(cli.Left("TOPIC", 28), cli.Right("QUEUE", 5), cli.Right("EXTOFFSET", 10), cli.Right("SIZE", 5),
		cli.Right("TAGSCODE", 12), cli.Left("STORED", 24), cli.Left("BITMAP", 0))
	for u := range readable(a, inPlaces(cmd.Context(), d.Extensions, places, a.Finding)) {
		row := extRow{u.Topic, u.QueueID, u.Offset, u.End, u.Size, u.TagsCode, u.StoreTime, hex.EncodeToString(u.Bitmap)}
		bitmap := row.Bitmap
		if u.End {
			bitmap = "end of file"
		}
		if err := t.Row(row, row.Topic, row.QueueID, row.ExtOffset, row.Size, row.TagsCode, cli.Clock(row.StoreTime), bitmap); err != nil {
			return err
		}
	}
	return nil
}

// queueWalk is a method of [read.Dir] that yields the units of some queues.
type queueWalk[U any] func(context.Context, read.QueueFilter, func(finding.Finding)) iter.Seq2[U, error]

// inPlaces runs walk for each place in turn.
func inPlaces[U any](ctx context.Context, walk queueWalk[U], places []read.QueueFilter, report func(finding.Finding)) iter.Seq2[U, error] {
	return func(yield func(U, error) bool) {
		for _, p := range places {
			for u, err := range walk(ctx, p, report) {
				if !yield(u, err) {
					return
				}
			}
		}
	}
}

// readable yields the items of a list, and prints its errors.
func readable[T any](a *cli.App, list iter.Seq2[T, error]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for item, err := range list {
			if err != nil {
				a.Trouble(err)
			} else if !yield(item) {
				return
			}
		}
	}
}
