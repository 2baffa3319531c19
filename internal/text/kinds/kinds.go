// Package kinds names what recovery warns of or refuses. docs/tools/recovery.md explains each kind.
package kinds

// Kinds of a recovery.Warning or a recovery.RefusedError. The kinds of mappedfile.Notice also occur.
const (
	StaleRecords  = "stale records"             // leftovers of an earlier cut by RocketMQ were cut
	Hidden        = "records behind a blank"    // whole records follow a blank and enter no queue
	TornTail      = "torn tail"                 // an unfinished last record was cut
	LostPages     = "pages lost in a power cut" // the log was cut at unwritten pages; the rest is in lost+found
	Zeros         = "zeros in properties"       // a record that looks torn was kept
	StaleUnits    = "stale queue units"         // trailing units without a record were cut
	QueueBehind   = "queue behind"              // missing units were rebuilt
	QueueGone     = "queue gone"                // a missing queue was rebuilt
	OffsetTwice   = "queue offset twice"        // two records claim one queue offset; the first keeps it
	FalseClaim    = "false claim"               // a record of another topic had the unit of a message; the message gets it
	WrongUnit     = "wrong queue unit"          // a unit did not match its record and was rewritten
	Hole          = "hole in a queue"           // queue offsets without a record became fillers
	QueueFileGone = "queue file gone"           // missing queue files were rebuilt
	IndexRebuilt  = "index rebuilt"             // missing or invalid index files were rebuilt
	Checkpoint    = "checkpoint damaged"        // the checkpoint was ignored
	UnsafeTopic   = "unsafe topic name"         // a record whose topic cannot be a folder; it is in no queue
	Lost          = "lost messages"             // units whose records lie in a gap of the log
	Cut           = "cut by choice"             // OnDamage: what was cut, and where it is kept
	Skipped       = "skipped by choice"         // OnDamage: what was skipped, and where it is kept
	BatchQueue    = "batch queue"               // refused: batch queues are read-only
	RocksDB       = "RocksDB queues"            // refused: the queues are in RocksDB
	Damage        = "damage in the log"         // refused: good records follow damaged bytes
	EmptyLog      = "empty log"                 // refused: no record in the log, but other files show that it had some
	Missing       = "messages missing"          // units past the end of the log; refused after a clean stop
	PartOfLog     = "part of the log"           // refused: other directories hold the rest
	DLedger       = "DLedger log"               // refused: the log is in DLedger format
	RocksDBConfig = "RocksDB settings"          // refused: topics, groups or offsets are in RocksDB
	DamagedTable  = "damaged table"             // a JSON file is unreadable (refused) or lacks its table (warning)
	NumberTwice   = "transaction number twice"  // two messages carry one number of the state table
	WildNumber    = "wild transaction number"   // a number of the state table that cannot be right
	NoTransaction = "end without a transaction" // a commit or rollback whose prepared message is not in the table
	StaleRedo     = "redo log not as the log"   // the redo log did not match the log and was rebuilt
	StateTable    = "state table made again"    // the state table did not match the redo log and was rebuilt
	PlaceTaken    = "place taken"               // refused: a file where the folder of a queue must be
	NoFolder      = "topic without a folder"    // refused: this file system forbids the name, or takes it for that of another topic
	IdleQueues    = "note of queues damaged"    // the next offsets of queues without files are unknown
	NoPrepared    = "prepared not readable"     // a prepared message is damaged
	DelayLevels   = "delay levels guessed"      // delivery times that were computed with the default levels
	HalfRepaired  = "unfinished repair"         // refused: a repair or its undo stopped halfway
	NoGroup       = "prepared without a group"  // an open transaction has no producer group to ask
	Compaction    = "compaction log"            // the files of a compacted topic were repaired, are damaged, or are left over
	NotRead       = "not read"                  // tiered storage is not found (refused), or some of its messages cannot be served
	Tiered        = "tiered storage"            // its files are unusual, but no message is missing
	DeletedTopic  = "deleted topic"             // RocketMQ has deleted the topic, so its records get no units; refused: it cannot come back
	OtherEngine   = "transactions not served"   // open transactions of the engine that the store does not use

	OffsetPastEnd   = "offset past the end"    // a group had read further than its queue reaches; the queue or the group was moved
	DelayProgress   = "delay progress wrong"   // the log contradicts the saved progress of a delay level, which was corrected
	DelayUnknown    = "delay progress unknown" // the same, but damage hides whether some messages were delivered
	UnfinishedBatch = "unfinished batch"       // the log ended inside an atomic batch, which was cut
	TakenBack       = "taken back"             // a trim, a deletion of a topic or a value went with a record that was cut or skipped
	Gone            = "not owed again"         // a cut took back the end of some work, and the earlier state of that work is gone
)
