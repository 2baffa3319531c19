package recovery

import (
	"errors"
	"path"
	"slices"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/compacted"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/sys/folders"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
)

// claimFolders refuses a store in which a topic cannot have a folder of its own, as after a copy from Linux. A recovery would write
// the units of one topic over those of another. This refusal replaces any other, because the advised repair would not work here.
func (p *queuePlanner) claimFolders() error {
	topics, err := p.storedTopics()
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if consumequeue.CheckName(topic, 0) != nil {
			continue
		}
		err := p.Queues.Folders().Claim(topic)
		clash, ok := errors.AsType[*folders.Error](err)
		if !ok {
			if err != nil {
				return err
			}
			continue
		}
		if p.d.folderless == nil {
			p.d.folderless = map[string]bool{}
			p.d.Refused = refuse(kinds.NoFolder, path.Join(QueueDir, topic), 0, "%v; nothing was changed: open it read-only, or %s", clash, folders.Move)
		}
		p.d.folderless[topic], p.d.folderless[clash.Twin] = true, true
	}
	return nil
}

// storedTopics returns the topics that need a folder, as far as the walk and the store's config files show them.
func (p *queuePlanner) storedTopics() ([]string, error) {
	topics := append(p.queueEnds().Topics(), p.Queues.Folders().Unreachable()...)
	if p.w != nil {
		for k := range p.w.queues {
			topics = append(topics, k.Topic)
		}
	}
	ignoresCase, err := p.Queues.Folders().IgnoresCase()
	if ignoresCase { // their messages outlive the log
		kept, _ := compacted.Topics(p.FS) // opening the compaction logs reports an error
		topics = append(topics, kept...)
	}
	slices.Sort(topics)
	return slices.Compact(topics), err
}

// adoptFolderless rebuilds in memory the queues whose folder is missing or shared.
func (a *adopter) adoptFolderless() error {
	if a.d.folderless == nil {
		return nil
	}
	for topic := range a.d.folderless {
		for q := range a.Queues.Queues(topic) {
			if err := q.TruncateAfter(0); err != nil {
				return err
			}
		}
	}
	sink := a.newQueueSink()
	start, end := a.Log.Bounds()
	return a.eachRecord(start, end, func(r *commitlog.Record) error {
		return a.rules().Units(r, func(p derive.Placement) error {
			switch {
			case !a.d.folderless[string(p.Topic)]:
				return nil
			case string(p.Topic) == string(r.Topic):
				return sink.put(p, true)
			}
			return sink.putClaim(p)
		})
	})
}
