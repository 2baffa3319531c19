package recovery

import (
	"fmt"

	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/text/kinds"
)

// No checksum covers the queue offset of an unsealed record. A wrong one must not hide the other messages of the queue.

// putAtEnd appends a unit with an implausible queue offset, so that its message can be read. RocketMQ does the same.
func (s *queueSink) putAtEnd(q *consumequeue.Queue, p derive.Placement) error {
	_, end := q.Bounds()
	if p.Unit.PhysicalOffset < q.MaxPhysical() {
		return nil // already dispatched
	}
	s.warn(Warning{Kind: kinds.Hole, File: derive.CommitLogDir, Offset: p.Unit.PhysicalOffset, Text: fmt.Sprintf(
		"the record at %d claims queue offset %d of %s, which ends at %d; it is put there", p.Unit.PhysicalOffset, p.QueueOffset, q.Dir(), end)})
	return q.Append(end, p.Unit)
}

// putBeforeFirst places a record that claims an offset before the start of its queue. If the queue has only one message, either
// record may be wrong. Both then keep their offsets, provided that the log has room for the messages in between.
func (s *queueSink) putBeforeFirst(q *consumequeue.Queue, p derive.Placement) error {
	first, end := q.Bounds()
	at := p.Unit.PhysicalOffset
	if end > first+1 || at < q.MaxPhysical() || !derive.FillerRunFits(first-p.QueueOffset, at, max(at, s.derive.Shape().End)) {
		return s.putAtEnd(q, p)
	}
	only, err := q.Get(first)
	if err != nil {
		return err
	}
	s.warn(Warning{Kind: kinds.Hole, File: derive.CommitLogDir, Offset: at, Text: fmt.Sprintf(
		"the record at %d claims queue offset %d of %s, but the record before it claims %d; both are served", at, p.QueueOffset, q.Dir(), first)})
	if err := q.TruncateAfter(p.QueueOffset); err != nil {
		return err
	}
	if err := s.derive.AppendUnit(q, p.QueueOffset, p.Unit); err != nil {
		return err
	}
	return s.derive.AppendUnit(q, first, only)
}
