package pops

import (
	"bytes"
	"cmp"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Key names a consumer group in one topic.
type Key struct{ Topic, Name string }

// From is the kind of topic that a job is read from. The values are those of RocketMQ's receipt handles.
type From int8

// The group's topic, and the two forms of its retry topic.
const (
	FromTopic From = iota
	FromRetry
	FromRetryV2
)

// ParkingQueue is the queue of the retry topic to which the retention of releases up to v0.5.0 has moved open jobs. Only check points lead there.
const ParkingQueue = 1

// IsParked reports whether a record of a retry topic is a job of the ParkingQueue, rather than a retry of a pull consumer.
func IsParked(r *commitlog.Record) bool {
	return r.QueueID == ParkingQueue && bytes.IndexByte(message.Lookup(r.Properties, reserved.Owner), ' ') > 0
}

// KeyOf returns the group that reads a topic, which may be one of its retry topics.
func KeyOf(topic, name string) (Key, From) {
	switch rest, ok := names.CutPopRetry(topic, name); {
	case !ok:
		return Key{topic, name}, FromTopic
	case topic[len(topic)-len(rest)-1] == '_':
		return Key{rest, name}, FromRetry
	default:
		return Key{rest, name}, FromRetryV2
	}
}

// String returns the key of the group's offsets in its topic.
func (k Key) String() string { return k.Topic + "@" + k.Name }

// Compare orders keys by topic and group.
func (k Key) Compare(o Key) int {
	return cmp.Or(cmp.Compare(k.Topic, o.Topic), cmp.Compare(k.Name, o.Name))
}

// TopicOf returns the group's topic, or one of its retry topics.
func (k Key) TopicOf(from From) string {
	switch from {
	case FromRetry:
		return names.RetryPrefix + k.Name + "_" + k.Topic
	case FromRetryV2:
		return names.RetryPrefix + k.Name + "+" + k.Topic
	}
	return k.Topic
}

// DeadLetters returns the topic of the group's dead letters.
func (k Key) DeadLetters() string { return names.DeadLetterPrefix + k.Name }

// Pulled returns the key for marks about the retry topic of the group's pull consumers.
func (k Key) Pulled() Key { return Key{names.RetryPrefix + k.Name, k.Name} }

// Scheduled returns the key for marks about those retries while they wait in the delay levels.
func (k Key) Scheduled() Key { return Key{names.ScheduleTopic, k.Name} }

// Queue returns one of the group's queues.
func (k Key) Queue(from From, id int32) GroupQueueKey { return GroupQueueKey{k, QueueKey{from, id}} }

// QueueKey names one of the queues that a group reads.
type QueueKey struct {
	From From
	ID   int32
}

// IsRead reports whether the group has an offset in the queue. Of a retry topic, it reads only queue 0.
func (q QueueKey) IsRead() bool { return q.From == FromTopic || q.ID == 0 }

// HasRetries reports whether it is a queue of retries that the group reads, rather than one of messages or of parked jobs.
func (q QueueKey) HasRetries() bool { return q.From != FromTopic && q.IsRead() }

// GroupQueueKey names a group and one of the queues that it reads.
type GroupQueueKey struct {
	Key
	QueueKey
}

// Place is a message as one group reads it.
type Place struct {
	GroupQueueKey
	Offset int64
}

// QueueKeyOf returns the key under which a group reads a stored queue.
func QueueKeyOf(topic, group string, id int32) GroupQueueKey {
	k, from := KeyOf(topic, group)
	return GroupQueueKey{k, QueueKey{from, id}}
}

// StoredTopic returns the topic that holds the queue's records.
func (key GroupQueueKey) StoredTopic() string { return key.TopicOf(key.From) }

// Compare orders keys by topic, group, source and queue id.
func (key GroupQueueKey) Compare(o GroupQueueKey) int {
	return cmp.Or(key.Key.Compare(o.Key), cmp.Compare(key.From, o.From), cmp.Compare(key.ID, o.ID))
}
