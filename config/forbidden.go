package config

// forbiddenTable is the member of subscriptionGroup.json that holds SubscriptionGroups.Forbidden.
const forbiddenTable = "forbiddenTable"

func (g *SubscriptionGroups) decodeForbidden() error {
	table := g.read.field(forbiddenTable)
	if table.absent() {
		return nil
	}
	return table.eachMember(func(group string, v *value) error {
		topics := new(Map[string, int32])
		g.Forbidden.Set(group, topics)
		return v.eachMember(func(topic string, v *value) error {
			bits, err := v.integer(32)
			topics.Set(topic, int32(bits))
			return err
		})
	})
}

// encodeForbidden sets forbiddenTable if it has entries or the loaded file had it.
func (g *SubscriptionGroups) encodeForbidden(to *value) {
	if g.Forbidden.Len() == 0 && to.get(forbiddenTable) == nil {
		return
	}
	table := value{kind: object}
	for group, topics := range g.Forbidden.All() {
		o := value{kind: object}
		for topic, bits := range topics.All() {
			o.members = append(o.members, member{name: topic, value: integer(int64(bits))})
		}
		table.members = append(table.members, member{name: group, value: o})
	}
	to.set(forbiddenTable, table)
	to.sort()
}
