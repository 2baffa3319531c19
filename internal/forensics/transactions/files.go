package transactions

import (
	"context"
	"fmt"
	"iter"
	"path"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/redolog"
	"github.com/rocketstore/rocketstore/txstate"
)

// StateRecord is one record of the 3.1 transaction state table, as stored.
type StateRecord struct {
	// Number is the record's position in the table. The prepared message may carry a different number.
	Number int64
	txstate.Record

	File   string // path inside the store directory
	Offset int64  // of the record in File, bytes
}

// IsFiller reports whether a record only fills a slot. It receives the number of the prepared message that the record points to.
func IsFiller(s *StateRecord, carried int64) bool {
	return s.Record == txstate.Filler(s.Record) && carried != s.Number
}

// StateTable yields the records of the 3.1 state table in order. It handles damage and errors like [read.Dir.Queues].
func StateTable(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[StateRecord, error] {
	return func(yield func(StateRecord, error) bool) {
		w := unitfile.Walk[txstate.Entry]{
			Tree: d.Tree, Of: "the state table", Size: txstate.RecordSize, Scan: txstate.Scan, Report: report,
			Yield: func(at unitfile.Place, e txstate.Entry, err error) bool {
				return yield(StateRecord{at.Index, e.Record, at.File, at.Offset}, err)
			},
		}
		w.RunFolder(ctx, derive.StateTableDir)
	}
}

// RedoUnit is one unit of the 3.1 transaction redo log, as stored.
type RedoUnit struct {
	Index int64 // position in the redo log
	redolog.Unit

	File   string // path inside the store directory
	Offset int64  // of the unit in File, bytes
}

// RedoLog yields the units of the 3.1 redo log in order. It handles damage and errors like [read.Dir.Queues].
func RedoLog(ctx context.Context, d *read.Dir, report func(finding.Finding)) iter.Seq2[RedoUnit, error] {
	return func(yield func(RedoUnit, error) bool) {
		w := unitfile.Walk[redolog.Entry]{
			Tree: d.Tree, Of: "the redo log", Size: redolog.UnitSize, Scan: redolog.Scan, Report: report,
			Yield: func(at unitfile.Place, e redolog.Entry, err error) bool {
				return yield(RedoUnit{at.Index, e.Unit, at.File, at.Offset}, err)
			},
		}
		for _, dir := range []string{path.Dir(path.Dir(derive.RedoLogDir)), path.Dir(derive.RedoLogDir)} {
			reportSiblings(d, dir, derive.RedoLogDir, report)
		}
		w.RunFolder(ctx, derive.RedoLogDir)
	}
}

// reportSiblings reports every entry of dir that is not on the path to below.
func reportSiblings(d *read.Dir, dir, below string, report func(finding.Finding)) {
	entries, err := d.List(dir)
	if err != nil {
		return // the caller hits the same error
	}
	for _, e := range entries {
		if name := path.Join(dir, e.Name); name != below && name != path.Dir(below) {
			report(finding.Foreign(name, "the redo log has only one queue"))
		}
	}
}

// StateText describes a record of the state table for a finding.
func StateText(s txstate.Record) string {
	return fmt.Sprintf("message at %d of %d bytes, %v", s.CommitOffset, s.Size, s.State)
}

// RedoText describes a unit of the redo log for a finding.
func RedoText(u redolog.Unit) string {
	if u.Prepares() {
		return fmt.Sprintf("prepared message at %d of %d bytes", u.PhysicalOffset, u.Size)
	}
	return fmt.Sprintf("record at %d of %d bytes that ends the transaction at %d", u.PhysicalOffset, u.Size, u.TagsCode)
}
