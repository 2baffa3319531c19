package replicated

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// kindBatches is the kind of atomic batches. A leader that did not know them would forget their offsets and ids.
const kindBatches = "atomic batches"

// proposeBatch returns once the store has the batch's consumer offsets. Until then replicateOffsets must wait, because it
// would send the older ones.
func (t *Term) proposeBatch(c *assembly.Change, e *edit) error {
	t.sending.RLock()
	defer t.sending.RUnlock()
	if err := t.proposer.propose(c, e); err != nil {
		return err
	}
	last := c.Results[len(c.Results)-1]
	_ = t.Store().WaitDispatched(t.kept, last.PhysicalOffset+int64(last.Size)) // the batch is stored either way
	return nil
}

// appendBatchOffsets appends the consumer offsets that the trailer of a batch sets, and last the one that marks the trailer as applied.
func appendBatchOffsets(list []assembly.ConsumerProgress, r *commitlog.Record) ([]assembly.ConsumerProgress, error) {
	trailer, err := batchlog.DecodeTrailer(r.Body)
	for _, o := range trailer.Offsets {
		list = append(list, assembly.ConsumerProgress{Topic: o.Topic, Group: o.Group, QueueID: o.QueueID, Offset: o.Offset})
	}
	mark := assembly.ConsumerProgress{Topic: names.BatchTopic, Group: names.BatchGroup, QueueID: r.QueueID, Offset: r.QueueOffset + 1}
	return append(list, mark), err
}

// isRemoval reports whether a trailer removes an offset, as the deletion of a topic does.
func isRemoval(p assembly.ConsumerProgress) bool { return p.Offset < 0 }
