package finding

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/layout"
	"github.com/rocketstore/rocketstore/internal/format/tiered"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Advice returns what a finding means and what to do, with the paths of a store. It considers the file and, for a finding of a
// check, the state of the store. A [Summary] puts the advice of several findings in order.
func (f Finding) Advice(store remedy.Store) (means, todo string) {
	r := f.remedy()
	return r.Reason, r.TextFor(store)
}

// Circumstances holds what the remedy of a finding depends on, besides its kind and file. Only a check sets it.
type Circumstances struct {
	AtLogEnd   bool // the finding is damage in the log that no good record follows
	Killed     bool
	Movable    bool          // the finding's file is a regular one
	GoodBackup bool          // it has a .bak that can be read
	Segment    remedy.Remedy // for a segment that only has the wrong name or is too long
	// These modes rule out some repairs.
	DLedgerOrRocksDB, RocksDBConfig, BatchQueues, Member bool
}

// AttachTo returns a copy of f whose advice considers c.
func (c Circumstances) AttachTo(f Finding) Finding {
	f.when = c
	return f
}

// IsLogDamage reports whether f is a damaged range of the log that a repair can skip.
func IsLogDamage(f Finding) bool {
	return f.folder() == derive.CommitLogDir && f.To > f.From && f.Severity != Info && f.remedyForFile().Action == remedy.SkipDamage
}

// Action returns the way to deal with a finding.
func (f Finding) Action() remedy.Action { return f.remedy().Action }

// remedy chooses the remedy of a finding.
func (f Finding) remedy() remedy.Remedy {
	r := cmp.Or(f.when.Segment, f.remedyForFile())
	switch a := r.Action; {
	case !a.Repairs():
	case a == remedy.MoveAside && (!f.when.Movable || f.when.Member || f.when.DLedgerOrRocksDB):
		return byHand(r.Reason, "move it out of the directory")
	case f.when.Member:
		return byHand(r.Reason, "a member of a replicated broker is not repaired in place: if the other members work, start it on an empty directory")
	case f.when.DLedgerOrRocksDB && a != remedy.RestoreConfig && a != remedy.RepairCompaction, f.when.RocksDBConfig && a.Recovers():
		return by(r.Reason, remedy.Convert)
	case f.when.BatchQueues && a.Recovers():
		return byHand(r.Reason, "a store with batch queues is not recovered here: restore it from a replica, or keep a copy and let its broker recover it")
	case f.when.Killed && f.when.AtLogEnd:
		return by(r.Reason, remedy.CutTail)
	}
	return r
}

// remedyForFile returns the remedy in a plain store. Derived files can be rebuilt; the log cannot.
func (f Finding) remedyForFile() remedy.Remedy {
	if f.Kind == NotRead && f.Severity != Info {
		return byHand("this part of the store could not be checked", "correct the cause that the finding names, or restore the folder from a backup")
	}
	r := remedyByKind[f.Kind]
	switch f.folder() {
	case derive.CommitLogDir:
		switch {
		case f.Kind == EmptyLog && f.Severity == Warning: // only the marker shows the log
			return byHand("all messages are gone, and the store opens empty",
				"restore commitlog/ from a replica or a backup before the store is opened; if it was emptied on purpose, nothing")
		case f.Kind == Zeros, f.Kind == BadPlace && f.Severity == Error && !f.when.AtLogEnd:
			return remedyByKind[BadMagic]
		case f.Kind == WrongSize:
			r.Action = remedy.CopyOrSkip
		case f.Kind == Gap:
			r.Action = remedy.FillGap
		case f.Kind == ShortSegment:
			r.Action = remedy.AcceptLoss
		case f.Kind == Orphan && f.Severity != Info:
			r.Task = ifCopyDiffers + "nothing"
		case r.Action == remedy.Explain:
			r.File, r.Offset = f.File, strconv.FormatInt(f.Offset, 10)
		}
	case derive.QueueDir, derive.IndexDir, derive.TransactionDir:
		switch {
		case f.Kind == Gap && f.folder() == derive.QueueDir:
			return by("a queue file is missing, and consumers stop before it", remedy.Recover)
		case r.Action == remedy.Copy:
			r.Action = remedy.RebuildFirst
		case f.Kind == Orphan && f.Severity != Info:
			return by(r.Reason, remedy.Rebuild)
		}
	case derive.BatchQueueDir, derive.ExtensionDir: // neither rebuild nor recover writes these files
		if f.Kind != WrongExt && r.Action.InPlace() && r.Action != remedy.MoveAside {
			r.Action = remedy.Copy
		}
	case derive.ConfigDir:
		if f.File == layout.DelayOffsets && (f.Kind == BadFile || f.Kind == OffsetBeyond) {
			return remedyByKind[WrongDelay]
		}
		if f.Kind == BadFile && f.when.GoodBackup {
			return remedyByKind[BackupInUse]
		}
		if f.Kind == BadFile {
			return byHand(r.Reason, "stop the broker and correct the file, or replace it with its .bak or another good copy")
		}
	case derive.CheckpointFile:
		if r.Action == remedy.Copy {
			return by("recovery after a crash reads the whole log", remedy.RebuildCheckpoint)
		}
	}
	return r
}

// folder returns the first element of the finding's path.
func (f Finding) folder() string {
	top, _, _ := strings.Cut(f.File, "/")
	return top
}

func by(reason string, a remedy.Action) remedy.Remedy {
	return remedy.Remedy{Reason: reason, Action: a}
}

func byHand(reason, task string) remedy.Remedy { return remedy.Remedy{Reason: reason, Task: task} }

// Tasks that several kinds share.
const (
	doNothing     = "nothing, unless this is unexpected"
	restoreTiered = "restore the file from a backup; without one, "
	ifCopyDiffers = "if a replica has another record there, restore the file from it; otherwise "
)

// remedyByKind holds the meaning and the remedy of each kind.
var remedyByKind = map[Kind]remedy.Remedy{
	ForeignFile:  by("RocketMQ refuses to start, or stops reading the folder there", remedy.MoveAside),
	EmptySegment: by("the broker stopped before it sized a new file; 4.x does not start with it", remedy.MoveAside),
	ShortSegment: by("the file lost its end, or was never sized; RocketMQ refuses to start", remedy.Recover),
	WrongSize:    by("RocketMQ refuses to start, or leaves the file out", remedy.Copy),
	Gap:          by("the messages in between are lost; rocketstore's readers continue after the gap, but RocketMQ's consumers may stop before it", remedy.Copy),
	Overlap:      by("two files claim the same addresses", remedy.Copy),
	BadMagic:     by("the message there is lost, and readers may stop at it", remedy.SkipDamage),
	BadSize:      by("the message there is lost, and readers may stop at it", remedy.SkipDamage),
	BadPlace:     by("left over from an earlier cut; RocketMQ may deliver it again", remedy.AcceptLoss),
	BadCRC:       by("the message has changed since it was stored", remedy.SkipDamage),
	BadBlank:     by("the marker at the end of the file states a wrong length; the file may have been resized", remedy.Copy),
	Zeros:        by("something was never written, or lost in a crash", remedy.Rebuild),
	BadUnit:      by("readers of the queue stop there", remedy.Rebuild),
	BadIndex:     by("queries by key miss messages, or never end", remedy.Rebuild),
	BadFile:      by("the file cannot be used", remedy.Copy),
	BrokerMode:   byHand("the reading verbs work as on a plain store", "nothing; the verb convert makes a plain store"),
	Uncommitted:  byHand("the next leader keeps or cuts these messages", "nothing; for the verb convert, choose with --uncommitted"),
	DeletedTopic: byHand("consumers do not get these messages", "nothing; to get them back, run the verb recover with --undelete TOPIC, or export with --removed"),
	NotRead:      byHand("this kind of data is recognized but not checked", doNothing),
	More:         byHand("there are more of the same sort", "deal with the first ones and check again"),
	Unreadable:   byHand("the file could not be read", "check permissions and the disk"),
	EmptyLog:     by("the log is missing or kept elsewhere; a broker that starts now deletes the queues", remedy.BringLogBack),
	WrongField:   by("no checksum covers the header, so other fields may be wrong too; the body is intact", remedy.Explain),
	Linked: byHand("RocketMQ follows the link; opening for writing does not, so that it never writes outside the store",
		"replace the link with its target, or mount the disk there; only the folder commitlog may link out of the store"),
	HalfErased:       byHand("some copies of the messages keep their text, and the index may not match those", "run the verb erase again with --yes; it needs no expression"),
	HalfRepaired:     by("files may be missing or half changed, which causes other findings", remedy.FinishRepair),
	UnfinishedBatch:  by("rocketstore cuts the batch when it opens the store; RocketMQ would serve the part", remedy.Recover),
	BrokenBatch:      byHand("consumers get a part of a batch, and its offsets and ids may be missing", "list the part with the verb cat, and correct the results in the application"),
	BadBatchRecord:   byHand("the batch's offsets and ids may not count, so its work may be repeated", "if a later release wrote the store, use that release; otherwise check the offsets of the groups"),
	WrongUnit:        by("consumers get a wrong message there, or none", remedy.Rebuild),
	UnitBeyond:       by("the log lost its end or was cut; consumers get nothing there, and later wrong data", remedy.AcceptLoss),
	LostEnd:          by("the log lost its end, and the messages there", remedy.AcceptLoss),
	UnitOfDamage:     by("consumers cannot read that message", remedy.SkipDamage),
	MissingUnits:     by("consumers do not get these messages", remedy.Rebuild),
	NoFolder:         {Reason: "this file system cannot hold the topic; cat and export still give every message of the log", Action: remedy.MoveStore, Task: folders.Move},
	MissingQueue:     by("consumers do not get these messages", remedy.Rebuild),
	QueueBehind:      by("the last messages are not queued yet; 3.1 would reuse their queue offsets", remedy.Recover),
	ForeignClaim:     byHand("a producer has set the property, unless RocketMQ 4.9 ran with enableMultiDispatch", "find out who sent the record"),
	HiddenByClaim:    by("consumers pass over the message; after the repair, reset their groups to its queue offset", remedy.Rebuild),
	OffsetTwice:      byHand("only one of the two messages is delivered", ifCopyDiffers+"export both and send the lost one again"),
	Hole:             byHand("messages between were lost or never stored", doNothing),
	HarmfulFiller:    by("consumers of a real RocketMQ broker miss good messages; rocketstore serves them", remedy.Rebuild),
	WrongTime:        by("the message is delivered too early, too late or never", remedy.Rebuild),
	WrongExt:         by("filters that use the extension misjudge the message", remedy.Rebuild),
	WrongEntry:       by("a query by key finds a wrong message and not the right one", remedy.Rebuild),
	EntryBeyond:      by("a query by key leads to nothing", remedy.Rebuild),
	MissingKeys:      by("queries by these keys find nothing", remedy.Rebuild),
	IndexBehind:      {Reason: "queries by the last keys find nothing", Action: remedy.Recover, Task: ", if the index is switched on"},
	WrongHeader:      by("queries skip the file, or new keys are left out of it", remedy.Rebuild),
	CheckpointBeyond: by("recovery starts too late after a crash and misses records; or the log lost its end", remedy.RebuildCheckpoint),
	NoCheckpoint:     byHand("recovery after a crash reads the whole log", doNothing),
	BackupInUse:      by("changes since the backup are lost", remedy.RestoreConfig),
	OffsetBeyond: byHand("the consumer may skip new messages: rocketstore prevents that before it stores one, but RocketMQ moves neither queue nor offset when it starts",
		"for rocketstore, or on a follower that is catching up, nothing; for RocketMQ, or to choose the place, stop the broker and set the offset in this file to the end of the queue, or lower; the verb group reset also does that"),
	MissedMessages:    byHand("the group will never get those messages", doNothing),
	OffsetBefore:      byHand("messages that the consumer had not read are removed", doNothing),
	WrongState:        by("the answer of a producer does not find its transaction", remedy.Rebuild),
	StateBehind:       by("a check-back asks for a transaction that is ended, or never asks for one that is open", remedy.Rebuild),
	Renumbered:        by("the answer of a producer does not find its transaction", remedy.Rebuild),
	MissingState:      by("nobody asks the producer for the end of the transaction", remedy.Rebuild),
	Orphan:            byHand("nothing can be delivered for it", doNothing),
	WrongRedo:         by("after a crash the transaction gets the wrong state", remedy.Rebuild),
	RedoBeyond:        by("the log lost its end or was cut; 3.1 then ignores new events", remedy.AcceptLoss),
	MissingRedo:       by("after a crash the transaction is forgotten, or open again", remedy.Rebuild),
	PassedTransaction: by("open transactions are never delivered, or committed ones again", remedy.ReopenTransactions),
	WrongRestart:      by("RocketMQ would lose or repeat their messages; rocketstore does not", remedy.Recover),
	AskedAgain:        byHand("a producer that answers with a commit delivers its message again", "the verb tx --open lists them; to stop the questions without a delivery, repeat each outcome with pending commit or pending rollback"),
	GivenUp:           byHand("no consumer has got their messages", "the verb pending lists them, and pending commit delivers them"),
	MissingConfig:     byHand("a broker starts without these topics, and groups without stored offsets lose their place", "copy the config folder from the original store or a backup, or create the topics again"),
	MissingTopic:      byHand("consumers get no route to the topic", "create the topic on the broker with enough read queues, or restore config/topics.json from a backup"),
	QueueHidden:       byHand("consumers do not get these messages", "raise the topic's readQueueNums, or allow reading in its perm, until the messages are consumed"),
	MissingGroup:      byHand("the broker refuses the group if autoCreateSubscriptionGroup is false", "create the group on the broker"),
	GroupDisabled:     byHand("the group gets no messages", "set the group's consumeEnable to true, unless it was paused on purpose"),
	TimersWaiting:     byHand("rocketstore and RocketMQ 5 deliver these messages when they are due; RocketMQ 3 and 4 do not", doNothing),
	BadTimerFile:      by("RocketMQ 5 may lose timed messages or refuse to start; rocketstore does not need the file", remedy.Rebuild),
	StrayTimer:        by("RocketMQ 5 delivers a wrong message at that time, or none", remedy.Rebuild),
	WrongTimer:        by("RocketMQ 5 delivers timed messages at a wrong time, twice or never", remedy.Rebuild),
	NoTimerProgress:   by("timed messages that were delivered may arrive again", remedy.Rebuild),
	BadTimerNote:      byHand("timed messages that were delivered or cancelled may arrive again", "if a later release wrote the store, use that release; otherwise expect the repeats"),
	BadCatalogRecord:  byHand("removed messages may be served again, and values may be out of date", "if a later release wrote the store, use that release; otherwise repeat the removals and set the values again"),
	BadCatalogFile:    byHand("the store may refuse to open, and values whose records have expired may be lost", "stop the store and restore the file from a backup, or remove it; then look at the result with the verb values"),

	WrongDelay: by("RocketMQ believes the file, and loses or repeats delayed messages; rocketstore believes the log", remedy.Recover),
	Overtaken: byHand("RocketMQ would deliver the later messages again, unless rocketstore delivers this one first",
		"for rocketstore, nothing; before RocketMQ takes the store over, let rocketstore deliver the message that waits"),
	TimersBehind: by("RocketMQ 5 delivers the last timed messages again; rocketstore does not", remedy.Recover),

	KeptFiles: byHand("RocketMQ needs `storectl convert` first: 4 and 5 refuse to start on this directory, and 3 skips the kept messages",
		"nothing; before RocketMQ takes the store over, run the verb convert"),
	KeptLeftOver: byHand("no message needs these bytes", "nothing; the store deletes them by itself"),
	BadKeptFile: byHand("the oldest messages are lost, or cannot be found by their id or key",
		"stop the store and put the file back from a backup or another copy. Without one, leave the other kept files where they are: "+
			"the store still serves those. Only if kept.list itself is lost, give them all up by moving commitlog/kept* away"),

	BadCompactedRecord:  by("consumers of the compacted topic cannot read that message", remedy.RepairCompaction),
	BadCompactedUnits:   by("RocketMQ misses messages of the compacted topic, or refuses to start", remedy.RepairCompaction),
	BadCompactionLog:    by("keys of the compacted topic have an older value or none", remedy.RepairCompaction),
	NotCopied:           by("RocketMQ does not serve these messages, and they go when the commit log expires", remedy.RepairCompaction),
	CompactionDiffers:   by("consumers of the compacted topic get a wrong message there", remedy.RepairCompaction),
	BadPositions:        by("the next round does more work; no message is lost", remedy.RepairCompaction),
	UnfinishedRound:     by("rocketstore completes or undoes the round when it opens the store; RocketMQ may refuse to start", remedy.Recover),
	LostEarlier:         byHand("keys of the compacted topic have an older value or none", "do what the finding says"),
	BadCompactionLayout: byHand("the compacted queue cannot be read", "stop the broker, and do what the finding says"),
	ArchiveAhead: byHand("rocketstore continues after the archive; RocketMQ uses these queue offsets again, and does not archive the new messages",
		"before RocketMQ runs on the store, add one message to the queue with the verb put, with a key if the topic is compacted"),
	BadTieredRecord:  byHand("nobody can read that message once the commit log has lost it", restoreTiered+"move the groups that stop there past it"),
	BadTieredFile:    byHand("nobody can read those messages once the commit log has lost them", restoreTiered+"move the groups that stop there past the gap"),
	BadTieredUnits:   byHand("RocketMQ misses these messages; rocketstore finds them without their units", restoreTiered+"serve the store with rocketstore"),
	BadTieredIndex:   byHand("queries by key may miss older messages", restoreTiered+"search with the verb cat"),
	BadMetadata:      byHand("RocketMQ reads only what the metadata lists; rocketstore reads the files", "for RocketMQ, restore "+tiered.MetadataFile+" and tiered storage from one backup; for rocketstore, nothing"),
	UnfinishedUpload: byHand("the commit log should still have these messages", "if the file was copied incompletely, copy it again; otherwise nothing"),
	TieredLeftOver:   byHand("nobody gets messages from these files", "move them out of tiered storage; if their topic should exist, restore "+tiered.MetadataFile+" instead"),
	CompactionLeftOver: byHand("nobody gets these messages; if RocketMQ creates the topic again, it serves them and drops new ones",
		"if the topic was deleted, stop the broker and move the topic's folders out of compaction/*/; otherwise restore config/topics.json"),
}
