package consensus

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/progress"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// isBatch reports whether a change is an atomic batch.
func isBatch(c *assembly.Change) bool {
	from := 0
	for _, to := range c.Ends {
		if r, err := commitlog.Decode(c.Records[from:to]); err == nil && string(r.Topic) == names.BatchTopic {
			return true
		}
		from = to
	}
	return false
}

// proposeBatch returns once the store has the batch's consumer offsets. Until then replicateOffsets must wait, because it
// would send the older ones.
func (t *Term) proposeBatch(c *assembly.Change, e *edit) error {
	t.sending.RLock()
	defer t.sending.RUnlock()
	if err := t.proposer.propose(c, e); err != nil {
		return err
	}
	last := c.Results[len(c.Results)-1]
	_ = t.store.WaitDispatched(t.kept, last.PhysicalOffset+int64(last.Size)) // the batch is stored either way
	return nil
}

// appendBatchOffsets appends the consumer offsets that the trailer of a batch sets, and last the one that marks the trailer as applied.
func appendBatchOffsets(list []progress.Offset, r *commitlog.Record) ([]progress.Offset, error) {
	trailer, err := batchlog.DecodeTrailer(r.Body)
	for _, o := range trailer.Offsets {
		list = append(list, progress.Offset{Topic: o.Topic, Group: o.Group, QueueID: o.QueueID, Offset: o.Offset})
	}
	mark := progress.Offset{Topic: names.BatchTopic, Group: names.BatchGroup, QueueID: r.QueueID, Offset: r.QueueOffset + 1}
	return append(list, mark), err
}

// isRemoval reports whether a trailer removes an offset, as the deletion of a topic does.
func isRemoval(p progress.Offset) bool { return p.Offset < 0 }
