package state

import (
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// ListTopic returns the entry of a topic in RocketMQ's table, with at least some readable queues. It reports whether that has
// changed the table.
func ListTopic(topics *config.Topics, name string, queues int32) (t *config.Topic, changed bool) {
	if topics.Table.Len() == 0 { // see names.PartialTable
		t := config.NewTopic(names.JobsTopic)
		t.ReadQueues, t.WriteQueues, t.Perm = 1, 1, config.PermRead
		topics.Table.Set(t.Name, t)
	}
	t, known := topics.Table.Get(name)
	if !known {
		t = config.NewTopic(name)
		t.ReadQueues, t.WriteQueues = 0, queues
		topics.Table.Set(name, t)
	}
	changed = t.ReadQueues < queues
	t.ReadQueues = max(t.ReadQueues, queues)
	return t, changed
}
