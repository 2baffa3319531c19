package records

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/forensics/find"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/sys/wait"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/tool/selection"
	"github.com/rocketstore/rocketstore/storectl/internal/cli"
	"github.com/rocketstore/rocketstore/storectl/internal/stores"
)

// errTailEnd stops a tail without --follow.
var errTailEnd = errors.New("the end of the log")

// Tail prints the last matches, or those after --from or the cursor. With follow, it goes on with new records until ctx ends.
func (s *Selection) Tail(ctx context.Context, a *cli.App, d *read.Dir, last int64, follow bool) (err error) {
	o := read.TailOptions{From: s.Range.From}
	var at lastMatches
	if o.From == 0 {
		if at, err = s.findLast(ctx, d, last); err != nil {
			return err
		}
		o.From = at.from
	}
	if s.Range.From == 0 && at.surplus >= 0 {
		stores.WarnOfChosen(a, d, &s.Queues)
	} else {
		stores.ReportOmitted(ctx, a, d, &s.Queues, s.Range.From, s.Filter.Since)
	}
	if at.surplus < 0 {
		if s.rewindArchives(ctx, a, d, -at.surplus) && o.From < 0 {
			o.From = at.end
		}
		s.Conclude(ctx, a, d, o.From >= 0, s.Chosen.Elsewhere(ctx, d)) // now, because a tail that follows does not end
	}
	o.WholeBatches = follow || s.Cursor != ""
	if !follow {
		defer stores.PrintReadTime(a, d, time.Now())
		o.Wait, o.Patience = func(context.Context) error { return errTailEnd }, 1
	}
	held := s.Chosen.Watch(d)
	n, err := s.printTail(ctx, a, d, o, at.surplus, held)
	if err == nil && at.surplus >= 0 {
		s.conclude(ctx, a, d, n > 0 || last <= 0, held)
	}
	beganEarlyEnough := s.Range.From > 0 || at.surplus < 0 // otherwise there may be earlier matches
	if err == nil && !follow && beganEarlyEnough {
		s.remarkOnKeys(a, n)
	}
	return err
}

// lastMatches says where the last n matches of the log are.
type lastMatches struct {
	from    int64 // their physical offset, or -1
	surplus int64 // n+surplus matches follow from: more if that is a batch, and fewer if the log has no others
	end     int64 // the physical offset after the last record
}

// findLast reads one segment after another, from the last.
func (s *Selection) findLast(ctx context.Context, d *read.Dir, n int64) (lastMatches, error) {
	segs, _, err := d.Segments(finding.Ignore)
	if err != nil || n <= 0 {
		return lastMatches{from: -1}, err
	}
	type match struct{ physicalOffset, rows int64 }
	var limits read.LogRange
	var end int64
	from, surplus := int64(-1), -n
	for i := len(segs) - 1; i >= 0 && surplus < 0; i-- {
		var matches []match
		limits = read.LogRange{From: segs[i].Start, To: limits.From}
		if i == 0 {
			limits.From = 0 // with the kept records
		}
		for r, err := range d.Log(ctx, limits, finding.Ignore) {
			if err != nil {
				return lastMatches{}, err
			}
			end = max(end, r.PhysicalOffset+int64(r.Size))
			if s.isBeyond(&r) || !s.selects(d, &r) {
				continue
			}
			matches, surplus = append(matches, match{r.PhysicalOffset, s.rows()}), surplus+s.rows()
			for surplus >= matches[0].rows {
				matches, surplus = matches[1:], surplus-matches[0].rows
			}
			from = matches[0].physicalOffset
		}
	}
	if s.Chosen.Expr != nil {
		s.Chosen.Expr.CountFrom = end
	}
	return lastMatches{from, surplus, end}, nil
}

// rewindArchives makes the tail begin with the last n matches that are older than the log, and reports whether there are any.
func (s *Selection) rewindArchives(ctx context.Context, a *cli.App, d *read.Dir, n int64) bool {
	type place struct {
		queue  names.Queue
		offset int64
	}
	var last []place
	f := s.Chosen.Clone().Filter
	for r, err := range find.WithArchived(ctx, d, nil, find.ArchiveOptions{Filter: f, Range: s.Range, ByTime: true, OlderOnly: true, Progress: s.archived}, a.Finding) {
		if err != nil {
			a.Trouble(err)
		} else if find.Match(d, &f, &r) {
			last = append(last[max(0, int64(len(last))+1-n):], place{names.Queue{Topic: string(r.Topic), ID: r.QueueID}, r.QueueOffset})
		}
	}
	for _, p := range slices.Backward(last) {
		s.archived[p.queue.String()] = p.offset
	}
	return last != nil
}

// tailRecords yields the records of a tail, with the archived messages from the same place on.
func (s *Selection) tailRecords(ctx context.Context, a *cli.App, d *read.Dir, o read.TailOptions) iter.Seq2[read.LogRecord, error] {
	log := d.Tail(ctx, o, a.Finding)
	if o.From < 0 {
		return log
	}
	in := read.LogRange{From: o.From, To: s.Range.To}
	return find.WithArchived(ctx, d, log, find.ArchiveOptions{Filter: s.Filter, Range: in, ByTime: true, Progress: s.archived}, a.Finding)
}

// isBeyond reports whether a record lies at or after --to.
func (s *Selection) isBeyond(r *read.LogRecord) bool {
	return s.Range.To > 0 && r.PhysicalOffset >= s.Range.To
}

// tailInterval is the pause at the end of the log, and the interval at which the cursor is saved.
const tailInterval = 200 * time.Millisecond

// printTail prints records until the tail ends. Saving the cursor syncs the disk, so it is not done for every record.
// It leaves out the first surplus messages of a batch at o.From.
func (s *Selection) printTail(ctx context.Context, a *cli.App, d *read.Dir, o read.TailOptions, surplus int64, held *selection.Held) (n int64, err error) {
	next, moved := o.From, false
	var savedAt time.Time
	save := func() error {
		if !moved {
			return nil
		}
		moved, savedAt = false, time.Now()
		return s.Cursor.Save(logCursor{logPosition{next, s.archived}, nil, s.filters})
	}
	defer func() { err = errors.Join(err, save()) }() // also after a failure: next has passed only what was flushed or left out
	if o.Wait == nil {
		o.Wait = func(ctx context.Context) error {
			err := save()
			wait.For(ctx, tailInterval)
			return errors.Join(err, ctx.Err())
		}
	}
	batches := d.BatchFinder()
	defer batches.Close()
	for r, err := range s.tailRecords(ctx, a, d, o) {
		switch {
		case errors.Is(err, errTailEnd), s.isBeyond(&r):
			return n, nil
		case err != nil:
			a.Trouble(err)
			continue
		}
		if s.selects(d, &r) {
			s.Chosen.CountKeysIn(d, &r)
			if r.PhysicalOffset == o.From && 0 < surplus && surplus < s.rows() {
				s.inner = s.inner[surplus:]
			}
			s.trimToLimit(n)
			err = s.Print(&r, BatchOf(a, batches, &r))
			n += s.rows()
			if err == nil {
				err = a.Out.Flush()
			}
		} else {
			held.Add(ctx, &r)
		}
		if err == nil {
			moved = true
			if r.Archive == "" {
				next = r.PhysicalOffset + int64(r.Size)
			}
			if len(s.archived) > 0 || r.Archive != "" {
				s.archived.Pass(&r)
			}
			if time.Since(savedAt) >= tailInterval {
				err = save()
			}
		}
		if err != nil {
			return n, err
		}
		if s.Limit > 0 && n >= s.Limit {
			return n, nil
		}
	}
	return n, nil
}
