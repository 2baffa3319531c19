package compacted

import (
	"fmt"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Enter gives a topic its policy in a table, and at least some queues. It reports whether that has changed the table.
func Enter(table *config.Topics, topic string, queues int32) (changed bool) {
	t, changed := state.ListTopic(table, topic, queues)
	if names.PartialTable(table.Table.Get) { // so that a producer can reach the queue of each key
		t.WriteQueues = t.ReadQueues
	}
	changed = changed || !compactlog.IsCompacted(t)
	t.Attributes.Set(compactlog.PolicyAttribute, compactlog.PolicyCompaction)
	return changed
}

// Deleted is what the deletion of a compacted topic records, so that a cut can take it back.
type Deleted struct {
	Topic  string
	Queues int32
	// Oldest is the physical offset from which the commit log had all its messages, or -1 if some had expired.
	Oldest int64
}

const deletedFormat = compactlog.PolicyCompaction + " %d %d"

// Text returns the value of the deletion's entry in the catalog.
func (d Deleted) Text() string { return fmt.Sprintf(deletedFormat, d.Queues, d.Oldest) }

// ParseDeleted reads that value. It returns false for an ordinary topic, and for the deletions of earlier releases.
func ParseDeleted(topic, text string) (d Deleted, ok bool) {
	d.Topic = topic
	_, err := fmt.Sscanf(text, deletedFormat, &d.Queues, &d.Oldest)
	return d, err == nil && d.Queues > 0 && d.Text() == text
}
