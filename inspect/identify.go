package inspect

import (
	"context"

	"github.com/rocketstore/rocketstore/inspect/internal/identify"
	"github.com/rocketstore/rocketstore/inspect/internal/read"
)

// Identity summarizes a store: which line of RocketMQ wrote it, whether it stopped cleanly, and what its files hold.
//
// Its fields:
//
//	// Line is "3.1", "4.x" or "5.x".
//	Line string
//	// Dialect is the line's dialect: "3.1", "4.9" or "5.3".
//	Dialect string
//	// Why is the evidence for the line.
//	Why string
//	// Clean is false if the abort file exists, which means that a broker is running or was killed.
//	Clean bool
//	Sizes Sizes
//	// BrokerConf holds the sizes that RocketMQ needs to open the store, under the names of its settings.
//	BrokerConf map[string]int64
//	// Checkpoint is nil if the file is missing or damaged.
//	Checkpoint *Checkpoint
//	CommitLog  LogSummary
//	Queues     []QueueSummary
//	Index      IndexSummary
//	// Transactions is nil unless the store has 3.1 transaction files.
//	Transactions *TransactionSummary
//	// Modes lists the parts that are in another form or place than usual, such as a DLedger log.
//	Modes []Recognised
//	// Recognised lists data of known kinds that is not summarized here.
//	Recognised []Recognised
//	// Other lists the top-level names that no RocketMQ version uses.
//	Other    []string
//	Findings []Finding
type Identity = identify.Identity

// Checkpoint is the checkpoint file: store times in ms, then two fields of 5.x.
//
// Its fields:
//
//	Physic        int64
//	Logics        int64
//	Index         int64
//	MasterFlushed int64
//	ConfirmOffset int64
type Checkpoint = identify.Checkpoint

// LogSummary summarizes the commit log.
//
// Its fields:
//
//	Files int
//	Bytes int64 // of all files
//	// Start is the physical offset of the first segment. End is the end of the last record.
//	Start   int64
//	End     int64
//	Records int64 // those with a wrong CRC included
//	Damaged int64 // records with a wrong CRC, and damaged or missing ranges
//	// FirstStoreTime and LastStoreTime are the store times in ms of the first and last intact record, or 0.
//	FirstStoreTime int64
//	LastStoreTime  int64
type LogSummary = identify.LogSummary

// QueueSummary summarizes the records and units of one queue.
//
// Its fields:
//
//	Topic   string
//	QueueID int32
//	// Records counts the queue's intact records, including prepared and rolled-back 3.1 records, which have no unit.
//	Records int64
//	Batch   bool  // true for a batch queue
//	Units   int64 // on disk, without fillers
//	// The queue offsets on disk are [Min, Max), without those below [removal.Catalog.Floors].
//	Min int64
//	Max int64
//	// Deleted is true if the queue has had no message since its topic was deleted.
//	Deleted bool
type QueueSummary = identify.QueueSummary

// IndexSummary summarizes the index files.
//
// Its fields:
//
//	Files   int
//	Bytes   int64
//	Entries int64 // as the headers count them
//	// FirstStoreTime and LastStoreTime are the bounds that the headers state, in ms; 0 without an entry.
//	FirstStoreTime int64
//	LastStoreTime  int64
type IndexSummary = identify.IndexSummary

// TransactionSummary summarizes the 3.1 transaction files.
//
// Its fields:
//
//	Records   int64 // of the state table
//	Prepared  int64 // records of open transactions
//	RedoUnits int64
type TransactionSummary = identify.TransactionSummary

// Identify reports which line of RocketMQ wrote the store, how it stopped and what its files hold. It reads the commit log, the
// queues and the index headers. Damage and read errors become findings in the result. Identify fails only if ctx ends or the
// directory cannot be listed.
func (d *Dir) Identify(ctx context.Context) (*Identity, error) {
	return identify.Run(ctx, d.configured())
}

// Recognised names a known kind of data in a store.
//
// Its fields:
//
//	What string
//	Path string // inside the store directory
type Recognised = read.Recognised

// Layout describes how a store differs from a plain one. Paths are relative to the store directory.
//
// Its fields:
//
//	// DLedger is the folder of the DLedger member, or "".
//	DLedger string
//	// Uncommitted counts the DLedger entries after the last one that is known to be committed. They start at the physical
//	// offset CommittedEnd, which is 0 if no entry is known to be committed.
//	Uncommitted, CommittedEnd int64
//	// LogFolders are further folders with segments of the commit log, such as commitlog2.
//	LogFolders []string
//	// RocksDBQueues is true if the queues are read from RocksDB.
//	RocksDBQueues bool
//	// Databases lists the RocksDB databases that the broker has used instead of plain files.
//	Databases []Recognised
type Layout = read.Layout

// Layout returns the store's layout. After an error, the result holds what could be determined.
func (d *Dir) Layout() (Layout, error) { return d.configured().Layout() }

// Sizes holds the segment sizes in bytes and the shape of the index. A field is 0 if no file reveals it.
//
// Its fields:
//
//	CommitLog    int64
//	Queue        int64
//	Extension    int64
//	BatchQueue   int64
//	StateTable   int64
//	RedoLog      int64
//	IndexSlots   int32
//	IndexEntries int32
type Sizes = read.Sizes

// Sizes infers the segment sizes from file names and lengths, and the index shape from its chains. On read errors it
// still returns the sizes that it found.
func (d *Dir) Sizes() (Sizes, error) { return d.configured().Sizes() }

// Require verifies that the files have the wanted sizes. It ignores zero fields. The error joins one
// [*mappedfile.CorruptError] per mismatch, with the file and both sizes.
func (d *Dir) Require(want Sizes) error { return d.configured().Require(want) }
