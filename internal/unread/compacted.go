package unread

import (
	"slices"
	"sync"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Compacted knows the topics whose new messages RocketMQ would never serve. RocketMQ serves a compacted topic from its compaction log
// alone, and does not copy messages there that it finds in the commit log after a clean stop.
type Compacted struct {
	fsys   mappedfile.FS
	atOpen []string // sorted

	mu      sync.Mutex
	current []string // sorted; a broker may have deleted a topic since the store was opened
	version string   // of the topic table that current comes from
}

// WatchCompacted starts from the sorted topics that are compacted in a version of the topic table.
func WatchCompacted(fsys mappedfile.FS, topics []string, version string) *Compacted {
	return &Compacted{fsys: fsys, atOpen: topics, current: topics, version: version}
}

// Has reports whether a topic is still compacted. A nil Compacted has no topics.
func (c *Compacted) Has(topic string) bool { return c != nil && c.has(topic) }

func (c *Compacted) has(topic string) bool {
	if _, found := slices.BinarySearch(c.atOpen, topic); !found {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if version := TopicsVersion(c.fsys); version != c.version && version != "" {
		if parts, err := Find(c.fsys); err == nil {
			c.current, c.version = nil, version
			for _, p := range parts {
				c.current = append(c.current, p.Compacted...)
			}
		}
	}
	_, found := slices.BinarySearch(c.current, topic)
	return found
}
