package inspect

import (
	"context"
	"iter"

	"github.com/rocketstore/rocketstore/inspect/internal/check"
)

// CheckOptions configure [Dir.Check].
//
// Its fields:
//
//	// DelayLevels is the broker's messageDelayLevel, used to verify delivery times. If it is empty, the line's default
//	// levels apply, and any other plausible and consistent delay is accepted too.
//	DelayLevels string
//	// Max limits the findings of one kind in one file. A finding of kind [finding.More] counts the rest. Default 1000; negative
//	// means no limit.
//	Max int
//	// Progress, if not nil, is called periodically with the checked and total bytes of the commit log.
//	Progress func(done, total int64)
//	// Resume continues an earlier check without repeating its findings. The check starts over if the state belongs to
//	// another store, or if the store has 3.1 transactions or batch queues.
//	Resume *CheckState
//	// Save, if not nil, receives the state after each commit log segment and when ctx ends.
//	Save func(*CheckState)
//	// Stats, if not nil, is updated during the check.
//	Stats *CheckStats
type CheckOptions = check.Options

// CheckStats counts what a check examined.
//
// Its fields:
//
//	Line         string // "3.1", "4.x" or "5.x"
//	Clean        bool   // there is no abort file
//	LogStart     int64
//	LogEnd       int64 // end of the last record at the time of reading
//	Records      int64
//	Damaged      int64 // damaged or lost records; a range whose records cannot be counted is one
//	WrongCRC     int64 // records with a wrong CRC, included in Records
//	PassedOver   int64 // damaged ranges of the log that were skipped
//	Leftover     int64 // stale records past the end, left by an earlier truncation
//	Queues       int
//	Units        int64
//	ExtUnits     int64
//	IndexFiles   int
//	Entries      int64
//	StateRecords int64
//	RedoUnits    int64
//	Compacted    int64 // records in compaction logs
//	Tiered       int64 // records in tiered storage
//	// Findings counts the findings by severity, including those suppressed by Max.
//	Findings map[Severity]int64
//	// LastStoreTime is the latest store time in the log in ms, or 0 if the log is empty.
//	LastStoreTime int64
//	// Loss is set at the end of a check.
//	Loss Loss
type CheckStats = check.Stats

// Loss counts the messages that consumers do not get. Removed messages do not count, nor do those that the next opening gives
// their units after a crash.
//
// Its fields:
//
//	Topics []TopicLoss
//	Groups []GroupLoss
//	// Unknown lists why more messages may be destroyed than are counted. If it is empty, the counts are exact.
//	Unknown []string
//	// IndexDamaged means that queries by key may miss more messages than NotIndexed counts.
//	IndexDamaged bool
type Loss = check.Loss

// TopicLoss is the part of a [Loss] in one topic. A message in a light queue counts there, and in its own topic.
//
// Its fields:
//
//	Topic      string
//	Destroyed  int64       // the log has no good record for them
//	NotQueued  int64       // the log has them, but their queue does not lead there
//	NotIndexed int64       // the log has them, but a query for one of their keys misses them
//	Ranges     []LostRange // of the destroyed messages
type TopicLoss = check.TopicLoss

// LostRange is a range of queue offsets whose messages are destroyed.
//
// Its fields:
//
//	QueueID int32
//	From    int64 // the first queue offset
//	To      int64 // the last one
//	NoUnits bool  // their units are gone too; other records or the offset of a group show them
type LostRange = check.LostRange

// GroupLoss is the part of a [Loss] that one group had not read in one topic, by its saved offsets.
//
// Its fields:
//
//	Group     string
//	Topic     string
//	Destroyed int64
//	NotQueued int64
//	Deleted   int64 // retention or an operator has deleted their segments
type GroupLoss = check.GroupLoss

// Check compares the whole directory with the commit log, in one pass over the log. It covers consume queues, batch
// queues, extensions, the index, the checkpoint, the files under config, and the 3.1 state table and redo log. It
// continues past damage. If the abort file exists, the normal traces of a killed or running broker have severity
// [Info].
//
// Compaction logs and tiered storage are read whole. For those, their messages in the commit log are read a second time.
//
// A broker may write to the store meanwhile: Check reads the log again before it reports a pointer past its end.
//
// An error means that something could not be read. The check continues unless ctx has ended.
//
// Memory does not grow with the log. Check needs about 1 KiB per queue, up to 64 MiB of read buffers, 4 bytes per
// slot of one index file (20 MiB by default), and one byte per state table record.
func (d *Dir) Check(ctx context.Context, o CheckOptions) iter.Seq2[Finding, error] {
	return check.Run(ctx, d.configured(), o)
}

// CheckState is the progress of a check. Store it as JSON and pass it to [CheckOptions.Resume] to continue.
//
// Its fields:
//
//	// Next is the physical offset of the first record that was not compared.
//	Next      int64
//	Stats     CheckStats
//	GoodEnd   int64
//	QueuedEnd int64
//	Leftover  bool
//	Damaged   []Finding
//	Queues    []queueState
//	Index     indexState
//	Loss      tallyState
//	Faults    map[Kind]bool
type CheckState = check.State
