package backlog

import "github.com/rocketstore/rocketstore/config"

// IsDeleted reports whether a broker has deleted a group but kept its offsets, and nobody has created the group again.
func IsDeleted(t *config.SubscriptionGroups, group string) bool {
	_, noted := t.Deleted.Get(group)
	_, listed := t.Table.Get(group)
	return noted && !listed
}
