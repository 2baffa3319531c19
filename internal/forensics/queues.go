package forensics

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/internal/forensics/finding"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
)

// Queues yields the units of all consume queues and batch queues, by topic and queue id. It includes fillers and
// stale units that point past the log. It reports and skips invalid units, and zeros between units.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Queues(ctx context.Context, q read.QueueFilter, report func(finding.Finding)) iter.Seq2[read.QueueUnit, error] {
	return d.configured().Queues(ctx, q, report)
}

// Extensions yields the units in consumequeue_ext, by topic and queue id. It reports an invalid unit and skips the
// rest of that file, because these units vary in size.
//
// An error means that a file could not be read. The caller may continue with the next file, unless ctx has ended.
func (d *Dir) Extensions(ctx context.Context, q read.QueueFilter, report func(finding.Finding)) iter.Seq2[read.ExtUnit, error] {
	return d.configured().Extensions(ctx, q, report)
}

// UnitAt returns the unit at a queue offset, or false if no segment covers it. A zero unit was never written.
func (d *Dir) UnitAt(topic string, queueID int32, queueOffset int64) (read.QueueUnit, bool, error) {
	return d.opened.UnitAt(topic, queueID, queueOffset)
}

// QueueFiles lists the files of the consume queues, by topic and queue id.
func (d *Dir) QueueFiles(q read.QueueFilter) ([]read.QueueFiles, error) {
	return d.configured().QueueFiles(q)
}

// OffsetsFile returns the file in which a plain copy of the store must keep its consumer offsets. For offsets in RocksDB, that is
// config/lmqConsumerOffset.json if the store shows that its broker had enableLmq.
func (d *Dir) OffsetsFile() string { return d.configured().OffsetsFile() }
