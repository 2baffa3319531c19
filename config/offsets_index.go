package config

import "slices"

// offsetIndex finds the entries of one topic or one group in a table of [ConsumerOffsets].
type offsetIndex struct {
	groups, topics map[string][]string // by topic, by group
	keys, deleted  int                 // the table's counts at the last lookup
}

// Groups returns the sorted groups that have offsets for a topic. It updates an index, so it needs the same lock as Set.
func (c *ConsumerOffsets) Groups(topic string) []string {
	c.index.update(&c.Table)
	return slices.Sorted(slices.Values(c.index.groups[topic]))
}

// Topics returns the sorted topics for which a group has offsets. It updates an index, so it needs the same lock as Set.
func (c *ConsumerOffsets) Topics(group string) []string {
	c.index.update(&c.Table)
	return slices.Sorted(slices.Values(c.index.topics[group]))
}

// update adds the table's new keys. After a deletion it starts again.
func (x *offsetIndex) update(table *Map[string, *Offsets]) {
	if x.groups == nil || x.deleted != table.deleted || x.keys > table.Len() {
		*x = offsetIndex{groups: map[string][]string{}, topics: map[string][]string{}, deleted: table.deleted}
	}
	for _, key := range table.keys[x.keys:] {
		topic, group := SplitKey(key)
		x.groups[topic], x.topics[group] = append(x.groups[topic], group), append(x.topics[group], topic)
	}
	x.keys = table.Len()
}
