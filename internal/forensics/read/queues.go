package read

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/unitfile"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// QueueUnit is one unit of a consume queue, as stored.
type QueueUnit struct {
	Topic   string
	QueueID int32
	// Index is the unit's position. It equals the queue offset except in a batch queue; see Batch.BaseOffset.
	Index int64
	consumequeue.Unit
	// Batch is the complete unit of a batch queue, or nil.
	Batch *consumequeue.BatchUnit

	File   string // path inside the store directory
	Offset int64  // of the unit in File, bytes
}

// Offsets returns the queue offsets of the unit's first message and after its last.
func (u *QueueUnit) Offsets() (from, end int64) {
	if u.Batch != nil {
		return u.Batch.BaseOffset, u.Batch.BaseOffset + int64(u.Batch.BatchSize)
	}
	return u.Index, u.Index + 1
}

// Queues yields the units of all consume queues and batch queues, by topic and queue id. It includes fillers and
// stale units that point past the log. It reports and skips invalid units, and zeros between units.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Queues(ctx context.Context, q QueueFilter, report func(finding.Finding)) iter.Seq2[QueueUnit, error] {
	return func(yield func(QueueUnit, error) bool) {
		queues, _, err := d.QueueTree(derive.QueueDir, q, report)
		if err != nil && !yield(QueueUnit{}, err) {
			return
		}
		for _, files := range queues {
			if !d.WalkQueue(ctx, files, report, yield) {
				return
			}
		}
		d.BatchQueues(ctx, q, report, yield)
	}
}

// BatchQueues yields the units of the batch queues.
func (d *Dir) BatchQueues(ctx context.Context, q QueueFilter, report func(finding.Finding), yield func(QueueUnit, error) bool) {
	queues, _, err := d.QueueTree(derive.BatchQueueDir, q, report)
	if err != nil && !yield(QueueUnit{}, err) {
		return
	}
	for _, files := range queues {
		if !d.WalkBatchQueue(ctx, files, report, yield) {
			return
		}
	}
}

// WalkQueue yields the units of one consume queue and reports whether to continue.
func (d *Dir) WalkQueue(ctx context.Context, files QueueFiles, report func(finding.Finding), yield func(QueueUnit, error) bool) bool {
	w := unitfile.Walk[consumequeue.Entry]{
		Tree: d.Tree, Of: QueueName(files), Size: consumequeue.UnitSize, Scan: consumequeue.Scan, Report: report,
		Yield: func(at unitfile.Place, e consumequeue.Entry, err error) bool {
			return yield(QueueUnit{files.Topic, files.QueueID, at.Index, e.Unit, nil, at.File, at.Offset}, err)
		},
	}
	return w.Run(ctx, files.Segments)
}

// WalkBatchQueue is WalkQueue for a batch queue.
func (d *Dir) WalkBatchQueue(ctx context.Context, files QueueFiles, report func(finding.Finding), yield func(QueueUnit, error) bool) bool {
	w := unitfile.Walk[consumequeue.BatchEntry]{
		Tree: d.Tree, Of: QueueName(files), Size: consumequeue.BatchUnitSize, Scan: consumequeue.ScanBatch, Report: report,
		Yield: func(at unitfile.Place, e consumequeue.BatchEntry, err error) bool {
			b := e.BatchUnit
			u := consumequeue.Unit{PhysicalOffset: b.PhysicalOffset, Size: b.Size, TagsCode: b.TagsCode}
			return yield(QueueUnit{files.Topic, files.QueueID, at.Index, u, &b, at.File, at.Offset}, err)
		},
	}
	return w.Run(ctx, files.Segments)
}

// ExtUnit is one unit of a queue's extension, or the end mark of one of its files.
type ExtUnit struct {
	Topic                 string
	QueueID               int32
	consumequeue.ExtEntry        // the bitmap is valid until the next step of the iteration
	File                  string // path inside the store directory
}

// Extensions yields the units in consumequeue_ext, by topic and queue id. It reports an invalid unit and skips the
// rest of that file, because these units vary in size.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Extensions(ctx context.Context, q QueueFilter, report func(finding.Finding)) iter.Seq2[ExtUnit, error] {
	return func(yield func(ExtUnit, error) bool) {
		queues, _, err := d.QueueTree(derive.ExtensionDir, q, report)
		if err != nil && !yield(ExtUnit{}, err) {
			return
		}
		for _, files := range queues {
			for _, seg := range files.Segments {
				if err := ctx.Err(); err != nil {
					yield(ExtUnit{}, err)
					return
				}
				if !d.extFile(files, seg, report, yield) {
					return
				}
			}
		}
	}
}

func (d *Dir) extFile(q QueueFiles, seg derive.Segment, report func(finding.Finding), yield func(ExtUnit, error) bool) bool {
	f, err := d.Open(seg.File)
	if err != nil {
		return yield(ExtUnit{}, err)
	}
	defer f.Close()
	for e, err := range consumequeue.ScanExt(seg.File, seg.Start, f, seg.Length) {
		if find, ok := finding.OfCorruption(err, finding.BadUnit); ok {
			find.Text += "; the rest of this file is skipped"
			report(find)
			return true
		}
		if !yield(ExtUnit{q.Topic, q.QueueID, e, seg.File}, err) {
			return false
		}
	}
	return true
}
