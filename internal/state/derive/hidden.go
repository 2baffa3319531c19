package derive

import (
	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/ages"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Hidden judges the whole records after a blank, where no reader finds them. RocketMQ does not zero what it cuts, so they may be
// left over. Otherwise the blank is damage. The zero value is ready for use.
type Hidden struct {
	Records int64
	queues  map[names.Queue]*hiddenQueue
	open    int // queues whose continuation is not known
}

type hiddenQueue struct {
	first, last int64 // queue offsets of the hidden records
	next        int64 // queue offset of the first record in a later segment
	continued   bool
}

// Add counts a record, unless it is older than the last record before the blank. It reports whether the record counts.
func (h *Hidden) Add(r *commitlog.Record, lastTime int64) bool {
	if ages.Earlier(r.StoreTimestamp, lastTime) {
		return false
	}
	h.Records++
	if !r.SysFlag.Queued() {
		return true
	}
	k := names.Queue{Topic: string(r.Topic), ID: r.QueueID}
	if q := h.queues[k]; q != nil {
		q.first, q.last = min(q.first, r.QueueOffset), max(q.last, r.QueueOffset)
		return true
	}
	if h.queues == nil {
		h.queues = make(map[names.Queue]*hiddenQueue)
	}
	h.queues[k], h.open = &hiddenQueue{first: r.QueueOffset, last: r.QueueOffset}, h.open+1
	return true
}

// Continue takes the queue offsets of the records in later segments, in order. It reports whether more of them can change a verdict.
func (h *Hidden) Continue(k names.Queue, offset int64) (more bool) {
	if q := h.queues[k]; q != nil && !q.continued {
		q.next, q.continued, h.open = offset, true, h.open-1
	}
	return h.open > 0
}

// BlankIsFalse reports whether the records were part of the log: the blank states a wrong length, or a queue continues right
// after their offsets.
func (h *Hidden) BlankIsFalse(wrongLength bool) bool {
	for _, q := range h.queues {
		if q.continued && q.next == q.last+1 {
			return true
		}
	}
	return wrongLength && h.Records > 0
}

// Stale reports whether later records reuse all queue offsets of the hidden records.
func (h *Hidden) Stale() bool {
	for _, q := range h.queues {
		if !q.continued || q.next > q.first {
			return false
		}
	}
	return true
}
