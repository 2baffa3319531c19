package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
)

func (a *app) cat() *cobra.Command {
	var r reading
	var s selection
	var body, format string
	cmd := &cobra.Command{
		Use:   "cat DIR",
		Short: "List the records of the commit log in log order",
		Long: `List the records of the commit log in log order.

The list continues after damage. A record with a wrong body CRC is marked "damaged":"crc". Other
damage is reported as a finding. Records after damage may be leftovers from before an earlier cut.

Messages that only a compaction log or tiered storage has come first, queue by queue. They are marked
"compaction" or "tiered", and have no physical offset. Such a copy also replaces a damaged record.

The records of an atomic batch show "batch at OFFSET", the physical offset of its head.

With --cursor FILE, the next call continues where this one stopped, and lists only new records. If a
broker may be running on the store, standard error shows when the store was read.

` + whereHelp,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.prepare(); err != nil {
				return err
			}
			return a.read(&r, args[0], func(d *inspect.Dir) error {
				p, err := a.formatted(d, format, body, &s.where.decoding)
				if err != nil {
					return err
				}
				defer p.warn()
				s.printer = p
				began := time.Now()
				err = s.each(cmd.Context(), a, d, s.print)
				a.seen(d, began)
				return err
			})
		},
	}
	r.flags(cmd)
	s.flags(cmd)
	bodyFlag(cmd, &body)
	formatFlag(cmd, &format)
	return cmd
}
