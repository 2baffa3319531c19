package names

import (
	"bytes"
	"slices"
	"strings"
)

// The system topics.
const (
	ScheduleTopic    = "SCHEDULE_TOPIC_XXXX"         // delayed messages, one queue per delay level
	HalfTopic        = "RMQ_SYS_TRANS_HALF_TOPIC"    // prepared transactional messages (4.x, 5.x)
	OpTopic          = "RMQ_SYS_TRANS_OP_HALF_TOPIC" // marks the half messages that were committed or rolled back
	GiveUpTopic      = "TRANS_CHECK_MAX_TIME_TOPIC"  // half messages that were checked too often
	TimerTopic       = "rmq_sys_wheel_timer"         // messages with a delivery time (5.x)
	TraceTopic       = "RMQ_SYS_TRACE_TOPIC"         // the default topic for message traces
	AutoCreateTopic  = "TBW102"                      // the template for automatically created topics
	SelfTestTopic    = "SELF_TEST_TOPIC"             // exists on every broker
	OffsetMovedTopic = "OFFSET_MOVED_EVENT"          // events about corrected consumer offsets
	CheckpointTopic  = "CHECKPOINT_TOPIC"            // reserved by 5.x for stores in RocksDB
	BenchmarkTopic   = "BenchmarkTest"               // the default topic of RocketMQ's benchmark tools
)

// What rocketstore adds for atomic batches. RocketMQ takes both for its own, by their prefixes.
const (
	BatchTopic = SystemPrefix + "ATOMIC_BATCH" // heads and trailers; see package batchlog
	BatchGroup = GroupPrefix + "ATOMIC_BATCH"  // its offset is the first trailer that the other groups' offsets lack
)

// TimerDoneTopic holds rocketstore's lists of finished timers; see package timerindex.
const TimerDoneTopic = SystemPrefix + "TIMER_DONE"

// CatalogTopic holds rocketstore's trims, deletions of topics and values; see package catalog.
const CatalogTopic = SystemPrefix + "CATALOG"

// What rocketstore adds for work queues; see package jobs.
const (
	JobsTopic = SystemPrefix + "WORK_QUEUE" // marks
	JobsGroup = GroupPrefix + "WORK_QUEUE"  // its offset is the first record whose marks may be valid
)

// The topics that replace Half and Op when RocketMQ 5.5 keeps transactions in RocksDB.
const (
	RocksDBHalfTopic = "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC"
	RocksDBOpTopic   = "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC"
)

// OfHalves reports whether the topic holds half messages.
func OfHalves(topic string) bool { return topic == HalfTopic || topic == RocksDBHalfTopic }

// The reserved prefixes of topic names.
const (
	SystemPrefix     = "rmq_sys_"
	RevivePrefix     = SystemPrefix + "REVIVE_LOG_"         // followed by a cluster name (5.x)
	MemberPrefix     = SystemPrefix + "SYNC_BROKER_MEMBER_" // followed by a broker name (5.x)
	RetryPrefix      = "%RETRY%"                            // followed by a group name
	DeadLetterPrefix = "%DLQ%"                              // followed by a group name
	LightQueuePrefix = "%LMQ%"
)

// The reserved group names.
const (
	GroupPrefix      = "CID_RMQ_SYS_"
	TransactionGroup = "CID_RMQ_SYS_TRANS"        // holds the progress of transaction checks in Half and Op
	ReviveGroup      = "CID_RMQ_SYS_REVIVE_GROUP" // holds the progress of POP in the revive topics
)

// ReadByStore reports whether the store itself, not a consumer, reads the topic.
func ReadByStore(topic string) bool {
	return topic == ScheduleTopic || topic == HalfTopic || topic == OpTopic || Added(topic)
}

// Added reports whether rocketstore has added the topic for its own bookkeeping. Such records are no messages.
func Added(topic string) bool {
	return topic == BatchTopic || topic == TimerDoneTopic || topic == JobsTopic || topic == CatalogTopic
}

// CountsInTotal reports whether a sum of messages includes those of a topic. A light queue repeats the messages of other topics,
// and the store's bookkeeping has none.
func CountsInTotal(topic string) bool { return !IsLight(topic) && !Added(topic) }

// OfStore reports whether the store's services decide how long the records of the topic are needed.
func OfStore(topic string) bool { return ReadByStore(topic) || OfTimers(topic) }

// HoldingTopics returns the topics in which a broker keeps messages until it delivers them to their own.
func HoldingTopics() []string {
	return []string{ScheduleTopic, TimerTopic, HalfTopic, RocksDBHalfTopic}
}

// IsHolding reports whether the topic is one of the [HoldingTopics].
func IsHolding(topic []byte) bool {
	return slices.ContainsFunc(HoldingTopics(), func(name string) bool { return name == string(topic) })
}

// HasRealTopic reports whether the records of a topic were sent to their REAL_TOPIC: they wait for it, or were given up.
func HasRealTopic(topic []byte) bool { return IsHolding(topic) || string(topic) == GiveUpTopic }

// StoreGroup reports whether the store keeps its own progress under a group's name.
func StoreGroup(group string) bool {
	return group == TransactionGroup || group == BatchGroup || group == JobsGroup
}

// BrokerOnly reports whether clients are forbidden to send to the topic.
func BrokerOnly(topic string) bool {
	switch topic {
	case ScheduleTopic, HalfTopic, OpTopic, GiveUpTopic, SelfTestTopic, OffsetMovedTopic, RocksDBHalfTopic, RocksDBOpTopic, BatchTopic, TimerDoneTopic, JobsTopic, CatalogTopic:
		return true
	}
	return false
}

// IsSystem reports whether the topic is a system topic on every broker. Retry and dead-letter topics are not, and neither are
// the topics named after a broker or its cluster.
func IsSystem(topic string) bool {
	return BrokerOnly(topic) || topic == AutoCreateTopic || topic == BenchmarkTopic || topic == TraceTopic || strings.HasPrefix(topic, SystemPrefix)
}

// OfTimers reports whether the topic holds timers, their progress, or the records of work queues, which need timers.
func OfTimers(topic string) bool {
	return topic == TimerTopic || topic == TimerDoneTopic || topic == JobsTopic || strings.HasPrefix(topic, RevivePrefix)
}

// PartialTable reports whether the store has begun a table of topics, and no broker has completed it. Such a table says
// nothing about the store's other topics. get looks a topic up.
func PartialTable[T any](get func(topic string) (T, bool)) bool {
	_, begun := get(JobsTopic)
	_, completed := get(SelfTestTopic)
	return begun && !completed
}

// OfGroup reports whether a topic holds the retries or the dead letters of a group.
func OfGroup(topic []byte) bool {
	return bytes.HasPrefix(topic, []byte(RetryPrefix)) || bytes.HasPrefix(topic, []byte(DeadLetterPrefix))
}

// CutPopRetry returns TOPIC for a group's retry topic of POP, %RETRY%GROUP_TOPIC or %RETRY%GROUP+TOPIC. It returns any other
// name unchanged, and false.
func CutPopRetry(name, group string) (topic string, ok bool) {
	rest, retry := strings.CutPrefix(name, RetryPrefix)
	rest, own := strings.CutPrefix(rest, group)
	if !retry || !own || len(rest) < 2 {
		return name, false
	}
	if separator := rest[0]; separator != '_' && separator != '+' {
		return name, false
	}
	return rest[1:], true
}

// SystemTwin returns the topic that the store may write and that differs from a name only in letter case, or "".
func SystemTwin(name string) string {
	for _, topic := range [...]string{ScheduleTopic, HalfTopic, OpTopic, GiveUpTopic, TimerTopic, BatchTopic, TimerDoneTopic, JobsTopic, CatalogTopic} {
		if name != topic && strings.EqualFold(name, topic) {
			return topic
		}
	}
	return ""
}
