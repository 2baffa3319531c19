package consensus

import (
	"cmp"
	"errors"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
)

// Layout holds the store options that belong to the group. The first four shape the log, so all members must share them.
// The others are defaults for new members.
type Layout struct {
	Dialect          string             `json:"dialect"`
	Transactions     rocketstore.Engine `json:"transactions"`
	SegmentSize      int64              `json:"segmentSize"`
	DelayLevels      string             `json:"delayLevels"`
	QueueSegmentSize int64              `json:"queueSegmentSize"`
	StateSegmentSize int64              `json:"stateSegmentSize"`
	RedoSegmentSize  int64              `json:"redoSegmentSize"`
	IndexSlots       int32              `json:"indexSlots"`
	IndexEntries     int32              `json:"indexEntries"`
}

func layoutOf(o rocketstore.Options) Layout {
	return Layout{
		o.Dialect, o.Transactions, o.SegmentSize, o.DelayLevels,
		o.QueueSegmentSize, o.StateSegmentSize, o.RedoSegmentSize, o.IndexSlots, o.IndexEntries,
	}
}

// layoutSizes returns the options of a layout that give files their lengths.
func layoutSizes() []remedy.Option {
	return []remedy.Option{"SegmentSize", "QueueSegmentSize", "StateSegmentSize", "RedoSegmentSize", "IndexSlots", "IndexEntries"}
}

// fill returns o with the layout filled in, or an error if o contradicts the group.
func (l *Layout) fill(o rocketstore.Options) (rocketstore.Options, error) {
	if o.DelayLevels != "" {
		levels, err := derive.ParseLevelsOption(o.DelayLevels)
		if err != nil {
			return o, err
		}
		o.DelayLevels = levels.String()
	}
	o.QueueSegmentSize = cmp.Or(o.QueueSegmentSize, l.QueueSegmentSize)
	o.StateSegmentSize, o.RedoSegmentSize = cmp.Or(o.StateSegmentSize, l.StateSegmentSize), cmp.Or(o.RedoSegmentSize, l.RedoSegmentSize)
	o.IndexSlots, o.IndexEntries = cmp.Or(o.IndexSlots, l.IndexSlots), cmp.Or(o.IndexEntries, l.IndexEntries)
	err := errors.Join(adopt("Dialect", &o.Dialect, l.Dialect), adopt("Transactions", &o.Transactions, l.Transactions),
		adopt("SegmentSize", &o.SegmentSize, l.SegmentSize), adopt("DelayLevels", &o.DelayLevels, l.DelayLevels))
	return o, err
}

func adopt[T comparable](what remedy.Option, own *T, group T) error {
	if *own = cmp.Or(*own, group); *own != group {
		return remedy.WrongOptions(remedy.Errorf("this member is set to %v %v, but the group has %v: remove the setting", what, *own, group))
	}
	return nil
}

// raftSegmentSize returns the length of a file of raft's log in bytes. A store with small files gets small ones.
func (l *Layout) raftSegmentSize() int64 { return min(max(l.SegmentSize, 1<<20), 64<<20) }
