package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/format/archive"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Rewritten describes the new compaction logs of a repair.
type Rewritten struct {
	Queues []RewrittenQueue
	// Positions is the content of the new position file, or nil if nothing needs a repair.
	Positions []byte
}

// RewrittenQueue is one of those logs.
type RewrittenQueue struct {
	Name
	Why  string // the first fault
	Lost []Loss
	// Incomplete is set if a log file is missing or short, so that more may be lost.
	Incomplete bool
}

// Loss is a run of records that a repair drops.
type Loss struct{ From, To, NextReadable int64 }

// Rewrite makes a sound copy of each faulty compaction log in the empty store to, or only a description if to is nil. Damaged and
// missing records come from the commit log. Those that it no longer has are dropped. Nobody may write to the store meanwhile.
func Rewrite(ctx context.Context, s *Store, to mappedfile.FS) (res Rewritten, _ error) {
	c, err := openCompaction(s)
	if err != nil {
		return res, err
	}
	positions := archive.Positions{}
	for _, n := range c.queues() {
		q, err := c.check(ctx, n)
		if err != nil {
			return res, err
		}
		positions[n] = c.dir.Covered(n)
		i := slices.IndexFunc(q.findings, func(f finding.Finding) bool {
			return isFault(f) && f.Kind != finding.CompactionLeftOver && f.Kind != finding.ArchiveAhead && f.Kind != mappedfile.ForeignFile
		})
		if i < 0 {
			continue
		}
		w := rewriter{checkedLog: q, floor: s.Floor(n), sizes: c.dir.Sizes()}
		if err := w.run(ctx, s, n, to); err != nil {
			return res, fmt.Errorf("compaction log of %s: %w", n, err)
		}
		incomplete := slices.ContainsFunc(q.findings, func(f finding.Finding) bool { return f.Kind == finding.BadCompactionLog })
		positions[n], res.Queues = min(w.covered, w.end), append(res.Queues, RewrittenQueue{n, string(q.findings[i].Kind), w.lost, incomplete})
	}
	if len(res.Queues)+len(c.dir.Notices()) > 0 {
		res.Positions = positions.Text()
	}
	return res, nil
}

type rewriter struct {
	checkedLog
	floor int64
	sizes compactlog.Sizes
	old   *compactlog.Log
	queue Queue
	name  Name
	out   *compactlog.Log // nil in a dry run
	buf   []byte
	err   error

	end   int64
	lost  []Loss
	stale bool // the rest of the old log belongs to a former topic of this name
}

func (w *rewriter) run(ctx context.Context, s *Store, n Name, to mappedfile.FS) (err error) {
	l, err := openLog(s.fsys, n, compactlog.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }() // only read
	if to != nil {
		if w.out, err = openLog(to, n, compactlog.Options{Sizes: w.sizes}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, w.out.Close()) }()
	}
	w.old, w.queue, w.name = l, s.Queue(n), n
	if w.former { // what its rounds have covered says nothing about the new messages
		w.covered = min(w.covered, w.queue.First)
	}
	err = merge(ctx, l, w.queue, w.visit)
	if err = cmp.Or(err, w.err); err != nil || w.out == nil {
		return err
	}
	return w.out.Sync()
}

func openLog(fsys mappedfile.FS, n Name, o compactlog.Options) (*compactlog.Log, error) {
	d, err := compactlog.Open(fsys, o)
	if err != nil {
		return nil, err
	}
	return d.Open(n)
}

func (w *rewriter) visit(at int64, e *compactlog.Entry, r *commitlog.Record) {
	if w.err != nil {
		return
	}
	_, missing := slices.BinarySearch(w.missing, at)
	sound := e != nil && e.Err == nil
	replaced := r != nil && sound && isOther(&e.Record, r)
	added := r != nil && missing
	if added || replaced { // its key may then have two records
		w.covered = min(w.covered, at)
		w.stale = w.stale || !missing
	}
	if r == nil && sound && !w.stale {
		r = &e.Record
	} else if r == nil && e != nil && !w.stale {
		r = w.salvage(e)
	}
	compactedAway := e == nil && at < w.covered
	switch {
	case w.err != nil, at < w.floor, compactedAway:
	case r != nil && compactlog.Key(r) != nil && int64(r.Size) <= w.sizes.MaxRecord():
		w.keep(r)
	case e == nil:
	case w.isLosing():
		w.lost[len(w.lost)-1].To, w.lost[len(w.lost)-1].NextReadable = at, at+1
	default:
		w.lost = append(w.lost, Loss{at, at, at + 1})
	}
}

// salvage returns a whole record that only disagrees with its unit about its place, or nil. Its own queue offset counts if that
// keeps the order.
func (w *rewriter) salvage(e *compactlog.Entry) *commitlog.Record {
	r, err := commitlog.Decode(e.Raw)
	if err != nil || r.Check() != nil {
		return nil
	}
	fitsUnit := r.Size == e.Size && r.StoreTimestamp == e.StoreTime
	if !fitsUnit || string(r.Topic) != w.name.Topic {
		return nil
	}
	limit := w.queue.First
	w.err = w.old.Scan(e.QueueOffset+1, limit, 1, func(next *compactlog.Entry) bool {
		limit = next.QueueOffset
		return false
	})
	r.QueueID = w.name.QueueID
	if r.QueueOffset < w.end || r.QueueOffset >= limit {
		r.QueueOffset = e.QueueOffset
	}
	return &r
}

// isLosing reports whether the last record was dropped.
func (w *rewriter) isLosing() bool { return len(w.lost) > 0 && w.lost[len(w.lost)-1].To >= w.end }

func (w *rewriter) keep(r *commitlog.Record) {
	if w.isLosing() {
		w.lost[len(w.lost)-1].NextReadable = r.QueueOffset
	}
	w.end = r.QueueOffset + 1
	if w.out != nil {
		w.buf = r.AppendTo(w.buf[:0])
		w.err = w.out.Append(w.buf, tagsCode(r))
	}
}
