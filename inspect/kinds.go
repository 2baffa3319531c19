package inspect

import (
	"github.com/rocketstore/rocketstore/inspect/internal/finding"
)

// The kinds that any reading method may report.
const (
	// ForeignFile: a name or file type that does not belong in its folder. The file is skipped.
	ForeignFile Kind = finding.ForeignFile
	// EmptySegment: the last segment is empty, left by a crash between creating and sizing it.
	EmptySegment Kind = finding.EmptySegment
	// ShortSegment: the last file is shorter than the others.
	ShortSegment Kind = finding.ShortSegment
	// WrongSize: a file's length or name does not fit the size of the other files.
	WrongSize Kind = finding.WrongSize
	// Gap: files are missing between two others; From and To bound what is missing.
	Gap Kind = finding.Gap
	// Overlap: a file starts before the end of the one before it.
	Overlap Kind = finding.Overlap
	// BadMagic: the magic number is missing where a record should start.
	BadMagic Kind = finding.BadMagic
	// BadSize: the lengths in a record do not add up, or reach beyond the file.
	BadSize Kind = finding.BadSize
	// BadPlace: a complete record states a physical offset other than its position. It is usually stale data.
	BadPlace Kind = finding.BadPlace
	// BadCRC: a record does not match its body CRC or its CRC property.
	BadCRC Kind = finding.BadCRC
	// BadBlank: the blank that ends a segment states a length other than the rest of the file.
	BadBlank Kind = finding.BadBlank
	// Zeros: zeros instead of a record or unit, followed by more data.
	Zeros Kind = finding.Zeros
	// BadUnit: a queue unit with impossible values.
	BadUnit Kind = finding.BadUnit
	// BadIndex: an index file whose header, slots or chains contradict one another.
	BadIndex Kind = finding.BadIndex
	// BadFile: any other store file with invalid content.
	BadFile Kind = finding.BadFile
	// NotRead: data of a kind that is recognised but not read.
	NotRead Kind = finding.NotRead
	// More: there are further findings that were not kept.
	More Kind = finding.More
	// Unreadable: reading failed, or the file disappeared.
	Unreadable Kind = finding.Unreadable
)

// The kinds that only [Dir.Check] reports. Most are contradictions between two structures.
const (
	// EmptyLog: the commit log has no record, but derived files point into it.
	EmptyLog Kind = finding.EmptyLog
	// Linked: a symbolic link that RocketMQ follows but opening for writing does not. The commitlog folder may be a
	// link.
	Linked Kind = finding.Linked
	// HalfRepaired: a repair or its undo stopped halfway.
	HalfRepaired Kind = finding.HalfRepaired
	// UnfinishedBatch: the log ends inside an atomic batch.
	UnfinishedBatch Kind = finding.UnfinishedBatch
	// BrokenBatch: an atomic batch lacks records, and the rest of it stays in the log.
	BrokenBatch Kind = finding.BrokenBatch
	// BadBatchRecord: the head or the trailer of an atomic batch cannot be decoded.
	BadBatchRecord Kind = finding.BadBatchRecord
	// WrongField: an impossible value in a record's header, which no checksum covers.
	WrongField Kind = finding.WrongField
	// WrongUnit: a queue unit points to the wrong record or to none.
	WrongUnit Kind = finding.WrongUnit
	// UnitBeyond: a queue unit points past the end of the commit log.
	UnitBeyond Kind = finding.UnitBeyond
	// UnitOfDamage: a queue unit whose record is damaged in the log.
	UnitOfDamage Kind = finding.UnitOfDamage
	// MissingUnits: records of the log without a unit in their queue, though later ones have one.
	MissingUnits Kind = finding.MissingUnits
	// NoFolder: this file system forbids the name of a topic, or takes it for that of another topic.
	NoFolder Kind = finding.NoFolder
	// MissingQueue: records of the log whose queue has no files.
	MissingQueue Kind = finding.MissingQueue
	// DeletedTopic means that the log still has records of a topic that was deleted.
	DeletedTopic Kind = finding.DeletedTopic
	// QueueBehind: the last records of a queue have no unit.
	QueueBehind Kind = finding.QueueBehind
	// ForeignClaim: a record asks for a unit in another topic that is not a light queue.
	ForeignClaim Kind = finding.ForeignClaim
	// HiddenByClaim: such a unit keeps consumers from a message of that topic.
	HiddenByClaim Kind = finding.HiddenByClaim
	// OffsetTwice: two records of the log claim one queue offset.
	OffsetTwice Kind = finding.OffsetTwice
	// Hole: queue offsets that no record of the log has.
	Hole Kind = finding.Hole
	// HarmfulFiller: fillers in a form that makes RocketMQ pass over messages or stop queueing them.
	HarmfulFiller Kind = finding.HarmfulFiller
	// WrongTime: a unit of the delay topic has an implausible delivery time.
	WrongTime Kind = finding.WrongTime
	// WrongExt: a queue unit points to the wrong extension unit or to none.
	WrongExt Kind = finding.WrongExt
	// WrongEntry: an index entry that does not belong to the record it points to.
	WrongEntry Kind = finding.WrongEntry
	// EntryBeyond: an index entry points past the end of the commit log.
	EntryBeyond Kind = finding.EntryBeyond
	// MissingKeys: keys of records that the index does not have, though it has later ones.
	MissingKeys Kind = finding.MissingKeys
	// IndexBehind: the keys of the last records are not in the index.
	IndexBehind Kind = finding.IndexBehind
	// WrongHeader: the header of an index file contradicts its entries or their records.
	WrongHeader Kind = finding.WrongHeader
	// CheckpointBeyond: the checkpoint covers more than the log contains.
	CheckpointBeyond Kind = finding.CheckpointBeyond
	// NoCheckpoint: the file is missing.
	NoCheckpoint Kind = finding.NoCheckpoint
	// BackupInUse: a file under config is damaged or missing, and its backup is good.
	BackupInUse Kind = finding.BackupInUse
	// OffsetBeyond: the stored offset of a group or delay level is past the end of its queue. For a group, the text
	// says what the next opening does. The offsets of a follower may rightly be ahead.
	OffsetBeyond Kind = finding.OffsetBeyond
	// MissedMessages: retention has deleted messages before a group had finished them.
	MissedMessages Kind = finding.MissedMessages
	// OffsetBefore: a stored offset is before the queue's first record.
	OffsetBefore Kind = finding.OffsetBefore
	// MissingConfig: a broker wrote the store, but config or its topics.json is missing.
	MissingConfig Kind = finding.MissingConfig
	// MissingTopic: a topic has unread messages but no entry in topics.json.
	MissingTopic Kind = finding.MissingTopic
	// QueueHidden: a topic's readQueueNums or perm hides unread messages from consumers.
	QueueHidden Kind = finding.QueueHidden
	// MissingGroup: a group has unread messages but no entry in subscriptionGroup.json.
	MissingGroup Kind = finding.MissingGroup
	// GroupDisabled: a group has unread messages but is not allowed to consume.
	GroupDisabled Kind = finding.GroupDisabled
	// TimersWaiting: messages wait for their delivery time. This is no fault.
	TimersWaiting Kind = finding.TimersWaiting
	// BadTimerFile: the timer log or the wheel is damaged or missing.
	BadTimerFile Kind = finding.BadTimerFile
	// StrayTimer: a unit of the timer log points past the commit log, or to a record that is not its timer.
	StrayTimer Kind = finding.StrayTimer
	// WrongTimer: the timer files and the commit log disagree about which timers wait, or until when.
	WrongTimer Kind = finding.WrongTimer
	// NoTimerProgress: config/timercheck is missing or damaged.
	NoTimerProgress Kind = finding.NoTimerProgress
	// BadTimerNote: a done list, the record that ends timers, cannot be decoded.
	BadTimerNote Kind = finding.BadTimerNote
	// BadCatalogRecord: a record of trims, deleted topics or values cannot be decoded.
	BadCatalogRecord Kind = finding.BadCatalogRecord
	// BadCatalogFile: the file with the values of deleted segments is damaged.
	BadCatalogFile Kind = finding.BadCatalogFile
	// WrongState: a 3.1 state record does not match the prepared message that it points to.
	WrongState Kind = finding.WrongState
	// StateBehind: the state table and the log disagree about a transaction's outcome.
	StateBehind Kind = finding.StateBehind
	// Renumbered: a prepared message's number differs from its position in the state table.
	Renumbered Kind = finding.Renumbered
	// MissingState: prepared messages without a record in the state table.
	MissingState Kind = finding.MissingState
	// Orphan: a state record, commit, rollback or op message refers to a missing prepared message.
	Orphan Kind = finding.Orphan
	// WrongRedo: a redo unit does not match the record that it points to.
	WrongRedo Kind = finding.WrongRedo
	// RedoBeyond: a redo unit points past the end of the commit log.
	RedoBeyond Kind = finding.RedoBeyond
	// MissingRedo: a record of a transaction without a unit in the redo log.
	MissingRedo Kind = finding.MissingRedo
)

// The kinds of findings about the rarer broker modes.
const (
	// BrokerMode means that a part of the store is in another form or place than usual, and was read from there.
	BrokerMode Kind = finding.BrokerMode
	// Uncommitted means that DLedger entries follow the last one that is known to be committed.
	Uncommitted Kind = finding.Uncommitted
)
