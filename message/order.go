package message

import (
	"fmt"
	"strings"
	"unicode"
)

// PropertyOrderKey holds a message's order key. RocketMQ calls that its message group.
const PropertyOrderKey = "__SHARDINGKEY"

// MaxOrderKey is the length in bytes of the longest order key.
const MaxOrderKey = 63

// SetOrderKey sets the key for order, such as a customer, and not the index keys of [Message.SetKeys]. A work queue with
// OrderByKey hands out the messages of a key in order. The empty key removes the property.
//
// The key does not choose the queue, and order holds only within one: give all messages of a key the same QueueID.
// A key that [ValidOrderKey] refuses gives an error that matches [ErrProperty].
func (m *Message) SetOrderKey(key string) error {
	if key != "" && !ValidOrderKey(key) {
		why := "it has a control character, or only spaces"
		if len(key) > MaxOrderKey {
			why = fmt.Sprintf("it has %d bytes", len(key))
		}
		return invalid("order key", key, fmt.Sprintf("%s; want 1 to %d bytes of visible text", why, MaxOrderKey))
	}
	return m.setOrDelete(PropertyOrderKey, key)
}

// OrderKey returns the order key, or "" if the message has none.
func (m *Message) OrderKey() string { return m.Property(PropertyOrderKey) }

// ValidOrderKey reports whether a key has 1 to 63 bytes, no control characters, and more than spaces. RocketMQ's gRPC clients have
// the same rule. As in Java, no-break spaces do not count as spaces.
func ValidOrderKey(key string) bool {
	onlySpaces := strings.TrimSpace(key) == "" && !strings.ContainsAny(key, "\u00a0\u2007\u202f")
	return len(key) <= MaxOrderKey && !onlySpaces && !strings.ContainsFunc(key, unicode.IsControl)
}
