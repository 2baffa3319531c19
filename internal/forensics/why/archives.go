package why

import (
	"context"
	"path"

	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/forensics/read"
	"github.com/rocketstore/rocketstore/internal/tool/archived"
)

// checkPlace checks what leads consumers to a record: an archive, or its queue unit.
func (w *tracer) checkPlace(ctx context.Context, r *read.LogRecord) error {
	if w.archives.IsCompacted(string(r.Topic)) && compactlog.Key(&r.Record) == nil {
		return w.stepAt(r, "compaction", StepBroken, "the topic is compacted, and the message has no key: it is never delivered")
	}
	if err := w.checkCompaction(string(r.Topic), r.QueueID, r.QueueOffset); err != nil {
		return err
	}
	if r.Archive != "" {
		return w.stepAt(r, r.Archive, StepOK, "the commit log has no intact copy, but %s keeps it", archived.Title(r.Archive))
	}
	return w.checkUnit(ctx, r)
}

// mayBeUndone reports whether a delivery is no proof that a message has stopped waiting. An archive may keep the copy of a delivery
// that a cut has taken back.
func (w *tracer) mayBeUndone(delivery *read.LogRecord) bool {
	return delivery.Archive != "" && !w.isRequested(delivery)
}

// checkCompaction stops at a queue offset that the compaction log passes over.
func (w *tracer) checkCompaction(topic string, queueID int32, queueOffset int64) error {
	q := w.archives.Queue(topic, queueID)
	if q == nil {
		return nil
	}
	if err := q.Open(func(error) {}); err != nil { // the search has reported the damage
		return err
	}
	if gone, err := q.Compacted(queueOffset); !gone || err != nil {
		return err
	}
	return w.step("compaction", StepBroken, path.Join(compactlog.LogRoot, q.String()), 0,
		"the compaction log does not keep it, so it is not delivered any more: a round drops a message once its key is replaced or deleted")
}

// countBefore returns the number of messages between a group's offset and r. checkCompaction has opened the archives of r.
func (w *tracer) countBefore(ctx context.Context, r *read.LogRecord, next int64) int64 {
	q := w.archives.Queue(string(r.Topic), r.QueueID)
	if q == nil {
		next = max(next, w.removals.Floors(string(r.Topic))[r.QueueID])
		src := w.dir.Source()
		defer src.Close()
		n := r.QueueOffset - next
		for range src.Queue(string(r.Topic), r.QueueID).Fillers(next, r.QueueOffset) {
			n--
		}
		return n
	}
	next = min(r.QueueOffset, max(next, w.removals.ArchivedFrom(q.Name), q.Parts()[0].First))
	gaps, _ := q.Gaps(ctx, []int64{next, r.QueueOffset}) // without them, the count is an upper bound
	return r.QueueOffset - next - (gaps[next] - gaps[r.QueueOffset])
}
