package config

import (
	"fmt"

	"github.com/rocketstore/rocketstore/internal/format/layout"
)

// RequestModes is config/messageRequestMode.json. It says which groups pop a topic instead of pulling it.
type RequestModes struct {
	Table Map[string, *Map[string, RequestMode]] // by topic and group
	saved checksum
}

// RequestMode says how the consumers of one group get the messages of one topic.
type RequestMode struct {
	Pop bool
	// Share is the number of other consumers whose queues a consumer also pops. Below 1 it pops all queues. Java: popShareQueueNum.
	Share int32
}

const modesTable = "messageRequestModeMap"

// File returns "config/messageRequestMode.json".
func (m *RequestModes) File() string { return layout.RequestModes }

func (m *RequestModes) reset() { *m = RequestModes{} }

func (m *RequestModes) savedSum() *checksum { return &m.saved }

func (m *RequestModes) fresh() Table { return new(RequestModes) }

func (m *RequestModes) decode(v *value) error {
	if v.kind != object {
		return v.invalid(errNoObject)
	}
	table := v.field(modesTable)
	if table.absent() {
		return nil
	}
	return table.eachMember(func(topic string, v *value) error {
		groups := new(Map[string, RequestMode])
		m.Table.Set(topic, groups)
		return v.eachMember(func(group string, v *value) error {
			mode, err := decodeMode(v)
			groups.Set(group, mode)
			return err
		})
	})
}

func decodeMode(v *value) (mode RequestMode, err error) {
	if v.kind != object {
		return mode, v.invalid(errNoObject)
	}
	name := "PULL"
	if err := decodeFields(v, []field{{"mode", line31, &name}, {"popShareQueueNum", line31, &mode.Share}}); err != nil {
		return mode, err
	}
	if mode.Pop = name == "POP"; !mode.Pop && name != "PULL" {
		return mode, v.invalid(fmt.Errorf("mode %.40q: want PULL or POP", name))
	}
	return mode, nil
}

func (m *RequestModes) encode() value {
	table := value{kind: object}
	for topic, groups := range m.Table.All() {
		o := value{kind: object}
		for group, mode := range groups.All() {
			o.members = append(o.members, member{name: group, value: mode.encode(topic, group)})
		}
		table.members = append(table.members, member{name: topic, value: o})
	}
	return value{kind: object, members: []member{{name: modesTable, value: table}}}
}

func (m RequestMode) encode(topic, group string) value {
	o, name := value{kind: object}, "PULL"
	if m.Pop {
		name = "POP"
	}
	o.set("consumerGroup", encodeField(&group))
	o.set("mode", encodeField(&name))
	o.set("popShareQueueNum", encodeField(&m.Share))
	o.set("topic", encodeField(&topic))
	return o
}
