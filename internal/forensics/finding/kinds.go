package finding

import "github.com/rocketstore/rocketstore/recovery"

// The kinds that only a check reports. Most are contradictions between two structures. Package inspect describes each.
const (
	EmptyLog     Kind = "empty commit log"
	Linked       Kind = "symbolic link"
	HalfRepaired Kind = "unfinished repair"
	// HalfErased: the verb erase stopped halfway.
	HalfErased       Kind = "unfinished erase"
	UnfinishedBatch  Kind = "unfinished batch"
	BrokenBatch      Kind = "broken batch"
	BadBatchRecord   Kind = "invalid head or note of a batch"
	WrongField       Kind = "impossible field in a record"
	WrongUnit        Kind = "queue unit does not match its record"
	UnitBeyond       Kind = "queue unit beyond the end of the log"
	UnitOfDamage     Kind = "queue unit of a damaged record"
	MissingUnits     Kind = "records without queue unit"
	NoFolder         Kind = "topic without a folder"
	MissingQueue     Kind = "queue without files"
	DeletedTopic     Kind = "deleted topic"
	QueueBehind      Kind = "queue behind the log"
	ForeignClaim     Kind = "record claims another topic"
	HiddenByClaim    Kind = "message hidden by a claim"
	OffsetTwice      Kind = "queue offset used twice"
	Hole             Kind = "hole in the queue offsets"
	HarmfulFiller    Kind = "filler that misleads RocketMQ"
	WrongTime        Kind = "wrong delivery time"
	WrongExt         Kind = "extension does not match"
	WrongEntry       Kind = "index entry does not match its record"
	EntryBeyond      Kind = "index entry beyond the end of the log"
	MissingKeys      Kind = "keys without index entry"
	IndexBehind      Kind = "index behind the log"
	WrongHeader      Kind = "index header does not match"
	CheckpointBeyond Kind = "checkpoint beyond the log"
	NoCheckpoint     Kind = "no checkpoint"
	BackupInUse      Kind = "backup used"
	OffsetBeyond     Kind = "stored offset beyond the end of its queue"
	MissedMessages   Kind = "messages that a group has missed"
	OffsetBefore     Kind = "stored offset before the start of its queue"
	MissingConfig    Kind = "broker settings missing"
	MissingTopic     Kind = "topic missing from the settings"
	QueueHidden      Kind = "queue hidden from consumers"
	MissingGroup     Kind = "group missing from the settings"
	GroupDisabled    Kind = "group may not consume"
	TimersWaiting    Kind = "timer messages waiting"
	BadTimerFile     Kind = "timer file damaged"
	StrayTimer       Kind = "timer unit without its record"
	WrongTimer       Kind = "timer files contradict the log"
	NoTimerProgress  Kind = "timer progress lost"
	BadTimerNote     Kind = "invalid note of finished timers"
	BadCatalogRecord Kind = "invalid record of the catalog"
	BadCatalogFile   Kind = "catalog file damaged"
	WrongState       Kind = "state record does not match its message"
	StateBehind      Kind = "transaction state contradicts the log"
	Renumbered       Kind = "transaction renumbered"
	MissingState     Kind = "prepared message without state record"
	Orphan           Kind = "transaction without message"
	WrongRedo        Kind = "redo unit does not match its record"
	RedoBeyond       Kind = "redo unit beyond the end of the log"
	MissingRedo      Kind = "record without redo unit"
)

// The kinds of findings about the rarer broker modes. Package inspect describes each.
const (
	BrokerMode  Kind = "broker mode"
	Uncommitted Kind = "uncommitted entries"
)

// LostEnd is the kind of finding for a log that was once longer. Opening uses the same name.
const LostEnd Kind = recovery.KindMissing
