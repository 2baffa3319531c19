package read

import (
	"path"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Topics returns the topics that have a consume queue, a batch queue or kept messages.
func (d *Dir) Topics() ([]string, error) {
	var names []string
	for _, root := range []string{derive.QueueDir, derive.BatchQueueDir} {
		entries, err := d.List(root)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.Info.IsDir() {
				names = append(names, e.Name)
			}
		}
	}
	list, _ := d.Kept() // a read of the records reports it
	for q := range list.Queues {
		if !d.Exists(path.Join(derive.QueueDir, q.Topic)) && !slices.Contains(names, q.Topic) {
			names = append(names, q.Topic)
		}
	}
	return names, nil
}

// NeedsTopicEntry reports whether consumers can read a topic only if topics.json lists it. A broker creates system and
// retry topics itself, and light queues have no entry.
func NeedsTopicEntry(topic string) bool {
	return !names.IsSystem(topic) && !strings.HasPrefix(topic, names.RetryPrefix) && !strings.HasPrefix(topic, names.LightQueuePrefix)
}

// IsTransit reports whether a topic holds only the broker's copies of messages that were sent to another topic.
func IsTransit(topic string) bool {
	return names.OfGroup([]byte(topic)) || slices.Contains(names.HoldingTopics(), topic)
}

// HoldsCopies reports whether a broker may put copies of other topics' messages into a topic.
func HoldsCopies(topic string) bool { return IsTransit(topic) || !NeedsTopicEntry(topic) }
