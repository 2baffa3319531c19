package timerindex

import (
	"bytes"
	"math"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// The properties that a store gives to the records of its timers.
const (
	PropertyOut       = "TIMER_OUT_MS" // see [OutOf]; delivered copies keep it
	PropertyEnqueued  = "TIMER_ENQUEUE_MS"
	PropertyDequeued  = "TIMER_DEQUEUE_MS"
	PropertyRolls     = "TIMER_ROLL_TIMES"
	PropertyRollLabel = "TIMER_ROLL_LABEL"  // marks a roll when RocketMQ 5.5 keeps timers in RocksDB
	PropertyRecall    = "TIMER_DEL_UNIQKEY" // TOPIC+KEY, or KEY
	// PropertyOrigin is rocketstore's own. It holds the physical offset of a timer's first record, a space and the due time.
	PropertyOrigin = "TIMER_ORIGIN"
	// PropertyServed is rocketstore's own. In a delivered copy it holds TIMER_DELAY_SEC, a space and TIMER_DELAY_MS; 0 means none.
	PropertyServed = "TIMER_SERVED"
)

// TagRecall is the tag of a recall record.
const TagRecall = "_RECALL_TAG_"

const second = 1000

// MaxDue is the latest due time in ms, in the year 2527.
const MaxDue = 1<<dueBits/second*second - second

// OutOf returns the last whole second before a due time, which is RocketMQ's slot for it. Both are in ms.
func OutOf(due int64) int64 { return (due - 1) / second * second }

// Timer is what the properties of a record in the timer topic say. Its slices point into them.
type Timer struct {
	Topic, Key []byte // the real topic, and the unique key of the message or of a recall's target
	QueueID    int32  // of the real topic, or -1
	Out, Due   int64  // ms
	Origin     int64  // physical offset of the first record if rocketstore wrote this one for it, or -1
	Rolls      int64
	Recall     bool
	dequeued   bool
	body       int64 // its checksum, because clients may give several messages one key; anyBody in a recall
}

const anyBody = -1

// IsRevive reports whether the timer carries a check point or an acknowledgement of a work queue.
func (t *Timer) IsRevive() bool { return bytes.HasPrefix(t.Topic, []byte(names.RevivePrefix)) }

// rolledByRocketMQ relies on rocketstore leaving PropertyDequeued out when it rolls a record.
func (t *Timer) rolledByRocketMQ() bool { return t.Rolls > 0 && t.dequeued }

// endsByName reports whether the record is a recall or a roll by RocketMQ. Those of rocketstore come with a done list.
func (t *Timer) endsByName() bool {
	foreignRecall := t.Recall && t.Origin < 0
	return foreignRecall || t.rolledByRocketMQ()
}

// rolledPast reports whether the timer was rolled although the recall at a physical offset had come. 0 means no recall.
func (t *Timer) rolledPast(recall int64) bool { return recall > 0 && t.Rolls > 0 && t.Origin < recall }

// FirstRecord returns the physical offset of the timer's first record. r is its present one.
func (t *Timer) FirstRecord(r *commitlog.Record) int64 {
	if t.Origin >= 0 {
		return t.Origin
	}
	return r.PhysicalOffset
}

// Delivered returns the timer whose delivered copy a record is, if it is one.
func Delivered(r *commitlog.Record) (Timer, bool) {
	if string(r.Topic) == names.TimerTopic {
		return Timer{}, false
	}
	t, ok := Parse(r)
	earliest := t.Out
	if t.Topic == nil && !t.dequeued { // the timers in RocksDB deliver up to a second early
		earliest -= second
	}
	t.Topic = r.Topic
	return t, ok && !t.Recall && r.StoreTimestamp >= earliest
}

// Parse reads a record of the timer topic. It returns false if the record has no valid time; RocketMQ skips those too.
func Parse(r *commitlog.Record) (t Timer, ok bool) {
	t = Timer{QueueID: -1, Out: -1, Origin: -1, body: int64(r.BodyCRC)}
	var recalled []byte
	var wishes [4]int64 // due times; the first one that agrees with Out counts
	for rest := r.Properties; len(rest) > 0; {
		var name, value []byte
		if name, value, rest = CutProperty(rest); len(value) == 0 {
			continue
		}
		switch string(name) {
		case message.PropertyRealTopic:
			t.Topic = value
		case message.PropertyRealQueueID:
			if id := number(value); id == int64(int32(id)) {
				t.QueueID = int32(id)
			}
		case message.PropertyUniqueKey:
			t.Key = value
		case PropertyOut:
			t.Out = number(value)
		case PropertyRolls:
			t.Rolls = max(0, number(value))
		case PropertyDequeued:
			t.dequeued = true
		case PropertyRollLabel:
			t.dequeued, t.Rolls = true, max(1, t.Rolls)
		case PropertyRecall:
			recalled = value
		case PropertyOrigin:
			offset, due, _ := bytes.Cut(value, []byte{' '})
			t.Origin, wishes[0] = number(offset), number(due)
		case message.PropertyTimerDelaySeconds:
			wishes[1] = r.StoreTimestamp + number(value)*second
		case message.PropertyTimerDelayMillis:
			wishes[2] = r.StoreTimestamp + number(value)
		case message.PropertyTimerDeliverMillis:
			wishes[3] = number(value)
		}
	}
	if t.Recall = recalled != nil; t.Recall {
		t.Key, t.body = recalled, anyBody
		if key, found := bytes.CutPrefix(recalled, t.Topic); found && len(key) > 0 && key[0] == '+' {
			t.Key = key[1:]
		}
	}
	t.Due = OutOf(t.Out+1) + second
	for _, wish := range wishes {
		if wish > t.Out {
			t.Due = min(t.Due, wish)
			break
		}
	}
	return t, t.Out >= 0 && t.Out < MaxDue
}

// roomToDeliver is how many bytes a timer leaves free for a seal, and for the properties that RocketMQ adds when it rolls or delivers it.
const roomToDeliver = 128

// PinJobID makes a timer state the id of its job, before it gets another queue offset in a log with segments of some size. A timer without
// room for that stays as it is, and so its job gets a new id.
func PinJobID(r *commitlog.Record, segmentSize int64) {
	t, ok := Parse(r)
	if !ok || t.Recall || t.IsRevive() || message.Lookup(r.Properties, reserved.JobID) != nil {
		return
	}
	item := append(jobid.OfTimer(r, t.QueueID).AppendTo([]byte(reserved.JobID+"\x01")), 2)
	room := min(math.MaxInt16-int64(len(r.Properties)), segmentSize-commitlog.BlankSize-int64(r.Size))
	if int64(len(item))+roomToDeliver <= room {
		r.Properties = slices.Concat(item, r.Properties) // the CRC property must stay the last
		r.Size = int32(r.EncodedSize())
	}
}

// CutProperty splits the first property off a stored list.
func CutProperty(list []byte) (name, value, rest []byte) {
	if i := bytes.IndexByte(list, 2); i >= 0 {
		list, rest = list[:i], list[i+1:]
	}
	if i := bytes.IndexByte(list, 1); i >= 0 {
		return list[:i], list[i+1:], rest
	}
	return list, nil, rest
}

// number returns a decimal number of 0 or more, or -1.
func number(text []byte) int64 { return derive.ParseCount(string(text)) }
