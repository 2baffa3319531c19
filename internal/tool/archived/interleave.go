package archived

import (
	"cmp"
	"context"

	"github.com/google/btree"
)

// The bytes of records that are read ahead for the order by time: of all queues together, and of one.
const (
	aheadOfAll = 16 << 20
	aheadOfOne = 256 << 10
)

// lookahead holds the next expired messages of a queue.
type lookahead struct {
	*mergedQueue
	entries []Entry
	time    int64 // store time of the next message, which entries may lack
	from    int64 // queue offset of the first match that is not in entries, or unknown
	later   int64 // its store time
}

// interleave yields the expired messages of all queues, the oldest first.
func (m *Merge) interleave(ctx context.Context) {
	heads := btree.NewG(16, func(a, b *lookahead) bool { return cmp.Or(cmp.Compare(a.time, b.time), a.Compare(b.Name)) < 0 })
	push := func(h *lookahead) {
		h.time = h.later
		if len(h.entries) > 0 {
			h.time = h.entries[0].StoreTimestamp
		} else if h.from == unknown {
			return
		}
		heads.ReplaceOrInsert(h)
	}
	for _, mq := range m.queues {
		if m.Since > 0 {
			mq.next = max(mq.next, mq.offsetAt(m.Since))
			mq.rest()
		}
		h := &lookahead{mergedQueue: mq, from: mq.next}
		m.readAhead(ctx, h, 0)
		push(h)
	}
	for heads.Len() > 0 && !m.stopped {
		h, _ := heads.DeleteMin()
		if len(h.entries) == 0 {
			m.readAhead(ctx, h, 1+min(aheadOfOne, aheadOfAll/len(m.queues)))
		}
		if len(h.entries) > 0 && !m.stopped {
			m.offer(h.mergedQueue, &h.entries[0])
			h.entries[0], h.entries = Entry{}, h.entries[1:]
		}
		push(h)
	}
}

// readAhead copies the matches that fit into room bytes. If there is any room, it copies at least one.
func (m *Merge) readAhead(ctx context.Context, h *lookahead, room int) {
	from := h.from
	h.from = unknown
	m.scanExpired(ctx, h.mergedQueue, from, func(e *Entry) bool {
		switch {
		case !e.decoded():
			m.Report(e.Err)
		case !m.Match(&e.Record):
		case room <= 0, len(h.entries) > 0 && int(e.Size) > room:
			h.from, h.later = e.QueueOffset, e.StoreTimestamp
			return false
		default:
			kept := *e
			kept.Record = e.Clone()
			h.entries = append(h.entries, kept)
			room -= int(e.Size)
		}
		return true
	})
}
