package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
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

func (a *app) values() *cobra.Command {
	var r reading
	cmd := &cobra.Command{
		Use:   "values DIR [PREFIX]",
		Short: "List the values that a program keeps in a store",
		Long: `List the values that a program has stored with Batch.SetValue, by key. PREFIX selects the keys that
begin with it. OFFSET is the physical offset of the record that last wrote the value.`,
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.read(&r, args[0], func(d *inspect.Dir) error {
				defer a.seen(d, time.Now())
				c, err := d.Catalog(cmd.Context(), a.finding)
				if err != nil {
					return err
				}
				t := a.table(column{"KEY", 32}, column{"OFFSET", -12}, column{"BYTES", -7}, column{"VALUE", 0})
				for e := range c.Values(strings.Join(args[1:], "")) {
					row := valueRow{e.Name, e.Value, e.At, unlessUTF8([]byte(e.Name)), unlessUTF8([]byte(e.Value))}
					if err := t.row(row, e.Name, e.At, len(e.Value), e.Value); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	r.flags(cmd)
	return cmd
}

// catalog reads the trims, deleted topics and values of a store, and reports what it cannot read.
func (a *app) catalog(ctx context.Context, d *inspect.Dir) *inspect.Catalog {
	c, err := d.Catalog(ctx, a.finding)
	if err != nil && ctx.Err() == nil {
		a.trouble(fmt.Errorf("removed messages may look as if they were still served: %w", err))
	}
	return c
}
