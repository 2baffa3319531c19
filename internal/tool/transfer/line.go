package transfer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/message"
)

// Line is one record of an export in JSON. The plain fields repeat parts of Record so that people can select and edit
// lines. On import they override Record, except for PhysicalOffset.
type Line struct {
	Topic          string `json:"topic"`
	QueueID        int32  `json:"queueId"`
	QueueOffset    int64  `json:"queueOffset"`
	PhysicalOffset int64  `json:"physicalOffset"`
	StoreTimestamp int64  `json:"storeTimestamp"` // ms
	Record         []byte `json:"record"`         // as in the log; base64 in JSON
	Tags           string `json:"tags,omitempty"`
	Keys           string `json:"keys,omitempty"` // separated by spaces
	Marks
}

// Marks is what a line says about its record beyond the record's bytes.
type Marks struct {
	Timer TimerState `json:"timer,omitempty"`
	Delay TimerState `json:"delay,omitempty"` // "finished" for a delayed message that was delivered
	// Due is the time of a waiting delayed message in Unix ms, unless the default levels give it.
	Due int64 `json:"due,omitempty"`
	// Archive is "compaction" or "tiered" for a message that the commit log lacks. PhysicalOffset is then -1.
	Archive   string `json:"archive,omitempty"`
	Compacted bool   `json:"compacted,omitempty"` // the topic is compacted
}

// NewLine returns the line for the record r, whose exported bytes are encoded.
func NewLine(r *commitlog.Record, encoded []byte) Line {
	return Line{
		Topic: names.Show(string(r.Topic)), QueueID: r.QueueID, QueueOffset: r.QueueOffset, PhysicalOffset: r.PhysicalOffset,
		StoreTimestamp: r.StoreTimestamp, Record: encoded,
		Tags: string(message.Lookup(r.Properties, message.PropertyTags)),
		Keys: string(message.Lookup(r.Properties, message.PropertyKeys)),
	}
}

// editedLine is a Line as it comes back. Any plain field may be missing, and numbers may have become text or fractions.
type editedLine struct {
	Topic                                *string
	QueueID, QueueOffset, StoreTimestamp json.RawMessage
	Record                               []byte
	Tags, Keys                           *words
	Tag, Key                             *words // as the flags of storectl spell them
	Timer, Delay                         TimerState
	Compacted, State, Due                json.RawMessage

	// Export does not write these parts of a message, and import cannot change them.
	Body, Properties, Flag, SysFlag, BornTimestamp, BornHost, StoreHost, ReconsumeTimes, MsgID json.RawMessage
}

// refuseOtherEdits returns an error for an edit that would otherwise be ignored.
func (l *editedLine) refuseOtherEdits() error {
	for _, field := range []struct {
		name  string
		value json.RawMessage
	}{
		{"body", l.Body},
		{"properties", l.Properties},
		{"flag", l.Flag},
		{"sysFlag", l.SysFlag},
		{"bornTimestamp", l.BornTimestamp},
		{"bornHost", l.BornHost},
		{"storeHost", l.StoreHost},
		{"reconsumeTimes", l.ReconsumeTimes},
		{"msgId", l.MsgID},
	} {
		if field.value != nil {
			return fmt.Errorf("remove %q: import can change only topic, queueId, tags, keys, queueOffset and storeTimestamp", field.name)
		}
	}
	return nil
}

// words is a JSON string, or an array of strings that stands for its elements separated by spaces.
type words string

// UnmarshalJSON implements json.Unmarshaler.
func (w *words) UnmarshalJSON(b []byte) error {
	if json.Unmarshal(b, (*string)(w)) == nil {
		return nil
	}
	var list []string
	if json.Unmarshal(b, &list) != nil {
		return fmt.Errorf("tags and keys must be text in double quotes, not %.40s", b)
	}
	*w = words(strings.Join(list, " "))
	return nil
}

// errStateLine reports an object that is a [StateLine].
var errStateLine = errors.New("the line holds state")

// parseLine decodes one JSON object and applies its plain fields to its record. It may return errStateLine.
func parseLine(object []byte) (Record, error) {
	var l editedLine
	if err := json.Unmarshal(object, &l); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return Record{}, fmt.Errorf("%q must be text in double quotes", strings.ToLower(wrong.Field))
		}
		return Record{}, fmt.Errorf("invalid JSON: %w", err)
	}
	if len(l.Record) == 0 && l.State != nil {
		return Record{}, errStateLine
	}
	if len(l.Record) == 0 {
		return Record{}, errors.New(`the field "record" is missing: import reads the output of "storectl export"`)
	}
	r, err := decodeChecked(l.Record)
	if err != nil {
		return r, err
	}
	field := "timer"
	r.timer = l.Timer
	if string(r.Topic) == names.ScheduleTopic {
		field, r.timer = "delay", l.Delay
	}
	if !slices.Contains([]TimerState{"", TimerWaiting, TimerFinished}, r.timer) {
		return r, fmt.Errorf(`%q must be %q or %q, not %.40q`, field, TimerWaiting, TimerFinished, r.timer)
	}
	if l.Due != nil {
		due, err := strconv.ParseFloat(strings.Trim(string(l.Due), `"`), 64) // an editor may have changed its form
		r.due = int64(due)
		if err != nil || r.due <= 0 {
			return r, fmt.Errorf(`"due" must be a time in ms since 1970, not %.40s`, l.Due)
		}
	}
	r.compacted = strings.EqualFold(strings.Trim(string(l.Compacted), `"`), "true")
	err = errors.Join(
		l.refuseOtherEdits(), l.applyTopic(&r), l.applyNumbers(&r),
		setProperty(&r, message.PropertyTags, cmp.Or(l.Tag, l.Tags)),
		setProperty(&r, message.PropertyKeys, cmp.Or(l.Key, l.Keys)))
	return r, err
}

// unchanged reports whether text is what JSON makes of the stored bytes. JSON replaces invalid UTF-8 with U+FFFD.
func unchanged(text string, stored []byte) bool {
	return text == string(stored) || text == string([]rune(string(stored)))
}

func (l *editedLine) applyTopic(r *Record) error {
	if l.Topic == nil || unchanged(*l.Topic, r.Topic) {
		return nil
	}
	typed := strings.TrimSpace(*l.Topic)
	topic := names.Parse(typed)
	switch {
	case topic == string(r.Topic), typed == string(r.Topic):
		return nil
	case topic != "" && !message.ValidTopic(topic):
		return fmt.Errorf("invalid topic %.140q: only RocketMQ can write to it; choose another topic", topic)
	case topic == "" || len(topic) > math.MaxInt8:
		return fmt.Errorf("invalid topic %.140q: want a name that has 1 to 127 bytes after escaping", typed)
	case names.BrokerOnly(topic):
		return fmt.Errorf("topic %s is reserved for the broker: choose another topic", topic)
	}
	r.Topic, r.moved, r.compacted = []byte(topic), true, false // the other topic may need all its messages
	return nil
}

func (l *editedLine) applyNumbers(r *Record) error {
	queue, stored := int64(r.QueueID), r.StoreTimestamp
	err := errors.Join(
		setNumber(&queue, "queueId", l.QueueID, math.MaxInt32),
		setNumber(&r.QueueOffset, "queueOffset", l.QueueOffset, maxExact),
		setNumber(&r.StoreTimestamp, "storeTimestamp", l.StoreTimestamp, maxExact))
	if r.StoreTimestamp != stored && time.UnixMilli(r.StoreTimestamp).Year() < 2000 { // retention would delete it at once
		return fmt.Errorf(`"storeTimestamp" %d is before the year 2000: it must be in ms since 1970`, r.StoreTimestamp)
	}
	if queue != int64(r.QueueID) {
		r.QueueID, r.moved = int32(queue), true
	}
	return err
}

// maxExact is the largest integer that survives tools which read JSON numbers as floats.
const maxExact = 1<<53 - 1

// setNumber stores the value of a field in *to, unless the field is missing. It accepts 2, 2.0 and "2".
func setNumber(to *int64, name string, value json.RawMessage, limit int64) error {
	if value == nil || string(value) == "null" {
		return nil
	}
	n, err := strconv.ParseFloat(strings.Trim(string(value), `" `), 64)
	if err == nil && n == float64(*to) {
		return nil
	}
	if err != nil || n != math.Trunc(n) || n < 0 || n > float64(limit) {
		return fmt.Errorf("%q is %.40s: it must be a whole number from 0 to %d", name, value, limit)
	}
	*to = int64(n)
	return nil
}

// setProperty sets a property of the record. An empty value deletes the property, and nil keeps it.
func setProperty(r *Record, name string, value *words) error {
	if value == nil || unchanged(string(*value), message.Lookup(r.Properties, name)) {
		return nil
	}
	text, field := string(*value), strings.ToLower(name)
	if strings.ContainsRune(text, utf8.RuneError) {
		return fmt.Errorf("%q is not valid Unicode: save the file as UTF-8", field)
	}
	if derive.IsPacked(&r.Record) {
		return fmt.Errorf("%q cannot change in a batch record of 5.x, whose messages have their own: import it unchanged, and edit the next export", field)
	}
	end := len(r.Properties)
	if r.hasCRC {
		end -= commitlog.PropertyCRCSize // the CRC must remain the last property
	}
	p := message.Properties(r.Properties[:end]).Delete(name)
	if text != "" {
		var err error
		if p, err = p.Set(name, text); err != nil {
			return fmt.Errorf("%q: %w", field, err)
		}
	}
	r.Properties = append([]byte(p), r.Properties[end:]...)
	if len(r.Properties) > math.MaxInt16 {
		return fmt.Errorf("%q is too long: the properties of a message hold at most %d bytes", field, math.MaxInt16)
	}
	return nil
}
