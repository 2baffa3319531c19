package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/inspect/internal/timers"
)

// FinishedTimers reads the log from a physical offset to its end. The returned function reports whether a record of that
// range is in the timer topic and does not wait: it was delivered, cancelled or written again, or it is a recall.
// The deletion of its topic does not finish a timer; see [Dir.Catalog] for that.
func (d *Dir) FinishedTimers(ctx context.Context, from int64) (finished func(*commitlog.Record) bool, err error) {
	return timers.Finished(ctx, d.configured(), from)
}

// Waiting is what a broker has yet to deliver, apart from what the group offsets show.
//
// Its fields:
//
//	// Timers counts the timed messages that are neither delivered nor recalled.
//	Timers int
//	// Popped holds the open jobs of POP and of work queues, with the time (ms) when they come back.
//	Popped map[PoppedMessage]int64
//	// BehindKeys counts the unread messages that the offset of an ordered work queue has passed. Only check points lead to them.
//	BehindKeys int
//	// TimersInRocksDB is true if the timer keeps its state in rocksdbstore, as 5.5.0 can.
//	TimersInRocksDB bool
//	// RocksDBTransactions counts the open transactions in rocksdbstore.
//	RocksDBTransactions int
type Waiting = timers.Waiting

// PoppedMessage names a message that a group has popped.
//
// Its fields:
//
//	Group       string
//	Topic       string
//	QueueID     int32
//	QueueOffset int64
type PoppedMessage = timers.PoppedMessage

// Waiting reads the state of the timer and of POP consumption. Its memory grows with the number of waiting messages.
func (d *Dir) Waiting(ctx context.Context) (*Waiting, error) {
	return timers.ReadWaiting(ctx, d.configured())
}
