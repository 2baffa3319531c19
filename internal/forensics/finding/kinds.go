package finding

import "github.com/rocketstore/rocketstore/internal/text/kinds"

// The kinds that only a check reports. Most are contradictions between two structures.
const (
	// EmptyLog: the commit log has no record, but derived files point into it.
	EmptyLog Kind = "empty commit log"
	// Linked: a symbolic link that RocketMQ follows but opening for writing does not. The commitlog folder may be a
	// link.
	Linked Kind = "symbolic link"
	// HalfRepaired: a repair or its undo stopped halfway.
	HalfRepaired Kind = "unfinished repair"
	// HalfErased: the verb erase stopped halfway.
	HalfErased Kind = "unfinished erase"
	// KeptFiles: the store has kept files, with which RocketMQ does not start. This is no fault.
	KeptFiles Kind = "kept files"
	// KeptLeftOver: a kept file that the list lacks, or damage in a record that the list no longer names. This is no fault.
	KeptLeftOver Kind = "left-over kept data"
	// UnfinishedBatch: the log ends inside an atomic batch.
	UnfinishedBatch Kind = "unfinished batch"
	// BrokenBatch: an atomic batch lacks records, and the rest of it stays in the log.
	BrokenBatch Kind = "broken batch"
	// BadBatchRecord: the head or the trailer of an atomic batch cannot be decoded.
	BadBatchRecord Kind = "invalid head or note of a batch"
	// WrongField: an impossible value in a record's header that no broken seal explains.
	WrongField Kind = "impossible field in a record"
	// WrongUnit: a queue unit points to the wrong record or to none.
	WrongUnit Kind = "queue unit does not match its record"
	// UnitBeyond: a queue unit points past the end of the commit log.
	UnitBeyond Kind = "queue unit beyond the end of the log"
	// UnitOfDamage: a queue unit whose record is damaged in the log.
	UnitOfDamage Kind = "queue unit of a damaged record"
	// MissingUnits: records of the log without a unit in their queue, though later ones have one.
	MissingUnits Kind = "records without queue unit"
	// NoFolder: this file system forbids the name of a topic, or takes it for that of another topic.
	NoFolder Kind = "topic without a folder"
	// MissingQueue: records of the log whose queue has no files.
	MissingQueue Kind = "queue without files"
	// DeletedTopic means that the log still has records of a topic that was deleted.
	DeletedTopic Kind = "deleted topic"
	// QueueBehind: the last records of a queue have no unit.
	QueueBehind Kind = "queue behind the log"
	// ForeignClaim: a record asks for a unit in another topic that is not a light queue.
	ForeignClaim Kind = "record claims another topic"
	// HiddenByClaim: such a unit keeps consumers from a message of that topic.
	HiddenByClaim Kind = "message hidden by a claim"
	// OffsetTwice: two records of the log claim one queue offset.
	OffsetTwice Kind = "queue offset used twice"
	// Hole: queue offsets that no record of the log has.
	Hole Kind = "hole in the queue offsets"
	// HarmfulFiller: fillers in a form that makes RocketMQ pass over messages or stop queueing them.
	HarmfulFiller Kind = "filler that misleads RocketMQ"
	// WrongTime: a unit of the delay topic has an implausible delivery time.
	WrongTime Kind = "wrong delivery time"
	// WrongExt: a queue unit points to the wrong extension unit or to none.
	WrongExt Kind = "extension does not match"
	// WrongEntry: an index entry that does not belong to the record it points to.
	WrongEntry Kind = "index entry does not match its record"
	// EntryBeyond: an index entry points past the end of the commit log.
	EntryBeyond Kind = "index entry beyond the end of the log"
	// MissingKeys: keys of records that the index does not have, though it has later ones.
	MissingKeys Kind = "keys without index entry"
	// IndexBehind: the keys of the last records are not in the index.
	IndexBehind Kind = "index behind the log"
	// WrongHeader: the header of an index file contradicts its entries or their records.
	WrongHeader Kind = "index header does not match"
	// CheckpointBeyond: the checkpoint covers more than the log contains.
	CheckpointBeyond Kind = "checkpoint beyond the log"
	// NoCheckpoint: the file is missing.
	NoCheckpoint Kind = "no checkpoint"
	// BackupInUse: a file under config is damaged or missing, and its backup is good.
	BackupInUse Kind = "backup used"
	// OffsetBeyond: the stored offset of a group or delay level is past the end of its queue. For a group, the text
	// says what the next opening does. The offsets of a follower may rightly be ahead.
	OffsetBeyond Kind = "stored offset beyond the end of its queue"
	// MissedMessages: retention has deleted messages before a group had finished them.
	MissedMessages Kind = "messages that a group has missed"
	// OffsetBefore: a stored offset is before the queue's first record.
	OffsetBefore Kind = "stored offset before the start of its queue"
	// MissingConfig: a broker wrote the store, but config or its topics.json is missing.
	MissingConfig Kind = "broker settings missing"
	// MissingTopic: a topic has unread messages but no entry in topics.json.
	MissingTopic Kind = "topic missing from the settings"
	// QueueHidden: a topic's readQueueNums or perm hides unread messages from consumers.
	QueueHidden Kind = "queue hidden from consumers"
	// MissingGroup: a group has unread messages but no entry in subscriptionGroup.json.
	MissingGroup Kind = "group missing from the settings"
	// GroupDisabled: a group has unread messages but is not allowed to consume.
	GroupDisabled Kind = "group may not consume"
	// WrongDelay: with the saved progress of a delay level, RocketMQ would skip or repeat messages.
	WrongDelay Kind = "delay progress contradicts the log"
	// Overtaken: messages are finished after a delayed one that still waits, or after a timer that is six days overdue.
	// RocketMQ's files cannot say that, so no repair changes it.
	Overtaken Kind = "waiting message overtaken"
	// TimersWaiting: messages wait for their delivery time. This is no fault.
	TimersWaiting Kind = "timer messages waiting"
	// BadTimerFile: the timer log or the wheel is damaged or missing.
	BadTimerFile Kind = "timer file damaged"
	// StrayTimer: a unit of the timer log points past the commit log, or to a record that is not its timer.
	StrayTimer Kind = "timer unit without its record"
	// WrongTimer: the timer files and the commit log disagree about which timers wait, or until when.
	WrongTimer Kind = "timer files contradict the log"
	// TimersBehind: our store was killed before it had written its last deliveries to the timer files.
	TimersBehind Kind = "timer files behind the log"
	// NoTimerProgress: config/timercheck is missing or damaged.
	NoTimerProgress Kind = "timer progress lost"
	// BadTimerNote: a done list, the record that ends timers, cannot be decoded.
	BadTimerNote Kind = "invalid note of finished timers"
	// BadCatalogRecord: a record of trims, deleted topics or values cannot be decoded.
	BadCatalogRecord Kind = "invalid record of the catalog"
	// BadCatalogFile: the file with the values of deleted segments is damaged.
	BadCatalogFile Kind = "catalog file damaged"
	// WrongState: a 3.1 state record does not match the prepared message that it points to.
	WrongState Kind = "state record does not match its message"
	// StateBehind: the state table and the log disagree about a transaction's outcome.
	StateBehind Kind = "transaction state contradicts the log"
	// Renumbered: a prepared message's number differs from its position in the state table.
	Renumbered Kind = "transaction renumbered"
	// MissingState: prepared messages without a record in the state table.
	MissingState Kind = "prepared message without state record"
	// Orphan: a state record, commit, rollback or op message refers to a missing prepared message.
	Orphan Kind = "transaction without message"
	// PassedTransaction: the saved progress has passed a half message without an outcome, or an op message but not its half message.
	PassedTransaction Kind = "transaction progress contradicts the log"
	// WrongRestart: the next start of RocketMQ forgets open transactions, or asks again about committed ones.
	WrongRestart Kind = "transactions at risk when RocketMQ starts"
	// AskedAgain: brokers still ask about transactions that have an outcome. RocketMQ 5 does that by itself.
	AskedAgain Kind = "ended transactions that are asked about"
	// GivenUp: transactions that no producer has answered were moved aside. This is no fault of the store.
	GivenUp Kind = "given-up transactions"
	// WrongRedo: a redo unit does not match the record that it points to.
	WrongRedo Kind = "redo unit does not match its record"
	// RedoBeyond: a redo unit points past the end of the commit log.
	RedoBeyond Kind = "redo unit beyond the end of the log"
	// MissingRedo: a record of a transaction without a unit in the redo log.
	MissingRedo Kind = "record without redo unit"
)

// The kinds of findings about the rarer broker modes.
const (
	// BrokerMode means that a part of the store is in another form or place than usual, and was read from there.
	BrokerMode Kind = "broker mode"
	// Uncommitted means that DLedger entries follow the last one that is known to be committed.
	Uncommitted Kind = "uncommitted entries"
)

// The kinds of findings about compaction logs and tiered storage.
const (
	BadCompactedRecord  Kind = "damaged record in a compaction log"
	BadCompactedUnits   Kind = "damaged queue file of a compaction log"
	BadCompactionLog    Kind = "compaction log file missing or incomplete"
	BadCompactionLayout Kind = "compaction log unusable"
	UnfinishedRound     Kind = "unfinished compaction round"
	BadPositions        Kind = "damaged compaction position"
	NotCopied           Kind = "messages missing from the compaction log"
	CompactionDiffers   Kind = "compaction log contradicts the commit log"
	ArchiveAhead        Kind = "archive beyond the end of its queue"
	LostEarlier         Kind = "compaction files lost earlier"
	CompactionLeftOver  Kind = "left-over compaction log"
	BadTieredRecord     Kind = "damaged record in tiered storage"
	BadTieredFile       Kind = "tiered file missing or incomplete"
	BadTieredUnits      Kind = "damaged queue file in tiered storage"
	BadTieredIndex      Kind = "damaged index of tiered storage"
	BadMetadata         Kind = "tiered metadata contradicts the files"
	UnfinishedUpload    Kind = "unfinished upload"
	TieredLeftOver      Kind = "left-over files in tiered storage"
)

// LostEnd is the kind of finding for a log that was once longer. Opening uses the same name.
const LostEnd Kind = kinds.Missing
