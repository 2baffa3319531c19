package transactions

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/txstate"
)

// Unfinished yields the histories of the open, given-up and lost transactions, in log order. It reports the same findings as
// [read.Dir.Log], and a damaged offsets file. The list goes on after a read error.
func Unfinished(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[*History, error] {
	return list(ctx, d, true, report)
}

// list reads the log once or twice; see [Builder].
func list(ctx context.Context, d *read.Dir, onlyUnfinished bool, report func(finding.Finding)) iter.Seq2[*History, error] {
	return func(yield func(*History, error) bool) {
		l := &lister{dir: d, onlyUnfinished: onlyUnfinished, yield: yield}
		if err := l.run(ctx, report); err != nil && !errors.Is(err, finding.ErrStop) {
			yield(nil, err)
		}
	}
}

// lister is one run of list.
type lister struct {
	dir            *read.Dir
	onlyUnfinished bool
	yield          func(*History, error) bool
	lost           []*History // records of the state table without a message, in log order
}

func (l *lister) run(ctx context.Context, report func(finding.Finding)) error {
	b := NewBuilder(ctx, l.dir, report, func(*History) error { return nil })
	defer b.Close()
	if err := b.Err(); err != nil {
		return err
	}
	b.ended, b.late = make([]*History, largeWindow), &lateRecords{map[int64]bool{}, map[string]bool{}}
	if err := l.findLost(ctx, &b.judge.log); err != nil {
		return err
	}
	if err := b.walk(ctx, 0, report, func(err error) bool { return l.yield(nil, err) }); err != nil {
		return err
	}
	isComplete := !b.hasLeft || l.onlyUnfinished && len(b.late.keys) == 0
	if !isComplete {
		late := b.late
		b = NewBuilder(ctx, l.dir, finding.Ignore, l.emit)
		defer b.Close()
		if err := b.Err(); err != nil {
			return err
		}
		b.ended, b.held = make([]*History, largeWindow), late
		if err := b.walk(ctx, 0, finding.Ignore, func(error) bool { return true }); err != nil { // the first walk has met the same errors
			return err
		}
	}
	b.done = l.emit
	if err := b.Finish(); err != nil {
		return err
	}
	return l.emit(nil)
}

// emit yields a history after the lost ones before it. With nil it yields the remaining lost ones.
func (l *lister) emit(h *History) error {
	for ; len(l.lost) > 0 && (h == nil || l.lost[0].At < h.Begin()); l.lost = l.lost[1:] {
		if !l.yield(l.lost[0], nil) {
			return finding.ErrStop
		}
	}
	if h == nil || l.onlyUnfinished && !h.IsUnfinished() || l.yield(h, nil) {
		return nil
	}
	return finding.ErrStop
}

// findLost finds the open records of the state table whose messages the log lacks.
func (l *lister) findLost(ctx context.Context, log *read.RecordReader) error {
	if !l.dir.HasStateTable() {
		return nil
	}
	for s, err := range StateTable(ctx, l.dir, finding.Ignore) {
		if err != nil && !l.yield(nil, err) {
			return finding.ErrStop
		}
		if err != nil || s.State != txstate.Prepared {
			continue
		}
		h := &History{Outcome: Lost, At: s.CommitOffset, Number: s.Number}
		if row, _ := withMessage(log, s, func(f finding.Finding) { h.Fault = &f }); row.Carried < 0 && h.Fault != nil { // the walk reports a read error
			h.Reason = Reason{"the state table has it as open, but the log lacks its message", s.File, s.Offset}
			l.lost = append(l.lost, h)
		}
	}
	slices.SortFunc(l.lost, func(a, b *History) int { return cmp.Compare(a.At, b.At) })
	return nil
}

// walk adds the records from a physical offset on. It goes on after a read error if failed returns true.
func (b *Builder) walk(ctx context.Context, from int64, report func(finding.Finding), failed func(error) bool) error {
	noting := func(f finding.Finding) {
		if f.To > f.From && f.Severity != finding.Info {
			b.AddDamage(f.From)
		}
		report(f)
	}
	var r read.LogRecord // declared here, so that it is allocated once
	var err error
	for r, err = range b.judge.dir.Log(ctx, read.LogRange{From: from}, noting) {
		if err == nil {
			err = b.Add(&r)
		} else if ctx.Err() == nil && failed(err) {
			continue
		} else {
			err = cmp.Or(ctx.Err(), finding.ErrStop)
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}
