package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/inspect"
)

// errTailEnd stops a tail without --follow.
var errTailEnd = errors.New("the end of the log")

func (a *app) tail() *cobra.Command {
	var r reading
	var s selection
	var body string
	var follow bool
	var last int
	cmd := &cobra.Command{
		Use:   "tail DIR [-f]",
		Short: "Print the last records of the log, and follow new ones with -f",
		Long: `Print the last records of the log. With -f, keep printing new records until Ctrl-C. tail reads the
files directly, so it needs no consumer group or network.

tail waits for a partly written record. It reports damage once complete records follow it. --from
starts at a physical offset, and --cursor starts where the previous call ended.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := s.prepare(); err != nil {
				return err
			}
			return a.read(&r, args[0], func(d *inspect.Dir) error {
				p, err := a.records(d, body)
				if err != nil {
					return err
				}
				o := inspect.TailOptions{From: s.limits.From}
				enough := false
				if o.From == 0 {
					if o.From, enough, err = a.lastRecords(cmd.Context(), d, &s.filter, last); err != nil {
						return err
					}
				}
				if enough {
					a.warnOfChosen(d, &s.queueChoice)
				} else {
					a.reportOmitted(cmd.Context(), d, &s.queueChoice, s.limits.From, s.filter.Since)
				}
				o.WholeBatches = follow || s.cursor != ""
				if !follow {
					defer a.seen(d, time.Now())
					o.Wait, o.Patience = func(context.Context) error { return errTailEnd }, 1
				}
				return a.printTail(cmd.Context(), d, &s, o, p)
			})
		},
	}
	r.flags(cmd)
	s.flags(cmd)
	f := cmd.Flags()
	f.BoolVarP(&follow, "follow", "f", false, "keep printing new records")
	f.IntVarP(&last, "number", "n", 10, "number of records to start with")
	bodyFlag(cmd, &body)
	return cmd
}

// lastRecords returns the physical offset where the last n matching records start, and whether the log has that many. It
// searches from the last segment.
func (a *app) lastRecords(ctx context.Context, d *inspect.Dir, f *inspect.Filter, n int) (from int64, enough bool, err error) {
	segs, _, err := d.Segments(func(inspect.Finding) {})
	if err != nil || n <= 0 || len(segs) == 0 {
		return -1, n <= 0, err
	}
	for i := len(segs) - 1; ; i-- {
		var starts []int64
		for r, err := range d.Log(ctx, inspect.LogRange{From: segs[i].Start}, func(inspect.Finding) {}) {
			if err != nil {
				return 0, false, err
			}
			if d.Match(f, &r) {
				if starts = append(starts, r.PhysicalOffset); len(starts) > n {
					starts = starts[1:]
				}
			}
		}
		if len(starts) == n || i == 0 {
			if len(starts) == 0 {
				return -1, false, nil
			}
			return starts[0], len(starts) == n, nil
		}
	}
}

// tailInterval is the pause at the end of the log, and the interval at which the cursor is saved.
const tailInterval = 200 * time.Millisecond

// printTail prints records until the tail ends. Saving the cursor syncs the disk, so it is not done for every record.
func (a *app) printTail(ctx context.Context, d *inspect.Dir, s *selection, o inspect.TailOptions, p *records) (err error) {
	var printed, saved logCursor
	var savedAt time.Time
	save := func() error {
		if printed == saved {
			return nil
		}
		saved, savedAt = printed, time.Now()
		return s.cursor.save(printed)
	}
	defer func() { err = errors.Join(err, save()) }()
	if o.Wait == nil {
		o.Wait = func(ctx context.Context) error { return errors.Join(save(), sleep(ctx, tailInterval)) }
	}
	n := int64(0)
	batches := d.BatchFinder()
	defer batches.Close()
	for r, err := range d.Tail(ctx, o, a.finding) {
		switch {
		case errors.Is(err, errTailEnd):
			return nil
		case err != nil:
			a.trouble(err)
			continue
		}
		if d.Match(&s.filter, &r) {
			err = p.print(&r, a.batchOf(batches, &r))
			if n++; err == nil {
				err = a.out.Flush()
			}
		}
		if err == nil {
			if printed.Next = r.PhysicalOffset + int64(r.Size); time.Since(savedAt) >= tailInterval {
				err = save()
			}
		}
		if err != nil {
			return err
		}
		if s.limit > 0 && n == s.limit {
			return nil
		}
	}
	return nil
}
