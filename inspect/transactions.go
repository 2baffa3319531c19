package inspect

import (
	"context"
	"iter"
	"path"

	"github.com/rocketstore/rocketstore/recovery"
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

// StateTable yields the records of the 3.1 state table in order. It handles damage and errors like [Dir.Queues].
func (d *Dir) StateTable(ctx context.Context, report func(Finding)) iter.Seq2[StateRecord, error] {
	return func(yield func(StateRecord, error) bool) {
		w := unitWalk[txstate.Entry]{
			dir: d, of: "the state table", size: txstate.RecordSize, scan: txstate.Scan, report: report,
			yield: func(at place, e txstate.Entry, err error) bool {
				return yield(StateRecord{at.index, e.Record, at.file, at.offset}, err)
			},
		}
		segs, err := d.transactionFiles(recovery.StateTableDir, report)
		if err != nil {
			yield(StateRecord{}, err)
			return
		}
		w.walk(ctx, segs)
	}
}

// RedoUnit is one unit of the 3.1 transaction redo log, as stored.
type RedoUnit struct {
	Index int64 // position in the redo log
	redolog.Unit

	File   string // path inside the store directory
	Offset int64  // of the unit in File, bytes
}

// RedoLog yields the units of the 3.1 redo log in order. It handles damage and errors like [Dir.Queues].
func (d *Dir) RedoLog(ctx context.Context, report func(Finding)) iter.Seq2[RedoUnit, error] {
	return func(yield func(RedoUnit, error) bool) {
		w := unitWalk[redolog.Entry]{
			dir: d, of: "the redo log", size: redolog.UnitSize, scan: redolog.Scan, report: report,
			yield: func(at place, e redolog.Entry, err error) bool {
				return yield(RedoUnit{at.index, e.Unit, at.file, at.offset}, err)
			},
		}
		for _, dir := range []string{path.Dir(path.Dir(recovery.RedoLogDir)), path.Dir(recovery.RedoLogDir)} {
			d.reportSiblings(dir, recovery.RedoLogDir, report)
		}
		segs, err := d.transactionFiles(recovery.RedoLogDir, report)
		if err != nil {
			yield(RedoUnit{}, err)
			return
		}
		w.walk(ctx, segs)
	}
}

// reportSiblings reports every entry of dir that is not on the path to below.
func (d *Dir) reportSiblings(dir, below string, report func(Finding)) {
	entries, err := d.list(dir)
	if err != nil {
		return // the caller hits the same error
	}
	for _, e := range entries {
		if name := path.Join(dir, e.name); name != below && name != path.Dir(below) {
			report(foreign(name, "the redo log has only one queue"))
		}
	}
}

func (d *Dir) transactionFiles(dir string, report func(Finding)) ([]Segment, error) {
	segs, err := d.segmentsIn(dir, report)
	if err == nil {
		checkRun(segs, inferSize(segs), d.zeroFile, report)
	}
	return segs, err
}
