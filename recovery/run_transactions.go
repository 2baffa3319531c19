package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// stateSink puts prepared messages into the state table and resolves them there.
type stateSink struct {
	log   *commitlog.Log
	table *txstate.Table
	from  int64 // records before this physical offset are skipped
	warn  func(Warning)
}

func (s *stateSink) Name() string               { return "state table" }
func (s *stateSink) Sync(context.Context) error { return s.table.Sync(0) }

func (s *stateSink) Apply(r *commitlog.Record) error {
	if r.PhysicalOffset < s.from || derive.StandsForLoss(r) {
		return nil
	}
	switch r.SysFlag.Transaction() {
	case message.FlagPrepared:
		err := s.table.Append(r.QueueOffset, derive.StateRecord(r))
		if m, ok := errors.AsType[*txstate.MismatchError](err); ok {
			s.warn(Warning{Kind: kinds.NumberTwice, File: txstate.Dir, Offset: m.Number * txstate.RecordSize, Text: err.Error()})
			return nil
		}
		if errors.Is(err, txstate.ErrGap) || errors.Is(err, txstate.ErrNotFound) {
			s.warn(wildNumber(&txstate.Record{CommitOffset: r.PhysicalOffset}, r.QueueOffset, "it is not in the table: "+err.Error()))
			return nil
		}
		return err
	case message.FlagCommit:
		return s.resolve(r, txstate.Committed)
	case message.FlagRollback:
		return s.resolve(r, txstate.RolledBack)
	}
	return nil
}

// resolve sets the state of the transaction that r ends. It tries the number in the prepared message first, and
// searches by offset if the table was renumbered.
func (s *stateSink) resolve(r *commitlog.Record, state txstate.State) error {
	offset := r.PreparedTransactionOffset
	hash := message.HashMore(0, message.Lookup(r.Properties, message.PropertyProducerGroup))
	h, err := s.log.Peek(offset)
	if err == nil {
		_, err = s.table.Update(h.QueueOffset, offset, hash, state)
	}
	if errors.Is(err, txstate.ErrNotFound) || errors.Is(err, txstate.ErrOtherMessage) || errors.Is(err, mappedfile.ErrOutOfRange) || errors.Is(err, mappedfile.ErrCorrupt) {
		var number int64
		if number, err = s.table.FindByOffset(offset); err == nil {
			_, err = s.table.Update(number, offset, hash, state)
		}
	}
	if errors.Is(err, txstate.ErrNotFound) || errors.Is(err, txstate.ErrOtherMessage) || errors.Is(err, txstate.ErrOtherGroup) {
		s.warn(Warning{Kind: kinds.NoTransaction, File: derive.CommitLogDir, Offset: r.PhysicalOffset, Text: fmt.Sprintf(
			"the record at %d ends a transaction at %d that is not in the table: %v", r.PhysicalOffset, offset, err)})
		return nil
	}
	return err
}

// redoSink puts the events of transactions into the redo log.
type redoSink struct{ log *redolog.Log }

// NewRedoSink returns the sink for the redo log.
func NewRedoSink(l *redolog.Log) Sink { return &redoSink{log: l} }

func (s *redoSink) Name() string               { return "redo log" }
func (s *redoSink) Sync(context.Context) error { return s.log.Sync(0) }

func (s *redoSink) Apply(r *commitlog.Record) error {
	u, ok := derive.Event(r)
	if !ok {
		return nil
	}
	_, err := s.log.Append(u)
	return err
}

// farNumbers is the largest jump in transaction numbers that is accepted without a second message to confirm it. No
// CRC covers the number, and every skipped number costs disk space.
const farNumbers = txstate.DefaultSegmentSize / txstate.RecordSize

// farFiles is the same limit, counted in state table files.
const farFiles = 128

// maxNumber is the highest valid transaction number.
const maxNumber = 1 << 48

func validNumber(n int64) bool { return 0 <= n && n <= maxNumber }

// row is a transaction during a rebuild of the state table.
type row struct {
	number          int64
	noProducerGroup bool
	outlier         bool // its neighbours in the log have numbers far from it
	txstate.Record
}

// markOutliers compares each row with its neighbours in the log.
func markOutliers(rows []row, far int64) {
	near := func(i int, number int64) bool {
		return i >= 0 && i < len(rows) && rows[i].number-number <= far && number-rows[i].number <= far
	}
	for i := range rows {
		n := rows[i].number
		hasNeighbour := near(i-1, n) || near(i+1, n)
		rows[i].outlier = !validNumber(n) || !hasNeighbour
	}
}

// Records reads records by physical offset. [*commitlog.Log] implements it.
type Records interface {
	// Read returns a record and the view that holds its slices, or mappedfile.ErrOutOfRange.
	Read(offset int64) (commitlog.Record, mappedfile.View, error)
	// Peek returns the fixed fields of a record.
	Peek(offset int64) (commitlog.Header, error)
}

// RebuildStates rebuilds the state table from the redo log. See [MakeStates].
func RebuildStates(ctx context.Context, log *commitlog.Log, t *Transactions, warn func(Warning)) error {
	first, end := t.Redo.Bounds()
	return MakeStates(ctx, log, t.Redo.Replay(first), int(end-first), t.States, warn)
}

// MakeStates rebuilds the state table from redo events and their messages; about estimates the number of events.
//
// Each transaction keeps the number in its message. 3.1 can assign a number twice: an open transaction then wins
// over an ended one, and a later over an earlier one. Open transactions that lose, or whose number is implausible,
// get new numbers at the end. warn receives each such change.
func MakeStates(ctx context.Context, log Records, events iter.Seq2[redolog.Entry, error], about int, states *txstate.Table, warn func(Warning)) error {
	if err := states.RemoveAll(); err != nil {
		return err
	}
	rows, err := foldRedo(ctx, log, events, about, warn)
	if err != nil || len(rows) == 0 {
		return err
	}
	for _, r := range assignNumbers(rows, states.SegmentSize(), warn) {
		if err := putRow(states, r); err != nil {
			return err
		}
	}
	return nil
}

// assignNumbers returns the rows sorted by their final numbers. fileSize is the segment size of the state table.
func assignNumbers(rows []row, fileSize int64, warn func(Warning)) []row {
	for i := range rows {
		if rows[i].noProducerGroup && rows[i].State == txstate.Prepared {
			warn(Warning{Kind: kinds.NoGroup, File: derive.CommitLogDir, Offset: rows[i].CommitOffset, Text: fmt.Sprintf(
				"the prepared message at %d, number %d, has no PGROUP: it is open, and no producer can be asked", rows[i].CommitOffset, rows[i].number)})
		}
	}
	far := min(farNumbers, farFiles*fileSize/txstate.RecordSize)
	markOutliers(rows, far)
	// Among rows with the same number, the winner comes first.
	slices.SortFunc(rows, func(a, b row) int {
		return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(closed(a), closed(b)), cmp.Compare(b.CommitOffset, a.CommitOffset))
	})
	var moved []row
	kept := rows[:0]
	last := int64(-1) // the greatest number that is kept
	for _, r := range rows {
		jumpsAlone := r.outlier && last >= 0 && r.number-last > far
		wild := !validNumber(r.number) || jumpsAlone
		if wild || r.number == last {
			if r.State == txstate.Prepared {
				r.outlier = wild
				moved = append(moved, r)
			} else if wild {
				warn(wildNumber(&r.Record, r.number, "it is ended and not in the table"))
			}
			continue
		}
		kept = append(kept, r)
		last = r.number
	}
	return append(kept, renumber(moved, last, warn)...)
}

// renumber gives the moved transactions the numbers after last.
func renumber(moved []row, last int64, warn func(Warning)) []row {
	slices.SortFunc(moved, func(a, b row) int { return cmp.Compare(a.CommitOffset, b.CommitOffset) })
	for i := range moved {
		r := &moved[i]
		was := r.number
		last++
		r.number = last
		if r.outlier {
			warn(wildNumber(&r.Record, was, fmt.Sprintf("it is now number %d", r.number)))
		} else {
			warn(Warning{Kind: kinds.NumberTwice, File: txstate.Dir, Offset: r.number * txstate.RecordSize, Text: fmt.Sprintf(
				"the open transaction at %d and another one carry number %d; this one is now number %d", r.CommitOffset, was, r.number)})
		}
	}
	return moved
}

func wildNumber(r *txstate.Record, number int64, what string) Warning {
	return Warning{Kind: kinds.WildNumber, File: derive.CommitLogDir, Offset: r.CommitOffset, Text: fmt.Sprintf(
		"the prepared message at %d carries number %d, which cannot be right; %s", r.CommitOffset, number, what)}
}

// putRow appends a row, after fillers for any skipped numbers.
func putRow(t *txstate.Table, r row) error {
	if first, next := t.Bounds(); next > first && r.number > next {
		near, err := t.Get(next - 1)
		if err != nil {
			return err
		}
		if err := t.Fill(r.number, txstate.Filler(near)); err != nil {
			return err
		}
	}
	return t.Append(r.number, r.Record)
}

func closed(r row) int {
	if r.State == txstate.Prepared {
		return 0
	}
	return 1
}

// foldRedo returns one row for each prepared message that the log still has, in log order. It skips unreadable
// messages with a warning.
func foldRedo(ctx context.Context, log Records, events iter.Seq2[redolog.Entry, error], about int, warn func(Warning)) ([]row, error) {
	rows := make([]row, 0, about/2+1)
	n := 0
	for e, err := range events {
		if err != nil {
			return nil, err
		}
		n++
		if n%4096 == 0 && ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if e.TagsCode != redolog.Prepared {
			i, ok := findRow(rows, e.TagsCode)
			if !ok || rows[i].State != txstate.Prepared {
				continue // its message is gone, or the first end counts
			}
			if err := endRow(log, e.PhysicalOffset, &rows[i].Record); err != nil {
				return nil, err
			}
			continue
		}
		r, v, err := log.Read(e.PhysicalOffset)
		if errors.Is(err, mappedfile.ErrOutOfRange) {
			continue // deleted with its segment, or in a gap
		}
		if errors.Is(err, mappedfile.ErrCorrupt) {
			warn(Warning{Kind: kinds.NoPrepared, File: derive.CommitLogDir, Offset: e.PhysicalOffset, Text: fmt.Sprintf(
				"unit %d of the redo log points to a prepared message at %d that cannot be read; it is not in the state table: %v", e.Index, e.PhysicalOffset, err)})
			continue
		}
		if err != nil {
			return nil, err
		}
		err = mappedfile.Guard(v.File(), func() error {
			rec := derive.StateRecord(&r)
			noGroup := rec.GroupHash == 0 && message.Lookup(r.Properties, message.PropertyProducerGroup) == nil
			rows = append(rows, row{number: r.QueueOffset, noProducerGroup: noGroup, Record: rec})
			return nil
		})
		v.Release()
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// findRow finds the row of the message at an offset. Rows are in log order, and most ends come soon after.
func findRow(rows []row, offset int64) (int, bool) {
	low := len(rows)
	for step := 1; low > 0 && rows[low-1].CommitOffset > offset; step *= 2 {
		low = max(0, low-step)
	}
	i, ok := slices.BinarySearchFunc(rows[max(0, low-1):], offset, func(r row, offset int64) int { return cmp.Compare(r.CommitOffset, offset) })
	return max(0, low-1) + i, ok
}

// endRow applies the end record at offset. If that record is gone or damaged, the transaction counts as rolled back.
func endRow(log Records, offset int64, to *txstate.Record) error {
	h, err := log.Peek(offset)
	if err != nil && !errors.Is(err, mappedfile.ErrOutOfRange) && !errors.Is(err, mappedfile.ErrCorrupt) {
		return err
	}
	to.State = txstate.RolledBack
	if err == nil && h.SysFlag.Transaction() == message.FlagCommit {
		to.State = txstate.Committed
	}
	return nil
}
