package message

import "strconv"

// PropertyPriority holds a message's priority as a decimal number.
const PropertyPriority = "_SYS_MSG_PRIORITY_"

// SetPriority sets the priority, from 0 up. A negative level removes it.
//
// A topic has one queue for each level, so SetPriority also sets QueueID, which is what a store goes by. A broker puts a level
// beyond the topic's last queue into that queue.
func (m *Message) SetPriority(level int32) {
	if level < 0 {
		m.Properties = m.Properties.Delete(PropertyPriority)
		return
	}
	m.QueueID = level
	_ = m.set(PropertyPriority, strconv.Itoa(int(level))) // digits are always storable
}

// Priority returns the priority, or -1 if the message has no valid one.
func (m *Message) Priority() int32 {
	if !m.Properties.Mentions(PropertyPriority) {
		return -1
	}
	level, err := strconv.ParseInt(m.Property(PropertyPriority), 10, 32)
	if err != nil {
		return -1
	}
	return max(-1, int32(level))
}
