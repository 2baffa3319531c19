package config

const deletedGroups = "rocketstoreDeleted"

func (g *SubscriptionGroups) decodeDeleted() error {
	table := g.read.field(deletedGroups)
	if table.absent() {
		return nil
	}
	return table.eachMember(func(group string, v *value) error {
		at, err := v.integer(64)
		g.Deleted.Set(group, at)
		return err
	})
}

// encodeDeleted sets our own member only if it has entries, so that other files stay as RocketMQ writes them.
func (g *SubscriptionGroups) encodeDeleted(to *value) {
	if g.Deleted.Len() == 0 {
		to.remove(deletedGroups)
		return
	}
	table := value{kind: object}
	for group, at := range g.Deleted.All() {
		table.members = append(table.members, member{name: group, value: integer(at)})
	}
	to.set(deletedGroups, table)
	to.sort()
}
