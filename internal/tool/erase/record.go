package erase

import (
	"bytes"
	"encoding/binary"
	"iter"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/format/batchbody"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

type record = commitlog.Record

// compressionBits are the bits of the system flag that describe compression.
const compressionBits = message.FlagCompressed | 0x700

func keysOf(r *record) []byte { return message.Lookup(r.Properties, message.PropertyKeys) }

// words yields the keys in a value of KEYS. They alias it.
func words(keys []byte) iter.Seq[[]byte] {
	return bytes.FieldsFuncSeq(keys, func(c rune) bool { return c == ' ' })
}

// pairs yields the names and values of properties, even of malformed ones. They alias b.
func pairs(b []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		for item := range bytes.SplitSeq(b, []byte{2}) {
			if name, value, _ := bytes.Cut(item, []byte{1}); len(item) > 0 && !yield(name, value) {
				return
			}
		}
	}
}

// isSystem reports whether the store or RocketMQ knows a property.
func isSystem(name []byte) bool {
	for range message.Properties(string(name) + "\x01v").Headers() {
		return false
	}
	return len(name) > 0
}

// isHeld reports whether a record waits in one of the broker's topics for delivery to its REAL_TOPIC.
func isHeld(r *record) bool { return names.HasRealTopic(r.Topic) }

// destination returns the topic to which a record is or will be delivered.
func destination(r *record) []byte {
	if isHeld(r) {
		if topic := message.Lookup(r.Properties, message.PropertyRealTopic); topic != nil {
			return topic
		}
	}
	return r.Topic
}

// isRetry reports whether a record is or will be a retry or a dead letter.
func isRetry(r *record) bool { return names.OfGroup(destination(r)) }

// isBookkeeping reports whether a record holds the state of a broker instead of a message.
func isBookkeeping(r *record) bool {
	switch topic := destination(r); string(topic) {
	case names.OpTopic, names.RocksDBOpTopic, names.OffsetMovedTopic, names.CheckpointTopic:
		return true
	default:
		if bytes.HasPrefix(topic, []byte(names.SystemPrefix)) && !bytes.HasPrefix(topic, []byte(cloudTracePrefix)) {
			return true
		}
	}
	if string(r.Topic) == names.TimerTopic && len(r.Body) <= 1 && keysOf(r) == nil { // a broker's recall of a timer
		return message.Lookup(r.Properties, "TIMER_DEL_UNIQKEY") != nil
	}
	return r.SysFlag == message.FlagRollback && r.BornTimestamp == 0 && strings.HasPrefix(derive.LostTopic, string(r.Topic))
}

// kindOf names the role of a record in the log.
func kindOf(r *record) string {
	switch topic := string(r.Topic); {
	case strings.HasPrefix(topic, names.DeadLetterPrefix):
		return "dead letter"
	case isRetry(r):
		return "retry"
	case topic == names.ScheduleTopic:
		return "delay"
	case topic == names.TimerTopic:
		return "timer"
	case isHeld(r) || !r.SysFlag.Queued():
		return "half"
	}
	return "message"
}

// Positions in a message inside a batch of 5.x.
const (
	posItemCRC  = 8
	posItemBody = 20
)

// item is a message inside a batch of 5.x.
type item struct {
	record
	raw []byte
}

// unpack returns the plain body of a batch of 5.x and its messages, which alias that body. Other records have none.
func unpack(r *record) (body []byte, items []item) {
	if !r.SysFlag.Has(message.FlagInnerBatch | message.FlagNeedUnwrap) {
		return nil, nil
	}
	body = read.SentBody(r)
	list, _ := batchbody.Decode(body) // a damaged batch counts as one message
	rest := body
	for i, inner := range list {
		m := item{*r, rest[:binary.BigEndian.Uint32(rest)]}
		m.QueueOffset, m.SysFlag = r.QueueOffset+int64(i), r.SysFlag&^(compressionBits|message.FlagNeedUnwrap)
		m.Flag, m.Body, m.BodyCRC, m.Properties = inner.Flag, inner.Body, message.CRC(inner.Body), m.raw[posItemBody+len(inner.Body)+2:]
		items, rest = append(items, m), rest[len(m.raw):]
	}
	return body, items
}

// eachMessage calls f with the record, or with each message inside it.
func eachMessage(r *record, f func(*record)) {
	_, items := unpack(r)
	for i := range items {
		f(&items[i].record)
	}
	if items == nil {
		f(r)
	}
}
