// Package halves knows which transactions of the half topic are open, as RocketMQ keeps them from 4.3 on.
//
// A half message after the saved progress is open, unless it has a later copy, an op message names it or its original, or the
// log has its outcome. The outcome is stored before the op message, so a crash or a cut can separate the two.
package halves

import (
	"cmp"
	"iter"
	"math"
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// OpTag is the tag of an op message that ends half messages.
const OpTag = "d"

// Half describes a half message.
type Half struct {
	Number         int64 // its queue offset
	PhysicalOffset int64
	Size           int32
	StoreTimestamp int64
	Born           int64 // ms, the producer's clock

	// Key identifies the transaction, and all copies share it. Producers choose unique key and group freely, so it includes the topic,
	// and begins with the body's checksum.
	Key       string
	First     int64 // queue offset of the original, if this copy names it; else -1
	GroupHash int32
	Checks    int
	// Immunity is the time after Born without checks, in ms, or -1 if the message sets none.
	Immunity int64
	// Unsent is set by a store whose last question about the transaction could not be sent.
	Unsent bool
}

// Is reports whether a record is a half message.
func Is(r *commitlog.Record) bool { return string(r.Topic) == names.HalfTopic && r.QueueID == 0 }

// Of describes the half message in a record.
func Of(r *commitlog.Record) Half {
	h := Half{Number: r.QueueOffset, PhysicalOffset: r.PhysicalOffset, Size: r.Size, StoreTimestamp: r.StoreTimestamp, Born: r.BornTimestamp}
	h.Describe(message.Properties(r.Properties), r.BodyCRC)
	return h
}

// sumLength is the length of the checksum in a key.
const sumLength = 8

// Describe fills in the fields that come from properties. Number must be set.
func (h *Half) Describe(properties message.Properties, bodyCRC uint32) {
	h.describe("", properties, bodyCRC)
}

// describe is Describe with the topic that counts if the properties name none.
func (h *Half) describe(topic string, properties message.Properties, bodyCRC uint32) {
	var group, unique string
	h.Immunity, h.First = -1, -1
	for name, value := range properties.All() {
		switch name {
		case message.PropertyRealTopic:
			topic = value
		case message.PropertyProducerGroup:
			group = value
		case message.PropertyUniqueKey:
			unique = value
		case message.PropertyTransactionCheckTimes:
			h.Checks = int(max(0, min(derive.ParseCount(value), math.MaxInt32)))
		case message.PropertyPreparedQueueOffset:
			if h.First = derive.ParseCount(value); h.First >= h.Number { // a copy cannot precede its original
				h.First = -1
			}
		case message.PropertyCheckImmunityTime:
			if h.Immunity = derive.ParseCount(value); h.Immunity > 0 {
				h.Immunity = min(h.Immunity, math.MaxInt32) * 1000
			}
		}
	}
	h.GroupHash = message.HashString(group)
	if unique != "" {
		sum := strconv.AppendUint(make([]byte, 0, sumLength+1), 1<<32|uint64(bodyCRC), 16)[1:]
		h.Key = string(sum) + topic + "\x02" + unique + "\x00" + group
	} else {
		h.Key = "\x00" + strconv.FormatInt(h.Original(), 10) // no topic starts with a zero byte
	}
}

// Original returns the queue offset of the first half message of the transaction, as far as this copy knows it.
func (h *Half) Original() int64 {
	if h.First >= 0 {
		return h.First
	}
	return h.Number
}

// HasUniqueKey reports whether Key comes from the producer's unique key. Otherwise it holds only the original's queue offset.
func (h *Half) HasUniqueKey() bool { return h.Key[0] != 0 }

// mayLeadTo reports whether a record follows the half message and has its born time, as its copies and its outcome do.
func (h *Half) mayLeadTo(r *commitlog.Record) bool {
	return h.Born == r.BornTimestamp && h.PhysicalOffset < r.PhysicalOffset
}

// HasBodyOf reports whether a record can be a copy or an outcome of the half message, judging by its body's checksum.
func (h *Half) HasBodyOf(r *commitlog.Record) bool {
	if !h.HasUniqueKey() || r.SysFlag.Transaction() == message.FlagRollback { // that has no body
		return true
	}
	sum, _ := strconv.ParseUint(h.Key[:sumLength], 16, 32) // describe has written it
	return uint32(sum) == r.BodyCRC
}

// IsRolledBackBy reports whether a rollback with a key ends the half message. A rollback has no body, so the checksum does not count.
func (h *Half) IsRolledBackBy(r *commitlog.Record, key string) bool {
	return key[0] != 0 && h.mayLeadTo(r) && h.HasUniqueKey() && h.Key[sumLength:] == key[sumLength:]
}

// Age returns the ms since the born time, or since the store time if the producer's clock is ahead.
func (h *Half) Age(now int64) int64 {
	if born := cmp.Or(h.Born, h.StoreTimestamp); now >= born {
		return now - born
	}
	return now - h.StoreTimestamp
}

// Ended yields the queue offsets that a record ends, if it is an op message. 5.x writes several, each followed by a comma.
func Ended(op *commitlog.Record) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		if string(op.Topic) != names.OpTopic || op.QueueID != 0 || string(message.Lookup(op.Properties, message.PropertyTags)) != OpTag {
			return
		}
		for word := range strings.SplitSeq(string(op.Body), ",") {
			if n := derive.ParseCount(word); n >= 0 && !yield(n) {
				return
			}
		}
	}
}

// IsOutcome reports whether a record is a committed message, one that was given up, or the empty rollback that an export writes
// for a removed commit.
func IsOutcome(r *commitlog.Record) bool {
	if r.SysFlag.Transaction() == message.FlagRollback {
		return message.Lookup(r.Properties, message.PropertyRealTopic) != nil
	}
	return r.SysFlag.Transaction() == message.FlagCommit || string(r.Topic) == names.GiveUpTopic
}

// NoKey is the key of no transaction.
var NoKey = KeyOfOutcome(&commitlog.Record{})

// KeyOfOutcome returns the key of an outcome's transaction, or NoKey if the properties do not show it.
func KeyOfOutcome(r *commitlog.Record) string {
	h := Half{Number: math.MaxInt64}
	h.describe(string(realTopic(r)), message.Properties(r.Properties), r.BodyCRC)
	return h.Key
}

// KeyOf returns the key of a half message or an outcome.
func KeyOf(r *commitlog.Record) string {
	if IsOutcome(r) {
		return KeyOfOutcome(r)
	}
	return Of(r).Key
}

// realTopic returns the topic of a record's transaction. The commits of 5.5 lack the property.
func realTopic(r *commitlog.Record) []byte {
	if topic := message.Lookup(r.Properties, message.PropertyRealTopic); topic != nil || r.SysFlag.Transaction() != message.FlagCommit {
		return topic
	}
	return r.Topic
}
