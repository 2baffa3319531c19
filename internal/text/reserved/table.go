// Package reserved lists the properties, flags, topics and groups that the store or the broker acts on, and who may set each.
//
// A received message carries properties that a client may not set, and clients forward such messages. So the broker drops
// those properties. It refuses a flag, a topic or a group.
package reserved

import (
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/message"
)

// Setter is who gives a name to a message. Each setter may also set the names of the lower ones.
type Setter int

const (
	// Client is the sender of a request to the broker.
	Client Setter = iota
	// Program is the code that has opened the store: an embedding program, a tool, or the broker itself.
	Program
	// Store is the store itself. Where it would act on a program's value, it replaces the value or refuses the message.
	Store
)

// Kind is what a name stands for.
type Kind int

// The kinds of names.
const (
	Property Kind = iota
	Flag
	Topic
	Group
)

// Row holds names with the same rule.
type Row struct {
	Kind   Kind
	Setter Setter   // the lowest that may set them
	Names  []string // a * at the end stands for any rest
	Flags  []message.SysFlag
}

// Properties that several packages use, and that package message does not export.
const (
	// FirstPop holds the time of a job's first attempt, in ms.
	FirstPop = "1ST_POP_TIME"
	// Owner holds the group of a retry, because groups can share a retry topic. For POP, a space and the first queue id follow.
	Owner = "POP_OWNER"
	// OriginGroup is RocketMQ's name for the group of a retry of POP.
	OriginGroup = "ORIGIN_GROUP"
	// Rank holds the place of a copy among the jobs of its key, unless that is the place of its original.
	Rank = "_SYS_POP_RANK"
	// InOrder marks the copies of ordered jobs that v0.3.0 and v0.4.0 have moved. It has no effect.
	InOrder = "_SYS_POP_IN_ORDER"
	// Original holds the queue id, the queue offset and the store time of the message of which a job is a copy.
	Original = "_SYS_ORIGINAL"
	// StandIn holds the number that identifies the job of a copy without an Original.
	StandIn = "_SYS_POP_ID"
	// LastError holds the text of the last failure of the job of a copy, or of the first mark of a record of marks.
	LastError = "_SYS_LAST_ERROR"
	// Died marks a copy of a job whose process has died during the attempt before it.
	Died = "_SYS_DIED"
	// FirstLetter holds the store time and the queue offset of the dead letter of which retention has made a copy.
	FirstLetter = "_SYS_FIRST_LETTER"
	// JobPrefix begins the names of the properties that tell which job a record is. A new put drops them.
	JobPrefix = "_SYS_JOB_"
	// JobID holds the id of a timed job in its delivered copy, and in a timer that has got another queue offset.
	JobID = JobPrefix + "ID"
	// JobOriginal holds that id in a retry or a dead letter. For those who read dead letters, each is a job of its own.
	JobOriginal = JobPrefix + "ORIGINAL"
	// JobName holds a group, a space and the name that the job has in that group.
	JobName = JobPrefix + "NAME"
	// Handle holds the receipt handle of a popped retry. For a message without it, the client builds the handle.
	Handle = "POP_CK"
)

// Table is the one list of reserved names. The first row that has a name counts. Nothing may change it.
var Table = []Row{
	// These describe a message, or say how it is delivered. They affect no other topic.
	rowsOf(Property, Client, message.PropertyKeys, message.PropertyTags, message.PropertyUniqueKey, message.PropertyWait,
		message.PropertyDelay, property.StartDeliverTime, message.PropertyTimerDelaySeconds, message.PropertyTimerDelayMillis,
		message.PropertyTimerDeliverMillis, "TIMER_DELAY_LEVEL", "TIMER_DEL_UNIQKEY", message.PropertyOrderKey, "__BORNHOST", "BORN_TIMESTAMP",
		"TRACE_CONTEXT", message.PropertyTransactionPrepared, message.PropertyProducerGroup, message.PropertyCheckImmunityTime,
		message.PropertyTransactionID, "_SYS_SENDER", "_SYS_SENDER_ACCOUNT", "_SYS_COMPRESSION", property.MessageType,
		property.CorrelationID, property.ReplyToClient, property.ReplyTTL, message.PropertyPriority),
	// These tell that a forwarded message has served its delay.
	rowsOf(Property, Client, "TIMER_OUT_MS", "TIMER_ENQUEUE_MS", "TIMER_DEQUEUE_MS", "TIMER_ROLL_TIMES", "TIMER_SERVED"),
	// The broker writes over these where RocketMQ does, and decides nothing by them.
	rowsOf(Property, Client, message.PropertyCluster, property.Region, property.TraceSwitch, property.PushReplyTime),
	// Only clients and RocketMQ act on these.
	rowsOf(Property, Client, property.OriginMessageID, property.ReconsumeTime,
		property.MaxReconsumeTimes, property.MinOffset, property.MaxOffset, property.BuyerID,
		property.TransferFlag, property.CorrectionFlag, property.MQ2Flag, property.ConsumeStartTime,
		property.ExtendUniqueInfo, property.InstanceID, property.ReplyArriveTime, "PROPERTY_FORWARD_QUEUE_ID",
		"REDIRECT"),
	// These name light queues. The broker checks the sender's rights on each.
	rowsOf(Property, Client, message.PropertyMultiDispatch, message.PropertyLiteTopic),
	// These say whose a copy is. In a send to a group's topic, the broker checks the first two and then sets them itself.
	rowsOf(Property, Program, message.PropertyRetryTopic, Owner, FirstPop, OriginGroup, Rank, InOrder, Original, StandIn, LastError,
		Died, FirstLetter, "DLQ_ORIGIN_TOPIC", "DLQ_ORIGIN_MESSAGE_ID"),
	// These name other records or queue offsets.
	rowsOf(Property, Program, message.PropertyInnerNum, message.PropertyInnerBase, "DUP_INFO",
		"TRANS_OFFSET", Handle, "POP_CK_OFFSET"),
	rowsOf(Property, Program, message.PropertyTransactionCheckTimes),
	rowsOf(Property, Store, message.PropertyRealTopic, message.PropertyRealQueueID, message.PropertyPreparedQueueOffset,
		"TIMER_ORIGIN", "TIMER_ROLL_LABEL", JobID, JobOriginal, JobName, message.PropertyCRC32, message.PropertyMultiQueueOffset),

	// The store corrects the two flags for IPv6 to match the hosts.
	flags(Client, message.FlagCompressed, message.FlagLZ4, message.FlagZSTD, message.FlagZLIB, message.FlagMultiTags, message.FlagPrepared,
		message.FlagNeedUnwrap, message.FlagBornHostIPv6, message.FlagStoreHostIPv6),
	flags(Program, message.FlagCommit),
	flags(Store, message.FlagRollback, message.FlagInnerBatch),

	rowsOf(Topic, Store, names.BatchTopic, names.TimerDoneTopic, names.JobsTopic, names.CatalogTopic),
	rowsOf(Topic, Program, names.ScheduleTopic, names.HalfTopic, names.OpTopic, names.GiveUpTopic, names.RocksDBHalfTopic, names.RocksDBOpTopic,
		names.TimerTopic, names.RevivePrefix+"*", names.SelfTestTopic, names.OffsetMovedTopic),
	// A send to the first two needs rights on the group and on the original topic; see package origin.
	rowsOf(Topic, Client, names.RetryPrefix+"*", names.DeadLetterPrefix+"*", names.LightQueuePrefix+"*", names.TraceTopic,
		names.AutoCreateTopic, names.BenchmarkTopic, names.CheckpointTopic, names.MemberPrefix+"*", names.SystemPrefix+"*"),

	// The offsets of these groups are the progress of everybody's transactions, batches and jobs. Administrators count as programs.
	rowsOf(Group, Store, names.BatchGroup, names.JobsGroup),
	rowsOf(Group, Program, names.TransactionGroup, names.ReviveGroup),
	rowsOf(Group, Client, names.GroupPrefix+"*"),
}

func rowsOf(k Kind, s Setter, list ...string) Row { return Row{Kind: k, Setter: s, Names: list} }
func flags(s Setter, list ...message.SysFlag) Row { return Row{Kind: Flag, Setter: s, Flags: list} }
