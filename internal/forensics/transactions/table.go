package transactions

import (
	"context"
	"fmt"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// InStateTable yields the state records with their messages. It reports the same findings as [StateTable], and also records that are
// open without a message, renumbered, or inconsistent with their message.
func InStateTable(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		l := d.RecordReader()
		defer l.Close()
		for s, err := range StateTable(ctx, d, report) {
			var t Transaction
			if err == nil {
				t, err = withMessage(&l, s, report)
			}
			if !yield(t, err) {
				return
			}
		}
	}
}

// withMessage combines a state record with its message.
func withMessage(l *read.RecordReader, s StateRecord, report func(finding.Finding)) (Transaction, error) {
	t := Transaction{StateRecord: s, Carried: -1, StoreTimestamp: s.Seconds() * 1000}
	r, err := l.At(s.CommitOffset)
	if err != nil {
		return t, err
	}
	if r != nil && IsFiller(&s, r.QueueOffset) {
		t.Filler = true
		return t, nil
	}
	f := finding.Finding{Kind: finding.WrongState, Severity: finding.Error, File: s.File, Offset: s.Offset, Found: StateText(s.Record)}
	switch {
	case r == nil && t.State == txstate.Prepared:
		f.Kind, f.Severity = finding.Orphan, finding.Warning
		f.Text = fmt.Sprintf("record %d is open, but no message starts at %d in the log", s.Number, s.CommitOffset)
		report(f)
		return t, nil
	case r == nil:
		return t, nil
	case r.SysFlag.Transaction() != message.FlagPrepared:
		f.Text = fmt.Sprintf("record %d points to the record at %d, which is not a prepared message", s.Number, s.CommitOffset)
		report(f)
		return t, nil
	}
	t.describe(r)
	if want := message.HashString(t.Group); s.Size != r.Size || s.GroupHash != want {
		f.Expected = fmt.Sprintf("%d bytes, group hash %d", r.Size, want)
		f.Text = fmt.Sprintf("record %d does not match its message at %d", s.Number, s.CommitOffset)
		report(f)
	}
	if t.Carried != s.Number {
		f.Kind, f.Severity, f.Expected, f.Found = finding.Renumbered, finding.Warning, finding.Decimal(t.Carried), finding.Decimal(s.Number)
		f.Text = fmt.Sprintf("record %d belongs to the message at %d, which carries number %d", s.Number, s.CommitOffset, t.Carried)
		report(f)
	}
	return t, nil
}

// RedoUnits is like [RedoLog], but also reports units that match no record. It accepts units whose records have
// expired.
func RedoUnits(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[RedoUnit, error] {
	return func(yield func(RedoUnit, error) bool) {
		l := d.RecordReader()
		defer l.Close()
		for u, err := range RedoLog(ctx, d, report) {
			if err == nil {
				err = checkRedoUnit(&l, &u, report)
			}
			if !yield(u, err) {
				return
			}
		}
	}
}

// checkRedoUnit compares a unit with its record.
func checkRedoUnit(l *read.RecordReader, u *RedoUnit, report func(finding.Finding)) error {
	r, err := l.At(u.PhysicalOffset)
	if err != nil || r == nil && u.PhysicalOffset < l.Start() {
		return err
	}
	f := finding.Finding{Kind: finding.WrongRedo, Severity: finding.Error, File: u.File, Offset: u.Offset, Found: RedoText(u.Unit)}
	if r == nil {
		f.Kind, f.Severity = finding.RedoBeyond, finding.Warning
		f.Text = fmt.Sprintf("unit %d is left over from before a cut: no record starts at %d", u.Index, u.PhysicalOffset)
		report(f)
		return nil
	}
	if want, ok := derive.Event(r); !ok {
		f.Text = fmt.Sprintf("unit %d points to the record at %d, which is not part of a transaction", u.Index, u.PhysicalOffset)
		report(f)
	} else if want != u.Unit {
		f.Expected, f.Text = RedoText(want), fmt.Sprintf("unit %d does not match the record at %d", u.Index, u.PhysicalOffset)
		report(f)
	}
	return nil
}
