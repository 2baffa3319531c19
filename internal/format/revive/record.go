// Package revive has the codecs of what RocketMQ 5 stores about POP consumption: the records of the revive topic, and
// config/consumerOrderInfo.json.
package revive

import (
	"fmt"
	"strconv"
	"strings"
	"unsafe"

	"github.com/rocketstore/rocketstore/internal/text/fastjson"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Group holds the progress in the revive topic. Its offset is the last finished record, not the next one.
const Group = names.ReviveGroup

// Behind returns how far the stored offset of a group lies before the next record that it reads: 1 for [Group], and otherwise 0.
func Behind(group string) int64 {
	if group == Group {
		return 1
	}
	return 0
}

// The tags of revive records.
const (
	TagCheckPoint = "ck"
	TagAck        = "ack"
	TagBatchAck   = "bAck"
)

// MaxOffsets limits the messages of one check point.
const MaxOffsets = 32

// Pop is what a check point and its acknowledgements have in common.
type Pop struct {
	Topic, Group string
	QueueID      int32
	StartOffset  int64
	Time         int64 // ms
}

// Record is a check point, which records that messages were handed out, or an acknowledgement. Its body is JSON:
//
//	tag    member       value
//	all    t c q so pt  Pop; long names are read too
//	all    bn           Broker; may be missing
//	ck     it           Invisible
//	ck     n d bm       count, distances from so (default 0 to n-1), bits of those that are acknowledged
//	ck     sp           Suspended
//	ck     tries        Tries; RocketMQ ignores this member and the next four
//	ck     waits        Failed
//	ck     since        Since
//	ck     keyed        Keyed
//	ck     error        LastError
//	ack    ao           queue offset
//	bAck   aol          queue offsets
type Record struct {
	Pop
	Broker     string
	CheckPoint bool
	Offsets    []int64 // the open messages of a check point, or the acknowledged ones
	Invisible  int64   // ms
	Tries      int32   // how often these very records were handed out; default 1
	Failed     bool    // their workers have asked for a retry
	Suspended  bool    // RocketMQ 5.5 does not count the attempt; Tries is then 0
	Since      int64   // ms: the time of the attempt if that is not the time of the pop, or 0
	Keyed      bool    // younger jobs of their keys wait for them
	LastError  string  // the text of their last failure
}

// Decode reads the body of a record with a tag.
func Decode(tag string, body []byte) (Record, error) {
	var r Record
	err := r.Decode(tag, body)
	return r, err
}

// Decode is [Decode] for a series of records. It overwrites the old Offsets, and allocates no text that the old record has too.
func (r *Record) Decode(tag string, body []byte) error {
	old := *r
	*r = Record{CheckPoint: tag == TagCheckPoint, Tries: 1, Offsets: old.Offsets[:0]}
	var count, acked, single int64
	list := make([]int64, 0, MaxOffsets)
	in := fastjson.NewReader(unsafe.String(unsafe.SliceData(body), len(body))) //nolint:gosec // no part of it is kept
	text := func(old string) string {
		if read := in.Text(); read != old {
			return strings.Clone(read)
		}
		return old
	}
	in.Object(func(key string) {
		switch key {
		case "t", "topic":
			r.Topic = text(old.Topic)
		case "c", "consumerGroup":
			r.Group = text(old.Group)
		case "q", "queueId":
			r.QueueID = in.Int32()
		case "so", "startOffset":
			r.StartOffset = in.Int64()
		case "pt", "popTime":
			r.Time = in.Int64()
		case "bn", "brokerName":
			r.Broker = text(old.Broker)
		case "it":
			r.Invisible = in.Int64()
		case "tries":
			r.Tries = in.Int32()
		case "waits":
			r.Failed = in.Bool()
		case "since":
			r.Since = in.Int64()
		case "keyed":
			r.Keyed = in.Bool()
		case "error":
			r.LastError = text(old.LastError)
		case "sp":
			if r.Suspended = in.Bool(); r.Suspended {
				r.Tries = 0
			}
		case "n":
			count = in.Int64()
		case "bm":
			acked = in.Int64()
		case "ao", "ackOffset":
			single = in.Int64()
		case "d", "aol", "ackOffsetList":
			in.Array(func() { list = append(list, in.Int64()) })
		}
	})
	namesQueue := r.Topic != "" && r.Group != "" && r.QueueID >= 0
	switch err := in.End(); {
	case err != nil:
		return err
	case !namesQueue || count < 0 || count > 255:
		return fmt.Errorf("topic %.40q, group %.40q, queue %d, %d messages: not a valid pop", r.Topic, r.Group, r.QueueID, count)
	case tag == TagAck:
		r.Offsets = append(r.Offsets, single)
	case tag == TagBatchAck:
		r.Offsets = append(r.Offsets, list...)
	case tag == TagCheckPoint:
		for i := range count {
			distance := i
			if i < int64(len(list)) {
				distance = list[i]
			}
			if acked>>i&1 == 0 {
				r.Offsets = append(r.Offsets, r.StartOffset+distance)
			}
		}
	default:
		return fmt.Errorf("tag %.40q, want ck, ack or bAck", tag)
	}
	return nil
}

// InLine reports whether the messages of a check point only wait behind their keys.
func (r *Record) InLine() bool { return r.Failed && r.Tries == 0 && !r.Suspended }

// Tag returns the tag of the record.
func (r *Record) Tag() string {
	switch {
	case r.CheckPoint:
		return TagCheckPoint
	case len(r.Offsets) == 1:
		return TagAck
	}
	return TagBatchAck
}

// Due returns when the timer passes the record on to the revive topic, in ms. An acknowledgement needs the Invisible of
// its check point for this.
func (r *Record) Due() int64 {
	if r.CheckPoint {
		return r.Time + r.Invisible - 1000
	}
	return r.Time + r.Invisible
}

// UniqueKey returns the property UNIQ_KEY of a record that has offsets.
func (r *Record) UniqueKey() string {
	return fmt.Sprintf("%s@%d@%d@%s@%d@%s@%s", r.Topic, r.QueueID, r.Offsets[0], r.Group, r.Time, r.Broker, r.Tag())
}

// AppendTo appends the body, with the members in RocketMQ's order.
func (r *Record) AppendTo(b []byte) []byte {
	o := fastjson.OpenObject(b)
	switch r.Tag() {
	case TagCheckPoint:
		o.Int("bm", 0)
	case TagAck:
		o.Int("ao", r.Offsets[0])
	default:
		o.Int("ao", -1)
		o.B = appendDistances(o.Key("aol"), r.Offsets, 0)
	}
	if r.Broker != "" {
		o.Text("bn", r.Broker)
	}
	o.Text("c", r.Group)
	if r.CheckPoint {
		o.B = appendDistances(o.Key("d"), r.Offsets, r.StartOffset)
		o.Int("it", r.Invisible)
		o.Int("n", int64(len(r.Offsets)))
	}
	o.Int("pt", r.Time)
	o.Int("q", int64(r.QueueID))
	if r.CheckPoint {
		o.Int("reviveTime", r.Time+r.Invisible)
		o.Int("ro", 0)
	}
	o.Int("so", r.StartOffset)
	if r.Suspended {
		o.Bool("sp", true)
	}
	o.Text("t", r.Topic)
	if r.CheckPoint && r.Tries != 1 {
		o.Int("tries", int64(r.Tries))
	}
	if r.Failed {
		o.Bool("waits", true)
	}
	if r.Since != 0 {
		o.Int("since", r.Since)
	}
	if r.Keyed {
		o.Bool("keyed", true)
	}
	if r.LastError != "" {
		o.Text("error", r.LastError)
	}
	return o.Close()
}

func appendDistances(b []byte, offsets []int64, from int64) []byte {
	return fastjson.AppendArray(b, offsets, func(b []byte, at int64) []byte { return strconv.AppendInt(b, at-from, 10) })
}
