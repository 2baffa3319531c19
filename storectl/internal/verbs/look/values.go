package look

import (
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/removal"
	"github.com/rocketstore/rocketstore/internal/tool/listing"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/input"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// valueRow is a value in JSON.
type valueRow struct {
	Key            string `json:"key"`
	Value          string `json:"value"`
	PhysicalOffset int64  `json:"physicalOffset"` // of the record that has set it
	// The exact bytes of the fields that are not UTF-8.
	KeyBase64   []byte `json:"keyBase64,omitempty"`
	ValueBase64 []byte `json:"valueBase64,omitempty"`
}

// ExactBytes implements [cli.UserData].
func (valueRow) ExactBytes() string { return "" }

func valuesVerb(a *cli.App) *cobra.Command {
	var r stores.Reading
	cmd := &cobra.Command{
		Use:   "values DIR [PREFIX]",
		Short: "List the values that a program keeps in a store",
		Long: `List the values that a program has stored with Batch.SetValue, by key. PREFIX selects the keys that
begin with it. OFFSET is the physical offset of the record that last wrote the value.`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return stores.Read(a, &r, args[0], func(d *read.Dir) error {
				input.ReportIncomplete(a, d, 0)
				defer stores.PrintReadTime(a, d, time.Now())
				c, err := removal.ReadCatalog(cmd.Context(), d, a.Finding)
				if err != nil {
					return err
				}
				t := a.Table(cli.Left("KEY", 32), cli.Right("OFFSET", 12), cli.Right("BYTES", 7), cli.Left("VALUE", 0))
				for e := range c.Values(strings.Join(args[1:], "")) {
					row := valueRow{e.Name, e.Value, e.At, listing.UnlessUTF8([]byte(e.Name)), listing.UnlessUTF8([]byte(e.Value))}
					t.Add(row, e.Name, e.At, len(e.Value), e.Value)
				}
				return nil
			})
		},
	}
	r.AddTo(cmd)
	return cmd
}
