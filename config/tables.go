package config

import (
	"cmp"
	"fmt"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// Table is one of the files: a [*Topics], [*SubscriptionGroups], [*ConsumerOffsets], [*DelayOffsets], [*RequestModes]
// or [*Extra].
type Table interface {
	// File returns the table's slash-separated path inside the store directory.
	File() string
	// decode fills an empty table from a parsed file.
	decode(v *value) error
	// encode returns the content to write.
	encode() value
	// reset empties the table.
	reset()
	// fresh returns an empty table of the same kind.
	fresh() Table
	// savedSum points to the checksum of the content that was last loaded or saved.
	savedSum() *checksum
}

// Header holds the fields common to RocketMQ's four tables.
type Header struct {
	// Line selects the members of new entries: "3.1", "4.9" (the default) or "5.3". Loaded entries keep their members.
	Line string
	// Version is nil if the file has none. The offset files have one only since 5.x.
	Version *DataVersion
	read    value
	saved   checksum
	foreign bool
}

// LacksTable reports whether the loaded file had members, but not the table itself. RocketMQ always writes the table, so
// its name is probably mistyped, or the file was swapped with another.
func (h *Header) LacksTable() bool { return h.foreign }

func (h *Header) savedSum() *checksum { return &h.saved }

func (h *Header) line() string { return cmp.Or(h.Line, line49) }

// decode reads the version and returns the named table, or nil if it is missing.
func (h *Header) decode(v *value, table string) (*value, error) {
	if v.kind != object {
		return nil, v.invalid(errNoObject)
	}
	t, d := v.field(table), v.field("dataVersion")
	h.read = v.clone()
	if !d.absent() {
		h.Version = new(DataVersion)
		if err := h.Version.decode(d); err != nil {
			return nil, fmt.Errorf("dataVersion: %w", err)
		}
	}
	if t == nil {
		h.foreign = len(v.members)+len(v.offsets) > 0
		return nil, nil
	}
	if t.kind != object {
		return nil, fmt.Errorf("%s: %w", table, t.invalid(errNoObject))
	}
	h.read.set(table, value{}) // encode replaces it, and it may be large
	t.expand()
	return t, t.resolveReferences(table)
}

func (h *Header) encode(table string, entries value) value {
	o := h.read.clone()
	o.kind = object
	if h.Version != nil {
		o.set("dataVersion", h.Version.encode(h.line()))
	}
	o.set(table, entries)
	o.sort()
	return o
}

// Topics is config/topics.json.
type Topics struct {
	Header
	Table Map[string, *Topic] // by name
}

// Permissions of a topic.
const (
	PermInherit = 1
	PermWrite   = 2
	PermRead    = 4
)

// Topic is one entry of [Topics]. Make new ones with [NewTopic].
type Topic struct {
	Name        string
	ReadQueues  int32
	WriteQueues int32
	Perm        int32  // a combination of PermInherit, PermWrite and PermRead
	FilterType  string // "SINGLE_TAG" or "MULTI_TAG"
	SysFlag     int32
	Order       bool
	Attributes  Map[string, string] // 5.x, for example "queue.type"
	read        value
}

// NewTopic returns a topic with the broker's defaults: readable and writable, 16 queues.
func NewTopic(name string) *Topic {
	return &Topic{Name: name, ReadQueues: 16, WriteQueues: 16, Perm: PermRead | PermWrite, FilterType: "SINGLE_TAG"}
}

func (t *Topic) fields() []field {
	return []field{
		{"attributes", line53, &t.Attributes},
		{"order", line49, &t.Order},
		{"perm", line31, &t.Perm},
		{"readQueueNums", line31, &t.ReadQueues},
		{"topicFilterType", line31, &t.FilterType},
		{"topicName", line31, &t.Name},
		{"topicSysFlag", line49, &t.SysFlag},
		{"writeQueueNums", line31, &t.WriteQueues},
	}
}

// File returns "config/topics.json".
func (t *Topics) File() string { return layout.Topics }

func (t *Topics) reset() { *t = Topics{Line: t.Line} }

func (t *Topics) fresh() Table { return new(Topics) }

func (t *Topics) decode(v *value) error {
	table, err := t.Header.decode(v, "topicConfigTable")
	if err != nil || table == nil {
		return err
	}
	for i := range table.members {
		m := &table.members[i]
		topic := NewTopic(m.name)
		if topic.read = m.value; topic.read.kind != object {
			return fmt.Errorf("topic %s: %w", m.name, m.value.invalid(errNoObject))
		}
		if err := decodeFields(&m.value, topic.fields()); err != nil {
			return fmt.Errorf("topic %s: %w", m.name, err)
		}
		topic.FilterType = filterType(topic.FilterType)
		t.Table.Set(m.name, topic)
	}
	return nil
}

func (t *Topics) encode() value {
	entry, standard := new(Topic), NewTopic("")
	table := encodeEntries(&t.Table, t.line(), entry.fields(), standard.fields(), func(name string, topic *Topic) value {
		*entry, standard.Name = *topic, name
		return topic.read
	})
	return t.Header.encode("topicConfigTable", table)
}

// SubscriptionGroups is config/subscriptionGroup.json.
type SubscriptionGroups struct {
	Header
	Table Map[string, *Group] // by name
	// Forbidden holds the permission bits that are denied, by group and then by topic (5.x).
	Forbidden Map[string, *Map[string, int32]]
	// Deleted holds the groups whose offsets have outlived them, with the time of the deletion in Unix milliseconds. A group that
	// is in Table again does not count. RocketMQ has no such member.
	Deleted Map[string, int64]
}

// Group is one entry of [SubscriptionGroups]. Make new ones with [NewGroup].
type Group struct {
	Name                         string
	ConsumeEnable                bool
	ConsumeFromMinEnable         bool
	ConsumeBroadcastEnable       bool
	RetryQueues                  int32
	RetryMaxTimes                int32
	BrokerID                     int64
	WhichBrokerWhenConsumeSlowly int64
	NotifyConsumerIDsChanged     bool  // 4.x
	ConsumeMessageOrderly        bool  // 5.x
	ConsumeTimeoutMinutes        int32 // 5.x
	SysFlag                      int32 // 5.x
	Attributes                   Map[string, string]
	RetryPolicy                  RetryPolicy // 5.x
	read                         value
}

// NewGroup returns a group with the broker's defaults.
func NewGroup(name string) *Group {
	return &Group{
		Name: name, ConsumeEnable: true, ConsumeFromMinEnable: true, ConsumeBroadcastEnable: true, RetryQueues: 1,
		RetryMaxTimes: 16, WhichBrokerWhenConsumeSlowly: 1, NotifyConsumerIDsChanged: true, ConsumeTimeoutMinutes: 15,
	}
}

func (g *Group) fields() []field {
	return []field{
		{"attributes", line53, &g.Attributes},
		{"brokerId", line31, &g.BrokerID},
		{"consumeBroadcastEnable", line31, &g.ConsumeBroadcastEnable},
		{"consumeEnable", line31, &g.ConsumeEnable},
		{"consumeFromMinEnable", line31, &g.ConsumeFromMinEnable},
		{"consumeMessageOrderly", line53, &g.ConsumeMessageOrderly},
		{"consumeTimeoutMinute", line53, &g.ConsumeTimeoutMinutes},
		{"groupName", line31, &g.Name},
		{"groupRetryPolicy", line53, &g.RetryPolicy},
		{"groupSysFlag", line53, &g.SysFlag},
		{"notifyConsumerIdsChangedEnable", line49, &g.NotifyConsumerIDsChanged},
		{"retryMaxTimes", line31, &g.RetryMaxTimes},
		{"retryQueueNums", line31, &g.RetryQueues},
		{"whichBrokerWhenConsumeSlowly", line31, &g.WhichBrokerWhenConsumeSlowly},
	}
}

// File returns "config/subscriptionGroup.json".
func (g *SubscriptionGroups) File() string { return layout.Groups }

func (g *SubscriptionGroups) reset() { *g = SubscriptionGroups{Line: g.Line} }

func (g *SubscriptionGroups) fresh() Table { return new(SubscriptionGroups) }

func (g *SubscriptionGroups) decode(v *value) error {
	table, err := g.Header.decode(v, "subscriptionGroupTable")
	if err != nil {
		return err
	}
	if err := g.decodeForbidden(); err != nil {
		return fmt.Errorf("%s: %w", forbiddenTable, err)
	}
	if err := g.decodeDeleted(); err != nil {
		return fmt.Errorf("%s: %w", deletedGroups, err)
	}
	if table == nil {
		return nil
	}
	for i := range table.members {
		m := &table.members[i]
		group := NewGroup(m.name)
		if group.read = m.value; group.read.kind != object {
			return fmt.Errorf("group %s: %w", m.name, m.value.invalid(errNoObject))
		}
		if err := decodeFields(&m.value, group.fields()); err != nil {
			return fmt.Errorf("group %s: %w", m.name, err)
		}
		g.Table.Set(m.name, group)
	}
	return nil
}

func (g *SubscriptionGroups) encode() value {
	entry, standard := new(Group), NewGroup("")
	table := encodeEntries(&g.Table, g.line(), entry.fields(), standard.fields(), func(name string, group *Group) value {
		*entry, standard.Name = *group, name
		return group.read
	})
	v := g.Header.encode("subscriptionGroupTable", table)
	g.encodeForbidden(&v)
	g.encodeDeleted(&v)
	return v
}

// Offsets are the queue offsets of one table entry: by queue id, or by delay level.
type Offsets = Map[int32, int64]

// DelayOffsets is config/delayOffset.json: how far each delay level was delivered.
type DelayOffsets struct {
	Header
	Table Offsets // by level, from 1
	// Delivered has an entry for each level with deliveries beyond its offset in Table.
	Delivered Map[int32, Delivered]
}

// memberNote is a text that members of a broker group put into this file until v0.5.0. It means nothing, and the next save drops it.
const memberNote = "memberOfGroup"

// File returns "config/delayOffset.json".
func (d *DelayOffsets) File() string { return layout.DelayOffsets }

func (d *DelayOffsets) reset() { *d = DelayOffsets{Line: d.Line} }

func (d *DelayOffsets) fresh() Table { return new(DelayOffsets) }

func (d *DelayOffsets) decode(v *value) error {
	table, err := d.Header.decode(v, "offsetTable")
	if err != nil {
		return err
	}
	d.decodeDelivered()
	d.read.remove(memberNote)
	if table == nil {
		return nil
	}
	return decodeOffsets(table, &d.Table)
}

func (d *DelayOffsets) encode() value {
	v := d.Header.encode("offsetTable", encodeOffsets(&d.Table))
	d.encodeDelivered(&v)
	return v
}

func decodeOffsets(v *value, into *Offsets) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	for i := range v.members {
		m := &v.members[i]
		key, ok := parseInteger(m.name, 32)
		if !ok {
			return fmt.Errorf("%q: %w", m.name, m.value.invalid(errNoKey))
		}
		offset, err := m.value.integer(64)
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		into.Set(int32(key), offset)
	}
	for _, o := range v.offsets {
		into.Set(o.key, o.at)
	}
	return nil
}

func encodeOffsets(offsets *Offsets) value {
	o := value{kind: object, offsets: make([]offset, 0, offsets.Len())}
	for key, at := range offsets.All() {
		o.offsets = append(o.offsets, offset{key, at})
	}
	return o
}
