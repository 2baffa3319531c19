package transactions

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/txstate"
)

// Transaction is a 3.1 state record combined with its prepared message, or the equivalent for a 4.x half message.
type Transaction struct {
	// StateRecord is the record on disk. For a half message, Number is its queue offset and File is its log segment.
	StateRecord
	// Carried is the number stored in the message, or -1 if the message is missing. It differs from Number if 3.1
	// renumbered the table after a crash.
	Carried int64
	// These fields come from the message and are empty if it is missing.
	Group, Topic, MsgID string
	QueueID             int32
	// StoreTimestamp is the store time in ms. Without a message, it is accurate only to the second.
	StoreTimestamp int64
	// Filler is true if the record is a placeholder for an unknown transaction.
	Filler bool
	// Half is true for a half message.
	Half bool
}

// Open reports whether the transaction is neither committed nor rolled back.
func (t *Transaction) Open() bool { return t.State == txstate.Prepared }

// All yields the transactions of both forms: those of [InStateTable], and then those of [OpenHalves].
func All(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		if d.HasStateTable() {
			for t, err := range InStateTable(ctx, d, report) {
				if !yield(t, err) {
					return
				}
			}
		}
		if d.HasHalfTopic() {
			OpenHalves(ctx, d, report)(yield)
		}
	}
}

// InStateTable yields the state records with their messages, or the open transactions if the table is lost. It reports the same
// findings as [StateTable], and also records that are open without a message, renumbered, or inconsistent with their message.
func InStateTable(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		l := d.RecordReader()
		defer l.Close()
		hasRecords := false
		for s, err := range StateTable(ctx, d, report) {
			hasRecords = true
			var t Transaction
			if err == nil {
				t, err = withMessage(&l, s, report)
			}
			if !yield(t, err) {
				return
			}
		}
		if hasRecords || !d.HasStateTable() {
			return
		}
		open, err := openWithoutTable(ctx, d, &l, report)
		if err != nil {
			yield(Transaction{}, err)
		}
		for _, u := range open { // the next opening puts them into the table
			r, err := l.At(u.PhysicalOffset)
			var t Transaction
			if r != nil {
				t.Record, t.Number, t.File, t.Offset = derive.StateRecord(r), r.QueueOffset, u.File, u.Offset
				t.describe(r)
			}
			if (r != nil || err != nil) && !yield(t, err) {
				return
			}
		}
	}
}

// openWithoutTable reports and returns the open transactions of a store with an empty state table. It uses the redo log, or the
// commit log if that is empty too. 3.1 mistakes a lost table for "no open transactions".
func openWithoutTable(ctx context.Context, d *read.Dir, l *read.RecordReader, report func(finding.Finding)) (open []RedoUnit, _ error) {
	o := openEvents{open: make(map[int64]RedoUnit)}
	for u, err := range RedoLog(ctx, d, finding.Ignore) {
		if err != nil {
			return nil, err
		}
		o.add(u)
	}
	by, severity := "according to the redo log, but there is no state table", finding.Warning
	if !o.any {
		by = "according to the log, but there is neither a state table nor a redo log"
		if !d.Clean() {
			severity = finding.Info // the broker may have been killed before it wrote them
		}
		for r, err := range d.Log(ctx, read.LogRange{}, report) {
			if err != nil {
				return nil, err
			}
			if u, ok := derive.Event(&r.Record); ok && r.Damaged == "" {
				file, offset := read.PlaceOf(&r)
				o.add(RedoUnit{Unit: u, File: file, Offset: offset})
			}
		}
	}
	for _, at := range slices.Sorted(maps.Keys(o.open)) {
		if r, err := l.At(at); err != nil {
			return nil, err
		} else if r != nil && r.SysFlag.Transaction() != message.FlagPrepared { // it has taken the place of a torn one
			continue
		}
		u := o.open[at]
		open = append(open, u)
		report(finding.Finding{
			Kind: finding.MissingState, Severity: severity, File: u.File, Offset: u.Offset, Expected: "a record of the state table",
			Text: fmt.Sprintf("the prepared message at %d is open %s", at, by),
		})
	}
	return open, nil
}

const maxOpenEvents = 1 << 16

// openEvents tracks up to maxOpenEvents open transactions through a sequence of redo units.
type openEvents struct {
	open map[int64]RedoUnit // by physical offset of the prepared message
	any  bool
}

func (o *openEvents) add(u RedoUnit) {
	o.any = true
	if at, ends := u.Resolves(); ends {
		delete(o.open, at)
	} else if len(o.open) < maxOpenEvents {
		o.open[u.PhysicalOffset] = u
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
	case r == nil && t.Open():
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

// describe copies the message's fields into t.
func (t *Transaction) describe(r *commitlog.Record) {
	t.Carried, t.StoreTimestamp, t.MsgID = r.QueueOffset, r.StoreTimestamp, r.ID()
	t.Group = string(message.Lookup(r.Properties, message.PropertyProducerGroup))
	t.Topic, t.QueueID = string(r.Topic), r.QueueID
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
