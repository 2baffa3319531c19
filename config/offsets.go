package config

import (
	"fmt"
	"strings"
)

// ConsumerOffsets records how far each consumer group has read each queue. The groupTopicMap of 5.x is kept unchanged,
// because RocketMQ derives it from the table.
type ConsumerOffsets struct {
	Header
	Table Map[string, *Offsets] // by "topic@group"
	// Prefer tells [Load] which file to use: [ConsumerOffsetsFile], [LMQOffsetsFile] or "".
	//
	// If a store has one of the files, Load reads that one. If it has both, Load reads the preferred file (by default
	// LMQOffsetsFile), unless only the other one holds offsets. [Save] writes the file that was read. An explicit
	// LMQOffsetsFile acts like enableLmq=true: that file is read whenever it exists, and is always the one written.
	Prefer string
	// Sign makes [Save] add a checksum, by which a store notices that another program has changed the offsets. Only a store sets it.
	Sign    bool
	signed  bool
	lmq     bool // the table belongs to LMQOffsetsFile
	ignored string
	index   offsetIndex
}

// At returns a group's next offset in a queue, or false if none is stored.
func (c *ConsumerOffsets) At(topic, group string, queueID int32) (int64, bool) {
	offsets, ok := c.Table.Get(topic + "@" + group)
	if !ok {
		return 0, false
	}
	return offsets.Get(queueID)
}

// Set stores a group's next offset in a queue.
func (c *ConsumerOffsets) Set(topic, group string, queueID int32, offset int64) {
	offsets, ok := c.Table.Get(topic + "@" + group) // a short key that is not kept needs no allocation
	if !ok {
		offsets = new(Offsets)
		c.Table.Set(topic+"@"+group, offsets)
	}
	offsets.Set(queueID, offset)
}

// SplitKey splits "topic@group" at the first @. Without an @, the group is empty.
func SplitKey(key string) (topic, group string) {
	topic, group, _ = strings.Cut(key, "@")
	return topic, group
}

// File returns the file that [Load] chose, or [ConsumerOffsetsFile] before a load.
func (c *ConsumerOffsets) File() string { return offsetsFile(c.lmq) }

func (c *ConsumerOffsets) reset() {
	*c = ConsumerOffsets{Line: c.Line, Prefer: c.Prefer, lmq: c.lmq}
}

func (c *ConsumerOffsets) fresh() Table { return &ConsumerOffsets{lmq: c.lmq} }

func (c *ConsumerOffsets) decode(v *value) error {
	table, err := c.Header.decode(v, "offsetTable")
	if err != nil {
		return err
	}
	if table == nil {
		return c.decodeLMQ()
	}
	for i := range table.members {
		m := &table.members[i]
		offsets := new(Offsets)
		if err := decodeOffsets(&m.value, offsets); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		c.Table.Set(m.name, offsets)
	}
	defer c.decodeSignature()
	return c.decodeLMQ()
}

func (c *ConsumerOffsets) encode() value {
	table, light := value{kind: object, members: make([]member, 0, c.Table.Len())}, value{kind: object}
	for key, offsets := range c.Table.All() {
		if at, ok := lmqOffset(key, offsets); ok && c.lmq {
			light.members = append(light.members, member{name: key, value: integer(at)})
		} else {
			table.members = append(table.members, member{name: key, value: encodeOffsets(offsets)})
		}
	}
	v := c.Header.encode("offsetTable", table)
	if c.lmq {
		v.set(lmqTable, light)
		v.sort()
	}
	c.encodeSignature(&v)
	return v
}
