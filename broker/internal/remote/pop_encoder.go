package remote

import (
	"math"

	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// popEncoder builds the response to one pop: first the records, then the fields that describe them.
type popEncoder struct {
	broker, group string
	count         int // of the encoded messages
	receipts      [core.MaxPop]core.Receipt
	repeats       [core.MaxPop]int64 // earlier deliveries
}

// appendRecords appends the first message, and the following ones as long as the body stays within limit.
func (e *popEncoder) appendRecords(body []byte, list []core.Popped, limit int) []byte {
	for i := range list {
		e.receipts[i], e.repeats[i] = list[i].Handle(), int64(list[i].Attempt-1)
	}
	e.count = len(list)
	text := make([]byte, 0, 1<<10) // the topic and the properties of one record
	for i := range list {
		r, m := recordOf(&list[i], e.receipts[i]), &list[i].Message
		text = append(text[:0], m.Topic...)
		topic := len(text)
		// A message that a consumer has sent on may carry its old handle, which the client would use.
		properties := m.Properties
		if properties.Mentions(reserved.Handle) {
			properties = properties.Delete(reserved.Handle)
		}
		source := e.receipts[i].Source
		if source != 0 {
			text = append(appendHandle(append(text, reserved.Handle+"\x01"...), e.startOf(i), e.receipts[i], e.broker), '\x02')
		}
		if source != 0 && len(text)-topic+len(properties) > math.MaxInt16 { // no room: the client learns the source from the topic
			text = append(text[:0], names.RetryPrefix+e.group+"_+"[source-1:source]+m.Topic...)
			topic = len(text)
		}
		text = append(text, properties...)
		r.Topic, r.Properties = text[:topic], text[topic:]
		if topic > math.MaxInt8 {
			r.Magic = commitlog.MagicV2
		}
		if i > 0 && len(body)+r.EncodedSize() > limit {
			e.count = i
			break
		}
		body = r.AppendTo(body)
	}
	return body
}

// recordOf returns a message's record without topic and properties.
func recordOf(p *core.Popped, at core.Receipt) commitlog.Record {
	m := &p.Message
	return commitlog.Record{
		Magic: commitlog.MagicV1, BodyCRC: message.CRC(m.Body), QueueID: at.QueueID, Flag: m.Flag, QueueOffset: at.Offset,
		PhysicalOffset: p.PhysicalOffset(), SysFlag: m.SysFlag, BornTimestamp: m.BornTimestamp, BornHost: m.BornHost,
		StoreTimestamp: p.StoreTimestamp, StoreHost: m.StoreHost, PreparedTransactionOffset: m.PreparedTransactionOffset, Body: m.Body,
		ReconsumeTimes: max(m.ReconsumeTimes, int32(p.Attempt-1)), // a message can come again without a copy
	}
}

// sameQueue reports whether two messages come from one queue.
func (e *popEncoder) sameQueue(i, k int) bool {
	return e.receipts[i].Source == e.receipts[k].Source && e.receipts[i].QueueID == e.receipts[k].QueueID
}

// startOf returns the lowest offset from the queue of message i. A batch acknowledgement counts from there.
func (e *popEncoder) startOf(i int) int64 {
	start := e.receipts[i].Offset
	for k := range e.count {
		if e.sameQueue(i, k) {
			start = min(start, e.receipts[k].Offset)
		}
	}
	return start
}

// fields returns the header. All messages share the times of one receipt. Each list has one part for each queue:
//
//	startOffsetInfo  SOURCE QUEUE START
//	msgOffsetInfo    SOURCE QUEUE OFFSET,OFFSET
//	orderCountInfo   SOURCE QUEUE FEWEST_REPEATS, after "SOURCE qoQUEUE%OFFSET REPEATS" for each repeated message
func (e *popEncoder) fields(shared core.Receipt, rest int64) remoting.Fields {
	starts, offsets, counts := make([]byte, 0, 256), make([]byte, 0, 512), make([]byte, 0, 256)
	var listed [core.MaxPop]bool
	for i, queue := range e.receipts[:e.count] {
		if listed[i] {
			continue
		}
		starts = appendNumber(beginPart(starts, queue, " "), ' ', e.startOf(i))
		offsets = beginPart(offsets, queue, " ")
		fewest, separator := e.repeats[i], byte(' ')
		for k := i; k < e.count; k++ {
			if !e.sameQueue(i, k) {
				continue
			}
			offsets = appendNumber(offsets, separator, e.receipts[k].Offset)
			listed[k], fewest, separator = true, min(fewest, e.repeats[k]), ','
			if shared.Ordered && e.repeats[k] > 0 {
				counts = appendNumber(appendNumber(beginPart(counts, queue, " qo"), '%', e.receipts[k].Offset), ' ', e.repeats[k])
			}
		}
		counts = appendNumber(beginPart(counts, queue, " "), ' ', fewest)
	}
	fields := append(appendTimes(make(remoting.Fields, 0, 7), shared), remoting.Int("restNum", rest),
		remoting.String("startOffsetInfo", string(starts)), remoting.String("msgOffsetInfo", string(offsets)))
	if shared.Ordered {
		fields = append(fields, remoting.String("orderCountInfo", string(counts)))
	}
	return fields
}

// beginPart appends a receipt's source and queue to a list.
func beginPart(list []byte, r core.Receipt, between string) []byte {
	if len(list) > 0 {
		list = append(list, ';')
	}
	return appendInt(append(appendInt(list, int64(r.Source)), between...), int64(r.QueueID))
}
