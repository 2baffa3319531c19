package look

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/indexfile"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// indexRow is the header of an index file in JSON. The key "slots" follows these keys. It can have millions of
// elements, so it is streamed.
type indexRow struct {
	File           string `json:"file"`
	BeginTimestamp int64  `json:"beginTimestamp"`
	EndTimestamp   int64  `json:"endTimestamp"`
	BeginOffset    int64  `json:"beginOffset"`
	EndOffset      int64  `json:"endOffset"`
	SlotCount      int32  `json:"slotCount"`
	IndexCount     int32  `json:"indexCount"`
}

type entryRow struct {
	File     string `json:"file"`
	Entry    int32  `json:"entry"`
	KeyHash  int32  `json:"keyHash"`
	Offset   int64  `json:"offset"`
	TimeDiff int32  `json:"timeDiff"`
	Previous int32  `json:"previous"`
}

func indexVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	cmd := &cobra.Command{
		Use:   "index DIR",
		Short: "List the headers and entries of the index files",
		Long: `List each index file: one row for its header, then one row per entry.

With --json, the header has "slots", the used slots as [slot, newest entry]. Each entry has "entry",
its number.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.ReadDerived(a, &r, args[0], func(d *read.Dir) error {
				stores.RemarkOnArchives(a, d, &flags.Queues{}, "this index leads into the commit log; get --key also searches %s")
				for x := range readable(a, indexfile.All(cmd.Context(), d.Tree, a.Finding)) {
					if err := indexFile(a, x); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	r.AddTo(cmd)
	return cmd
}

func indexFile(a *cli.App, x *indexfile.File) error {
	head := indexHeading
	if a.JSON {
		head = indexHeader
	}
	if err := head(a, x); err != nil {
		return err
	}
	t := a.Table(cli.Right("ENTRY", 10), cli.Right("KEYHASH", 12), cli.Right("OFFSET", 14), cli.Right("SECONDS", 8), cli.Right("PREVIOUS", 10))
	for e, err := range x.Entries() {
		if err != nil {
			a.Trouble(err)
			return nil
		}
		row := entryRow{x.File, e.Number, e.KeyHash, e.PhysicalOffset, e.TimeDiff, e.Previous}
		if err := t.Row(row, e.Number, e.KeyHash, e.PhysicalOffset, e.TimeDiff, e.Previous); err != nil {
			return err
		}
	}
	return nil
}

// indexHeader prints the header's row in JSON.
func indexHeader(a *cli.App, x *indexfile.File) error {
	row, err := json.Marshal(indexRow{
		x.File, x.BeginTimestamp, x.EndTimestamp, x.BeginOffset, x.EndOffset, x.SlotCount, x.IndexCount,
	})
	if err != nil {
		return err
	}
	// Write errors are sticky, so only the last write is checked.
	_, _ = a.Out.Write(bytes.TrimSuffix(row, []byte("}")))
	_, _ = a.Out.WriteString(`,"slots":[`)
	comma := ""
	for v, err := range x.Slots() {
		if err != nil {
			a.Trouble(err)
			break
		}
		fmt.Fprintf(a.Out, "%s[%d,%d]", comma, v.Slot, v.Newest)
		comma = ","
	}
	_, err = a.Out.WriteString("]}\n")
	return err
}

// indexHeading prints the header as lines of text.
func indexHeading(a *cli.App, x *indexfile.File) error {
	used := 0
	for _, err := range x.Slots() {
		if err != nil {
			a.Trouble(err)
			break
		}
		used++
	}
	_, err := fmt.Fprintf(a.Out, "%s: %s to %s, offsets %d to %d, index count %d of %d, slot count %d, %d of %d slots in use\n",
		x.File, cli.Clock(x.BeginTimestamp), cli.Clock(x.EndTimestamp), x.BeginOffset, x.EndOffset, x.IndexCount, x.Shape.Entries,
		x.SlotCount, used, x.Shape.Slots)
	return err
}
