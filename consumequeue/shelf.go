package consumequeue

import (
	"strings"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/mappedfile"
)

// Unmap frees the mappings and descriptors of a queue that nobody is expected to read. Until its end moves, searches and syncs
// free them again after use. Any goroutine may call it.
func (q *Queue) Unmap() {
	_, end := q.Bounds()
	q.unmappedAt.Store(end)
	q.unmapAgain()
}

func (q *Queue) staysUnmapped() bool {
	at := q.unmappedAt.Load()
	return at > 0 && at == q.max.Load()
}

func (q *Queue) unmapAgain() {
	if !q.staysUnmapped() {
		return
	}
	for _, s := range q.segs.Segments() {
		q.segs.Evict(s.Start)
	}
}

// shelved is all that a table keeps of a queue after [Table.Shelve].
type shelved struct {
	id  int32
	end int64
}

// Shelve frees the memory of a topic's queues, except for their ends. [Table.All] and [Table.Topics] then leave the topic out.
// Any call that names the topic brings its queues back, as new values; the old ones count as [Queue.Removed].
//
// Shelve does nothing and reports false if a queue has files, or has assigned a queue offset past its end. Only the appending
// goroutine may call it, and must hold the lock that protects NextOffset.
func (t *Table) Shelve(topic string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	queues := t.topics[topic]
	if len(queues) == 0 {
		return false
	}
	ends := make([]shelved, 0, len(queues))
	for id, q := range queues {
		end := q.max.Load()
		if q.files || q.overlay != nil || q.dirty.Load() || max(q.next.Load(), q.Reserved()) > end {
			return false
		}
		ends = append(ends, shelved{id, end})
	}
	for _, q := range queues {
		q.removed.Store(true)
		q.shelved.Store(true)
		t.order.Delete(q)
	}
	delete(t.topics, topic)
	t.shelf[strings.Clone(topic)] = ends
	return true
}

// IsShelved reports whether [Table.Shelve] has put a topic away. It does not bring the topic back.
func (t *Table) IsShelved(topic string) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.shelf[topic] != nil
}

// VisitShelved calls visit with the end of each queue that [Table.Shelve] has put away. visit must not use the table.
func (t *Table) VisitShelved(visit func(topic string, id int32, end int64)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for topic, queues := range t.shelf {
		for _, q := range queues {
			visit(topic, q.id, q.end)
		}
	}
}

// unshelve brings the queues of a topic back, if it is shelved. It touches no file, so it cannot fail. The caller holds mu.
func (t *Table) unshelve(topic string) {
	for _, s := range t.shelf[topic] {
		q := t.newQueue(strings.Clone(topic), s.id)
		q.segs, _ = mappedfile.New(t.fsys, q.dir, t.opts.segmentOptions()) // the queue had these options before
		_ = q.Resume(s.end)                                                // and this end
		t.register(q)
	}
	delete(t.shelf, topic)
}

// lookupShelved is [Table.Lookup] for a topic that may be shelved.
func (t *Table) lookupShelved(topic string, id int32) *Queue {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unshelve(topic)
	return t.topics[topic][id]
}

// counter returns the value that assigns the queue's offsets. A put may have found q just before it was shelved.
func (q *Queue) counter() *atomic.Int64 {
	if q.shelved.Load() {
		return q.successorsCounter()
	}
	return &q.next
}

func (q *Queue) successorsCounter() *atomic.Int64 {
	if successor := q.table.lookupShelved(q.topic, q.id); successor != nil {
		return &successor.next
	}
	return &q.next // it was removed since
}
