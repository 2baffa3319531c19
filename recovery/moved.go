package recovery

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/derive"
	"github.com/rocketstore/rocketstore/internal/systopic"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Names that moved to other packages.
const (
	HalfTopic  = systopic.Half
	OpTopic    = systopic.Op
	MostLevels = derive.MaxLevels
)

// LevelSources holds the evidence for a store's delay levels.
type LevelSources = derive.LevelSources

// ReadByStore reports whether only the store reads a topic.
func ReadByStore(topic string) bool { return systopic.ReadByStore(topic) }

// TagsCode returns the tags code of a unit.
func TagsCode(fsys mappedfile.FS, q *consumequeue.Queue, u consumequeue.Unit) (int64, bool) {
	return derive.TagsCode(fsys, q, u)
}

// Stored returns the directory, the log and the queues.
func (p *Parts) Stored() (mappedfile.FS, *commitlog.Log, *consumequeue.Table) {
	return p.FS, p.Log, p.Queues
}
