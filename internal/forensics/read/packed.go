package read

import (
	"bytes"
	"strconv"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/message"
)

// IsPacked reports whether the body of r is a list of messages.
func IsPacked(r *LogRecord) bool {
	return derive.IsPacked(&r.Record) && !r.InBatch
}

// Unpack returns the messages in the body of a batch, or nil if r has no valid list of them.
func Unpack(r *LogRecord) []LogRecord {
	if !IsPacked(r) {
		return nil
	}
	body, err := PlainBody(&r.Record)
	if err != nil {
		return nil
	}
	items, err := derive.Unpack(&r.Record, body)
	if err != nil {
		return nil
	}
	list := make([]LogRecord, len(items))
	for i := range items {
		list[i] = *r
		list[i].Record, list[i].InBatch = items[i], true
	}
	return list
}

// LastQueueOffset returns the queue offset of the last message in r.
func LastQueueOffset(r *LogRecord) int64 {
	if !r.SysFlag.Has(message.FlagInnerBatch) || r.InBatch {
		return r.QueueOffset
	}
	return r.QueueOffset + max(int64(BatchUnitOf(r, 0).BatchSize), 1) - 1
}

// IDInBatch returns the id that the producer gave a message which it sent in a batch to an ordinary topic, or "". A 5.x broker
// appends the batch's UNIQ_KEY after the message's own. The index and the consumers see only the batch's.
func IDInBatch(r *LogRecord) string {
	if bytes.Count(r.Properties, []byte(message.PropertyUniqueKey)) < 2 {
		return ""
	}
	first := ""
	for name, value := range message.Properties(r.Properties).All() {
		if name != message.PropertyUniqueKey {
			continue
		}
		if first != "" {
			return first
		}
		first = value
	}
	return ""
}

// BatchUnitOf returns the batch unit that a record should have.
func BatchUnitOf(r *LogRecord, tagsCode int64) consumequeue.BatchUnit {
	n, err := strconv.ParseInt(string(message.Lookup(r.Properties, "INNER_NUM")), 10, 16)
	if err != nil {
		n = 1
	}
	return consumequeue.BatchUnit{
		PhysicalOffset: r.PhysicalOffset, Size: r.Size, TagsCode: tagsCode, StoreTime: r.StoreTimestamp,
		BaseOffset: r.QueueOffset, BatchSize: int16(n), CompactedOffset: -1,
	}
}
