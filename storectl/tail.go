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
	var body, format string
	var follow bool
	var last int
	cmd := &cobra.Command{
		Use:   "tail DIR [-f]",
		Short: "Print the last records of the log, and follow new ones with -f",
		Long: `Print the last records of the log. With -f, keep printing new records until Ctrl-C. tail reads the
files directly, so it needs no consumer group or network. If the log has too few matches, tail begins
with the newest that only a compaction log or tiered storage has.

tail waits for a partly written record. It reports damage once complete records follow it. --from
starts at a physical offset, and --cursor starts where the previous call ended.`,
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
				o := inspect.TailOptions{From: s.limits.From}
				enough, surplus := false, int64(0)
				if o.From == 0 {
					if o.From, surplus, err = s.findLast(cmd.Context(), d, int64(last)); err != nil {
						return err
					}
					enough = surplus >= 0
				}
				if enough {
					a.warnOfChosen(d, &s.queueChoice)
				} else {
					a.reportOmitted(cmd.Context(), d, &s.queueChoice, s.limits.From, s.filter.Since)
				}
				if !enough {
					if done, err := a.tailArchived(cmd.Context(), d, &s, -surplus); done || err != nil {
						return err
					}
				}
				o.WholeBatches = follow || s.cursor != ""
				if !follow {
					defer a.seen(d, time.Now())
					o.Wait, o.Patience = func(context.Context) error { return errTailEnd }, 1
				}
				return a.printTail(cmd.Context(), d, &s, o, surplus)
			})
		},
	}
	r.flags(cmd)
	s.flags(cmd)
	f := cmd.Flags()
	f.BoolVarP(&follow, "follow", "f", false, "keep printing new records")
	f.IntVarP(&last, "number", "n", 10, "number of matching records to start with")
	bodyFlag(cmd, &body)
	formatFlag(cmd, &format)
	return cmd
}

// findLast returns the physical offset where the last n matches start, or -1. The log has n+surplus matches from there on:
// more if that is a batch, and fewer if it has no others. findLast reads one segment after another, from the last.
func (s *selection) findLast(ctx context.Context, d *inspect.Dir, n int64) (from, surplus int64, err error) {
	segs, _, err := d.Segments(func(inspect.Finding) {})
	if err != nil || n <= 0 {
		return -1, 0, err
	}
	type match struct{ physicalOffset, rows int64 }
	var limits inspect.LogRange
	var end int64
	from, surplus = -1, -n
	for i := len(segs) - 1; i >= 0 && surplus < 0; i-- {
		var matches []match
		limits = inspect.LogRange{From: segs[i].Start, To: limits.From}
		for r, err := range d.Log(ctx, limits, func(inspect.Finding) {}) {
			if err != nil {
				return 0, 0, err
			}
			if end = max(end, r.PhysicalOffset+1); !s.selects(d, &r) {
				continue
			}
			matches, surplus = append(matches, match{r.PhysicalOffset, s.rows()}), surplus+s.rows()
			for surplus >= matches[0].rows {
				matches, surplus = matches[1:], surplus-matches[0].rows
			}
			from = matches[0].physicalOffset
		}
	}
	if s.where.expr != nil {
		s.where.expr.CountFrom = end
	}
	return from, surplus, nil
}

// tailArchived prints the last n matches that are older than the log, and reports whether that reaches --limit. With a cursor or
// --from, it only warns of such matches.
func (a *app) tailArchived(ctx context.Context, d *inspect.Dir, s *selection, n int64) (done bool, _ error) {
	o := inspect.ArchiveOptions{Filter: s.filter, Range: s.limits, ByTime: true, OlderOnly: true}
	if s.cursor != "" || s.limits.From != 0 {
		if hasOlder(ctx, d, o) {
			a.remarkOnArchives(d, &s.queueChoice, "with --from or --cursor, tail leaves out the messages that are only in %s; cat lists them")
			a.incomplete()
		}
		return false, nil
	}
	var last []inspect.LogRecord
	for r, err := range d.WithArchived(ctx, nil, o, a.finding) {
		if err != nil {
			a.trouble(err)
		} else if d.Match(&s.filter, &r) {
			r.Record = r.Clone()
			last = append(last[max(0, int64(len(last))+1-n):], r)
		}
	}
	if done = s.limit > 0 && s.limit <= int64(len(last)); done {
		last = last[:s.limit]
	} else if s.limit > 0 {
		s.limit -= int64(len(last))
	}
	return done, joinOnce(s.printer.printAll(last, inspect.Batch{}), a.out.Flush())
}

// tailInterval is the pause at the end of the log, and the interval at which the cursor is saved.
const tailInterval = 200 * time.Millisecond

// printTail prints records until the tail ends. Saving the cursor syncs the disk, so it is not done for every record.
// It leaves out the first surplus messages of a batch at o.From.
func (a *app) printTail(ctx context.Context, d *inspect.Dir, s *selection, o inspect.TailOptions, surplus int64) (err error) {
	var printed, saved int64 // physical offsets
	var savedAt time.Time
	save := func() error {
		if printed == saved {
			return nil
		}
		saved, savedAt = printed, time.Now()
		return s.cursor.save(logCursor{Next: printed})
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
		if s.selects(d, &r) {
			if r.PhysicalOffset == o.From && 0 < surplus && surplus < s.rows() {
				s.inner = s.inner[surplus:]
			}
			s.trimToLimit(n)
			err = s.print(&r, a.batchOf(batches, &r))
			if n += s.rows(); err == nil {
				err = a.out.Flush()
			}
		}
		if err == nil {
			if printed = r.PhysicalOffset + int64(r.Size); time.Since(savedAt) >= tailInterval {
				err = save()
			}
		}
		if err != nil {
			return err
		}
		if s.limit > 0 && n >= s.limit {
			return nil
		}
	}
	return nil
}
