package inspect

import (
	"strings"

	"github.com/rocketstore/rocketstore/recovery"
)

// Advice says in a sentence each what a finding of kind k means to the store's users and what to do about it.
func (k Kind) Advice() (means, todo string) {
	a, ok := advice()[k]
	if !ok {
		return "", ""
	}
	return a[0], a[1]
}

// Advice is [Kind.Advice], where it depends on more than the kind: a record at another place than it says with good ones behind
// it is no leftover but damage in the middle, and a checkpoint is made again, not fetched.
func (f Finding) Advice() (means, todo string) {
	switch {
	case f.Kind == BadPlace && f.Severity == Error && strings.Contains(f.Text, logGoesOn):
		means, _ = BadMagic.Advice()
		return means, doSkip
	case f.File == recovery.CheckpointFile && (f.Kind == BadFile || f.Kind == WrongSize):
		return "recovery after a crash reads the whole log", doCheckpoint
	}
	return f.Kind.Advice()
}

// What to do, for several kinds.
const (
	doRebuild = "make the queues and the index again beside the old ones (storectl rebuild), compare, and put them in place"
	doRecover = "nothing: opening the store for writing makes good for it"
	doLog     = "stop the broker, keep a copy, look at the place with storectl explain; cut the log there or skip the damage, and fetch what was lost from a replica"
	doFile    = "restore the file from a replica or a backup of the same moment"
	doSkip    = "stop the broker, keep a copy, and have the good records behind the damage kept: storectl recover --on-damage skip, or repair skip; fetch what was lost from a replica"
	// Opening does the same, but reads the whole log for it.
	doCheckpoint = "storectl rebuild checkpoint and swap; or simply open the store for writing, which makes it again"
	doNothing    = "nothing, if nobody wonders about it"
	doMoveAway   = "move it out of the directory"
	doStates     = "make the table and the redo log again from the log (storectl rebuild states, rebuild redo, and swap); after a crash storectl recover does so too, after a clean stop it may leave ended ones as they are"
)

func advice() map[Kind][2]string {
	return map[Kind][2]string{
		ForeignFile:      {"RocketMQ refuses to start, or stops reading the folder there", doMoveAway},
		EmptySegment:     {"a stop between making a file and sizing it; no data is lost, 4.x does not start with it", "remove the file"},
		ShortSegment:     {"the file lost its end, or was never sized; RocketMQ refuses to start", doRecover},
		WrongSize:        {"RocketMQ refuses to start, or leaves the file out", doFile},
		Gap:              {"the messages in between are lost to consumers, who stop before the gap", doFile},
		Overlap:          {"two files claim the same addresses", doFile},
		BadMagic:         {"the message there is lost, and readers may stop at it", doLog},
		BadSize:          {"the message there is lost, and readers may stop at it", doLog},
		BadPlace:         {"left over from before an earlier cut; RocketMQ may take it for a message and deliver it again", "open the store for writing: the log is cut there"},
		BadCRC:           {"the message's bytes are not those that were stored", doLog},
		BadBlank:         {"the file was cut or lengthened", doLog},
		Zeros:            {"something was never written, or lost in a crash", doRebuild},
		BadUnit:          {"readers of the queue stop there", doRebuild},
		BadIndex:         {"queries by key miss messages, or never end", doRebuild},
		BadFile:          {"the file cannot be used", doFile},
		NotRead:          {"this kind of data is known and not looked at", doNothing},
		More:             {"there are more of the same sort", "deal with the first ones and check again"},
		Unreadable:       {"the file could not be read", "check permissions and the disk"},
		EmptyLog:         {"the messages are not there, or not where the store looks for them; a broker that starts now throws away what points to them", "start no broker; bring the log back: mount its disk, name its directories (--commitlog), or restore it from a replica or a backup"},
		WrongField:       {"no checksum covers that field, and others of the record may be wrong as well; the body is whole", "look at it with storectl explain, and compare with a replica"},
		Linked:           {"RocketMQ works with it; opening the store for writing does not follow it, since nothing outside of the store may be written by its names", "put the file or folder itself in its place, or mount its disk there; only the folder commitlog may be a link out of the store"},
		WrongUnit:        {"consumers get a wrong message there, or none", doRebuild},
		UnitBeyond:       {"left over from before a cut of the log; consumers get nothing there until new records make it point into rubbish", "open the store for writing: it is cut"},
		UnitOfDamage:     {"consumers cannot read that message", doLog},
		MissingUnits:     {"consumers do not get these messages", doRebuild},
		MissingQueue:     {"consumers do not get these messages", doRebuild},
		QueueBehind:      {"the last messages wait to be queued; 3.1 gives their queue offsets a second time", doRecover},
		OffsetTwice:      {"only one of the two messages is delivered", "export both and send the lost one again"},
		Hole:             {"messages between were lost or never stored", doNothing},
		WrongTime:        {"the message is delivered too early, too late or never", doRebuild},
		WrongExt:         {"filters by the extension go wrong for the message", doRebuild},
		WrongEntry:       {"a query by key finds a wrong message and not the right one", doRebuild},
		EntryBeyond:      {"a query by key leads to nothing", doRebuild},
		MissingKeys:      {"queries by these keys find nothing", doRebuild},
		IndexBehind:      {"queries by the last keys find nothing", doRecover + ", if the index is switched on"},
		WrongHeader:      {"queries pass over the file, or new keys are left out of it", doRebuild},
		CheckpointBeyond: {"recovery starts too late after a crash and misses records; or the log lost its end", doCheckpoint},
		NoCheckpoint:     {"recovery after a crash reads the whole log", doNothing},
		BackupInUse:      {"what was stored last before the damage is lost", "copy the .bak over the file while the broker is stopped"},
		OffsetBeyond:     {"the consumer gets nothing until the queue has grown past it, or starts again at either end", "set the group's offset"},
		OffsetBefore:     {"messages that the consumer had not read are removed", doNothing},
		WrongState:       {"the answer of a producer does not find its transaction", doStates},
		StateBehind:      {"a check-back asks for a transaction that is ended, or never asks for one that is open", doStates},
		Renumbered:       {"the answer of a producer does not find its transaction", doStates},
		MissingState:     {"nobody asks the producer for the end of the transaction", doStates},
		Orphan:           {"nothing can be delivered for it", doNothing},
		WrongRedo:        {"after a crash the transaction counts as open, or as ended, wrongly", doStates},
		RedoBeyond:       {"left over from before a cut of the log; 3.1 leaves out new events because of it", "open the store for writing: it is cut"},
		MissingRedo:      {"after a crash the transaction is forgotten, or open again", doStates},
		MissingConfig:    {"a broker starts without these topics, and groups without stored offsets lose their place", "copy the config folder from the original store or a backup, or create the topics again"},
		MissingTopic:     {"consumers get no route to the topic", "create the topic on the broker with enough read queues, or restore config/topics.json from a backup"},
		QueueHidden:      {"consumers do not get these messages", "raise the topic's readQueueNums, or allow reading in its perm, until the messages are consumed"},
		MissingGroup:     {"the broker refuses the group if autoCreateSubscriptionGroup is false", "create the group on the broker"},
		GroupDisabled:    {"the group gets no messages", "set the group's consumeEnable to true, unless it was paused on purpose"},
		TimersWaiting:    {"RocketMQ 5 delivers these messages when they are due; rocketstore's broker does not", "keep the store on RocketMQ 5 until the last one is due, or send them again"},
	}
}
