package message

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/property"
)

// Names of the properties that ask for a later delivery.
const (
	PropertyTimerDelayMillis   = "TIMER_DELAY_MS"
	PropertyTimerDelaySeconds  = "TIMER_DELAY_SEC"
	PropertyTimerDeliverMillis = "TIMER_DELIVER_MS"
)

// SystemProperties returns the names that users must not give to their own properties, sorted.
func SystemProperties() []string {
	names := []string{
		PropertyKeys, PropertyTags, PropertyWait, PropertyDelay, PropertyRetryTopic, PropertyRealTopic, PropertyRealQueueID,
		PropertyTransactionPrepared, PropertyProducerGroup, property.MinOffset, property.MaxOffset, property.BuyerID,
		property.OriginMessageID, property.TransferFlag, property.CorrectionFlag, property.MQ2Flag, property.ReconsumeTime,
		property.Region, property.TraceSwitch, PropertyUniqueKey, property.ExtendUniqueInfo, property.MaxReconsumeTimes,
		property.ConsumeStartTime, PropertyPreparedQueueOffset, PropertyTransactionCheckTimes, PropertyCheckImmunityTime,
		property.InstanceID, property.CorrelationID, property.ReplyToClient, property.ReplyTTL, property.ReplyArriveTime,
		property.PushReplyTime, PropertyCluster, property.MessageType, PropertyInnerNum, PropertyInnerBase, PropertyMultiDispatch,
		PropertyMultiQueueOffset, PropertyTransactionID, PropertyCRC32, property.StartDeliverTime, PropertyTimerDelayMillis,
		PropertyTimerDelaySeconds, PropertyTimerDeliverMillis,
	}
	slices.Sort(names)
	return names
}

// SetProperty sets one of the user's own properties. Errors match [ErrReserved] or [ErrProperty].
// [Message.SetHeader] accepts any name and value.
func (m *Message) SetProperty(name, value string) error {
	if slices.Contains(SystemProperties(), name) {
		return fmt.Errorf("%w: %s belongs to the system; choose another name, or use SetHeader", ErrReserved, strconv.Quote(name))
	}
	return m.set(name, value)
}

// Property returns the value of a property, or "" if it is not there.
func (m *Message) Property(name string) string {
	value, _ := m.Properties.Get(name)
	return value
}

func (m *Message) set(name, value string) error {
	p, err := m.Properties.Set(name, value)
	if err == nil {
		m.Properties = p
	}
	return err
}

// SetTag sets the tag, by which consumers select messages. "" removes it. An error matches [ErrProperty].
func (m *Message) SetTag(tag string) error {
	if tag != "" && !storable(tag) {
		return invalid("tag", tag, whyUnstorable(tag))
	}
	return m.setOrDelete(PropertyTags, tag)
}

// SetKeys sets the keys, by which the broker's index finds the message; for order, use [Message.SetOrderKey]. Without arguments it
// removes them. A key must not contain a space, because spaces separate the keys. An error matches [ErrProperty].
func (m *Message) SetKeys(keys ...string) error {
	for _, key := range keys {
		switch {
		case !storable(key):
			return invalid("key", key, whyUnstorable(key))
		case strings.Contains(key, " "):
			return invalid("key", key, "it contains a space, which separates keys; replace the space, or pass each word as a key")
		}
	}
	return m.setOrDelete(PropertyKeys, strings.Join(keys, " "))
}

func (m *Message) setOrDelete(name, value string) error {
	if value == "" {
		m.Properties = m.Properties.Delete(name)
		return nil
	}
	return m.set(name, value)
}

// SetDelayLevel makes the broker deliver the message after a fixed delay, while [Message.SetDeliverAt] takes any time. With the
// default messageDelayLevel, level 1 is 1 s, 2 is 5 s, 3 is 10 s, and so on; 0 is no delay.
func (m *Message) SetDelayLevel(level int) {
	if level <= 0 {
		m.Properties = m.Properties.Delete(PropertyDelay)
		return
	}
	_ = m.set(PropertyDelay, strconv.Itoa(level)) // digits are always storable
}

// DelayLevel returns the delay level, 0 for none.
func (m *Message) DelayLevel() int {
	level, err := strconv.Atoi(m.Property(PropertyDelay))
	if err != nil {
		return 0
	}
	return level
}

// SetDeliverAt makes the store deliver the message at a time, by the store's clock and in whole milliseconds. It replaces any
// other delay. A past time or the zero time means at once.
func (m *Message) SetDeliverAt(t time.Time) {
	// RocketMQ would not delay a message that still has TIMER_OUT_MS from an earlier delivery.
	for _, name := range [...]string{PropertyDelay, PropertyTimerDelaySeconds, PropertyTimerDelayMillis, PropertyTimerDeliverMillis, "TIMER_OUT_MS"} {
		m.Properties = m.Properties.Delete(name)
	}
	if last := time.UnixMilli(math.MaxInt64); t.After(last) {
		t = last
	}
	if t.Unix() >= 0 {
		_ = m.set(PropertyTimerDeliverMillis, strconv.FormatInt(t.UnixMilli(), 10)) // digits are always storable
	}
}

// SetWait sets whether the broker answers only after the message is on the disk, and on its slaves if it is configured for
// that. The default is true.
func (m *Message) SetWait(wait bool) { _ = m.set(PropertyWait, strconv.FormatBool(wait)) } // always storable

// Waits reports what SetWait set.
func (m *Message) Waits() bool { return m.Property(PropertyWait) != "false" }

// Keys returns the index keys, which do not include [Message.OrderKey].
func (m *Message) Keys() []string { return slices.Collect(Keys(m.Property(PropertyKeys))) }

// TransactionID returns the unique id of a message that is or was prepared, "" for any other.
func (m *Message) TransactionID() string {
	if id := m.Property(PropertyTransactionID); id != "" {
		return id
	}
	if m.Property(PropertyTransactionPrepared) == "true" {
		return m.Property(PropertyUniqueKey)
	}
	return ""
}
