package backlog

import (
	"strconv"
	"strings"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/jobid"
	"github.com/rocketstore/rocketstore/internal/text/property"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
	"github.com/rocketstore/rocketstore/message"
)

// Original names the message of which a retry or a dead letter is a copy.
type Original struct {
	QueueID   int32 // -1 if unknown
	Offset    int64 // queue offset; -1 if unknown
	StoreTime int64 // ms; without an Offset, a time at which the message was stored already
	// StandIn tells the jobs without an Offset apart. It is the physical offset of the first copy, which later copies repeat.
	StandIn int64
	// Timed is the id that the job has had since its put, if it has waited as a timer. Otherwise it is zero.
	Timed jobid.ID
}

// Place returns the id that the place of the message gives to its job. A timed job answers to that id too.
func (o Original) Place() jobid.ID {
	if o.Offset < 0 {
		return jobid.ID{QueueID: -1, Offset: o.StandIn}
	}
	return jobid.ID{QueueID: o.QueueID, Offset: o.Offset}
}

// ID returns the id of the job.
func (o Original) ID() jobid.ID {
	if o.Timed.IsTimed() {
		return o.Timed
	}
	return o.Place()
}

// IDs yields each id that the job answers to.
func (o Original) IDs(yield func(jobid.ID) bool) {
	if yield(o.Place()) && o.Timed.IsTimed() {
		yield(o.Timed)
	}
}

// String returns the value of the property reserved.Original.
func (o Original) String() string {
	b := strconv.AppendInt(make([]byte, 0, 64), int64(o.QueueID), 10)
	b = strconv.AppendInt(append(b, ' '), o.Offset, 10)
	return string(strconv.AppendInt(append(b, ' '), o.StoreTime, 10))
}

// OriginalOf returns what the properties of a copy say. RocketMQ and earlier releases do not record the offset.
func OriginalOf(r *commitlog.Record) Original {
	id, rest, _ := strings.Cut(propertyOf(r, reserved.Original), " ")
	offset, stored, _ := strings.Cut(rest, " ")
	o := Original{QueueID: int32(number(id, 31)), Offset: number(offset, 63), StoreTime: number(stored, 63)}
	if o.QueueID >= 0 && o.Offset >= 0 && o.StoreTime >= 0 {
		o.Timed = jobid.ParseTimed(propertyOf(r, reserved.JobOriginal))
		return o
	}
	_, id, _ = strings.Cut(propertyOf(r, reserved.Owner), " ")
	o = Original{QueueID: int32(number(id, 31)), Offset: -1, StoreTime: r.StoreTimestamp, StandIn: number(propertyOf(r, reserved.StandIn), 63)}
	if o.StandIn < 0 {
		o.StandIn = r.PhysicalOffset
	}
	if popped := number(propertyOf(r, reserved.FirstPop), 63); popped > 0 {
		o.StoreTime = min(o.StoreTime, popped)
	}
	return o
}

// findOriginal also follows the id in a pull consumer's retry. A client may have set that id, so the two records must be alike.
// r is invalid afterwards.
func findOriginal(src Source, topic string, r *commitlog.Record) Original {
	o, id := OriginalOf(r), propertyOf(r, property.OriginMessageID)
	if o.Offset >= 0 || id == "" {
		return o
	}
	_, at, err := message.ParseOffsetID(id)
	if err != nil || at < 0 || at >= r.PhysicalOffset {
		return o
	}
	crc, born := r.BodyCRC, r.BornTimestamp
	if first := src.RecordAt(at); first != nil && string(first.Topic) == topic && first.BodyCRC == crc && first.BornTimestamp == born {
		return Original{QueueID: first.QueueID, Offset: first.QueueOffset, StoreTime: first.StoreTimestamp}
	}
	return o
}

func propertyOf(r *commitlog.Record, name string) string {
	return string(message.Lookup(r.Properties, name))
}

// number returns -1 for a text that is not a number of at most that many bits.
func number(text string, bits int) int64 {
	if text != "" {
		if n, err := strconv.ParseUint(text, 10, bits); err == nil {
			return int64(n)
		}
	}
	return -1
}
