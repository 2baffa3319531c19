package records

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/internal/tool/transfer"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/flags"
	"github.com/rocketstore/rocketstore/storectl/internal/resume"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// Selection walks the log for the verbs that list the chosen records.
type Selection struct {
	flags.Choice
	Filter       find.Filter   // set by Prepare
	Range        read.LogRange // set by Prepare; begins at the cursor
	Limit        int64
	Cursor       resume.Cursor
	archived     find.ArchiveProgress // of the cursor
	MessagesOnly bool                 // leaves out heads, trailers and an unfinished batch; passes all records of the catalog
	SkipsOwn     bool                 // leaves out all records of the store's own bookkeeping
	HasCatalog   bool                 // with MessagesOnly: the store has such records

	saved   logCursor      // as it was loaded
	filters string         // their fingerprint, for the cursor
	output  *trackedOutput // nil unless Resuming follows a file

	printer *Printer         // for Print; nil if the verb has its own output
	inner   []read.LogRecord // the selected messages of the current record, if it is a batch that is printed in parts
}

// AddTo adds the flags to a verb.
func (s *Selection) AddTo(cmd *cobra.Command) {
	f := cmd.Flags()
	s.Choice.AddTo(cmd)
	f.Int64Var(&s.Limit, "limit", 0, "stop after this many records (0: no limit)")
	f.StringVar((*string)(&s.Cursor), "cursor", "", "file that records the position in the log, so that the next call can resume")
}

// AddMessagesFlag adds --messages to a verb that prints records.
func (s *Selection) AddMessagesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.SkipsOwn, "messages", false, "leave out the records of the store's own bookkeeping, as --format csv does")
}

// Prepare builds the filter from the flags and reads the cursor.
func (s *Selection) Prepare(a *cli.App) error {
	if err := s.Compile(a); err != nil {
		return err
	}
	s.Filter, s.Range = s.Chosen.Filter, s.Chosen.Range
	return s.loadCursor(a)
}

// NewPrinter makes the printer that [Selection.Print] and [Selection.Tail] use, from the values of --format and --body.
func (s *Selection) NewPrinter(a *cli.App, d *read.Dir, format, form string) (_ *Printer, err error) {
	s.printer, err = NewPrinter(a, d, format, form, &s.Decoding)
	return s.printer, err
}

// Each calls f for each selected record. It advances the cursor only after the output has been flushed. A record for which f
// returns [transfer.ErrLeftOut] does not count toward --limit.
func (s *Selection) Each(ctx context.Context, a *cli.App, d *read.Dir, f func(*read.LogRecord, read.Batch) error) error {
	stores.ReportOmitted(ctx, a, d, &s.Queues, s.Range.From, s.Filter.Since)
	next, n := s.Range.From, int64(0)
	var failed error
	held := s.Chosen.Watch(d)
	batches := d.BatchFinder()
	defer batches.Close()
	var batch read.Batch
	needed := find.Narrow(d, new(s.needed()))
	records := func(yield func(read.LogRecord, error) bool) {
		for limits := s.Range; ; limits = (read.LogRange{From: next, To: batch.End}) {
			for r, err := range needed.Log(ctx, limits, a.Finding) {
				if s.isBeyond(&r) || !yield(r, err) {
					return
				}
			}
			// A writer may have finished the last batch in a segment that the walk had not listed.
			if batch.State != read.BatchWhole || next >= batch.End || next == limits.From {
				return
			}
		}
	}
	for r, err := range find.WithArchived(ctx, d, records, find.ArchiveOptions{Filter: s.Filter, Range: s.Range, Progress: s.archived}, a.Finding) {
		if ctx.Err() != nil {
			failed = s.Cursor.Resumable(ctx.Err())
			break
		}
		if err != nil {
			a.Trouble(err)
			continue
		}
		if failed = s.saveProgress(a, next); failed != nil {
			break
		}
		batch = BatchOf(a, batches, &r)
		if batch.State == read.BatchUnfinished && (s.MessagesOnly || s.Cursor != "") { // other records may take its place
			a.Remark("stopped before the " + batch.String())
			break
		}
		if s.selects(d, &r) {
			s.Chosen.CountKeysIn(d, &r)
			s.trimToLimit(n)
			if err := f(&r, batch); err == nil {
				n += s.rows()
			} else if !errors.Is(err, transfer.ErrLeftOut) {
				failed = err
				break
			}
		} else {
			held.Add(ctx, &r)
		}
		if r.Archive == "" {
			next = r.PhysicalOffset + int64(r.Size)
		}
		if s.Limit > 0 && n >= s.Limit {
			s.archived.Pass(&r)
			break
		}
	}
	finishedOrInterrupted := failed == nil || ctx.Err() != nil
	if finishedOrInterrupted && s.Cursor != "" {
		failed = cli.JoinOnce(failed, s.saveCursor(a, next, true))
	}
	if failed != nil {
		return failed
	}
	s.conclude(ctx, a, d, n > 0, held)
	s.remarkOnKeys(a, n)
	return nil
}

// remarkOnKeys names the keys without a match after n rows, unless a cursor or --limit has hidden a part of the log.
func (s *Selection) remarkOnKeys(a *cli.App, n int64) {
	if hasSeenAll := s.Cursor == "" && (s.Limit <= 0 || n < s.Limit); hasSeenAll {
		a.Remarks(s.Chosen.UnmetKeys())
	}
}

// conclude ends a walk. A call that continues at a cursor needs no reason for finding nothing new.
func (s *Selection) conclude(ctx context.Context, a *cli.App, d *read.Dir, found bool, held *selection.Held) {
	switch {
	case s.Range != s.Chosen.Range:
		a.Remarks(held.Remarks())
	case !found && selection.IsBackup(d): // the walk has not fetched the other topics
		s.Conclude(ctx, a, d, false, s.Chosen.Elsewhere(ctx, d))
	default:
		s.Conclude(ctx, a, d, found, held.Remarks())
	}
}

// Count returns the number of rows that [Selection.Print] would print.
func (s *Selection) Count(ctx context.Context, a *cli.App, d *read.Dir) (n int64, err error) {
	err = s.Each(ctx, a, d, func(*read.LogRecord, read.Batch) error {
		n += s.rows()
		return nil
	})
	return n, err
}

// needed returns a filter for all records that selects may accept.
func (s *Selection) needed() find.Filter {
	if s.HasCatalog {
		return find.Filter{OneOf: [][]find.Filter{{s.Filter, {Topic: names.CatalogTopic}}}}
	}
	return s.Filter
}

func (s *Selection) selects(d *read.Dir, r *read.LogRecord) bool {
	if p := s.printer; p != nil {
		s.inner = nil
		if (s.SkipsOwn || ListsMessages(p.format)) && names.Added(string(r.Topic)) {
			return false
		}
		if r.SysFlag.Has(message.FlagInnerBatch) && (p.Unpacks() || s.Filter.Where != nil) {
			s.inner = find.Messages(d, &s.Filter, r)
			return s.inner != nil
		}
	}
	if s.MessagesOnly && names.Added(string(r.Topic)) {
		return !transfer.IsBookkeeping(r)
	}
	return find.Match(d, &s.Filter, r)
}

// Print prints the record that [Selection.Each] has just passed on.
func (s *Selection) Print(r *read.LogRecord, batch read.Batch) error {
	if s.inner != nil {
		return s.printer.PrintAll(s.inner, batch)
	}
	return s.printer.Print(r, batch)
}

// rows returns the number of rows for the record that selects has just accepted.
func (s *Selection) rows() int64 { return max(1, int64(len(s.inner))) }

// trimToLimit drops the messages of a batch beyond --limit. A cursor cannot stop inside a record, so with one they stay.
func (s *Selection) trimToLimit(printed int64) {
	if s.Limit > 0 && s.Cursor == "" && s.rows() > s.Limit-printed {
		s.inner = s.inner[:s.Limit-printed]
	}
}
