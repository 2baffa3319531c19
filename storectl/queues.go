package main

import (
	"context"
	"encoding/hex"
	"iter"
	"math"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/inspect"
)

// unitRow is a unit of a consume queue in JSON, batchRow one of a batch queue, extRow one of an extension.
type unitRow struct {
	Topic    string `json:"topic"`
	QueueID  int32  `json:"queueId"`
	Index    int64  `json:"index"`
	Offset   int64  `json:"offset"`
	Size     int32  `json:"size"`
	TagsCode int64  `json:"tagsCode"`
}

type batchRow struct {
	unitRow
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
	unitRow
	Removed bool `json:"removed"`
}

type fillerRow struct {
	unitRow
	Filler bool `json:"filler"`
}

func (a *app) queues() *cobra.Command {
	var r reading
	var chosen queueChoice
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
			return a.readDerived(&r, args[0], func(d *inspect.Dir) error {
				a.warnOfChosen(d, &chosen)
				a.remarkOnArchives(d, &chosen, "the units of %s are not listed; stat shows their bounds")
				if ext {
					return a.extensions(cmd, d, chosen.places())
				}
				return a.units(cmd, d, chosen.places())
			})
		},
	}
	r.flags(cmd)
	f := cmd.Flags()
	severalFlag(cmd, &chosen.topics, "topic", "only queues of this topic")
	severalFlag(cmd, &chosen.queues, "queue", "only queues with this id")
	f.BoolVar(&ext, "ext", false, "list the extensions of the queues")
	return cmd
}

func (a *app) units(cmd *cobra.Command, d *inspect.Dir, places []inspect.QueueFilter) error {
	t := a.table(column{"TOPIC", 28}, column{"QUEUE", -5}, column{"INDEX", -9}, column{"OFFSET", -14}, column{"SIZE", -10}, column{"TAGSCODE", -20}, column{"", 0})
	empty, removals := true, a.catalog(cmd.Context(), d)
	for u, err := range inPlaces(cmd.Context(), d.Queues, places, a.finding) {
		empty = false
		if err != nil {
			a.trouble(err)
			continue
		}
		plain := unitRow{u.Topic, u.QueueID, u.Index, u.PhysicalOffset, u.Size, u.TagsCode}
		removed := !u.IsFiller() && u.Index < removals.Floors(u.Topic)[u.QueueID]
		var row any = plain
		switch b := u.Batch; {
		case b != nil:
			row = batchRow{plain, b.StoreTime, b.BaseOffset, b.BatchSize}
		case removed:
			row = removedRow{plain, true}
		case u.IsFiller():
			row = fillerRow{plain, true}
		}
		if err := t.row(row, u.Topic, u.QueueID, u.Index, u.PhysicalOffset, u.Size, u.TagsCode, describeUnit(&u, removed)); err != nil {
			return err
		}
	}
	if empty && places[0] != (inspect.QueueFilter{}) {
		a.remark("no unit matches; check --topic and --queue, or omit them to list all queues")
	}
	return nil
}

// describeUnit returns the table's note for a special unit.
func describeUnit(u *inspect.QueueUnit, removed bool) string {
	switch {
	case removed:
		return "removed"
	case u.Batch != nil:
		return "base " + itoa(u.Batch.BaseOffset) + ", " + itoa(int64(u.Batch.BatchSize)) + " messages, stored " + clock(u.Batch.StoreTime)
	case u.IsFiller():
		return "filler"
	case consumequeue.IsExtAddress(u.TagsCode):
		return "ext " + itoa(consumequeue.ExtOffset(u.TagsCode))
	case u.TagsCode > math.MaxInt32:
		return "due " + clock(u.TagsCode)
	}
	return ""
}

func (a *app) extensions(cmd *cobra.Command, d *inspect.Dir, places []inspect.QueueFilter) error {
	t := a.table(column{"TOPIC", 28}, column{"QUEUE", -5}, column{"EXTOFFSET", -10}, column{"SIZE", -5}, column{"TAGSCODE", -12}, column{"STORED", 24}, column{"BITMAP", 0})
	for u, err := range inPlaces(cmd.Context(), d.Extensions, places, a.finding) {
		if err != nil {
			a.trouble(err)
			continue
		}
		row := extRow{u.Topic, u.QueueID, u.Offset, u.End, u.Size, u.TagsCode, u.StoreTime, hex.EncodeToString(u.Bitmap)}
		bitmap := row.Bitmap
		if u.End {
			bitmap = "end of file"
		}
		if err := t.row(row, row.Topic, row.QueueID, row.ExtOffset, row.Size, row.TagsCode, clock(row.StoreTime), bitmap); err != nil {
			return err
		}
	}
	return nil
}

// queueWalk is a method of [inspect.Dir] that yields the units of some queues.
type queueWalk[U any] func(context.Context, inspect.QueueFilter, func(inspect.Finding)) iter.Seq2[U, error]

// inPlaces runs walk for each place in turn.
func inPlaces[U any](ctx context.Context, walk queueWalk[U], places []inspect.QueueFilter, report func(inspect.Finding)) iter.Seq2[U, error] {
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
