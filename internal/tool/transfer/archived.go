package transfer

import (
	"bytes"
	"cmp"
	"container/heap"
	"fmt"
	"math"
	"slices"

	"github.com/google/btree"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/internal/state/catalog"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Archived reports whether the record was exported from a compaction log or tiered storage. It then has no physical offset.
func (r *Record) Archived() bool { return r.PhysicalOffset < 0 }

// loggedPlace is the queue offset of a record, and a physical offset after its start.
type loggedPlace struct{ queueOffset, after int64 }

// trackArchived adds the record in a range of the file to the runs of its queue. previous is the queue offset of the record before it.
func (s *Spool) trackArchived(r *Record, from, to, previous int64, logged loggedPlace) {
	key := queueOf(r)
	runs := s.archived[key]
	if len(runs) == 0 || runs[len(runs)-1].to != from || r.QueueOffset <= previous {
		runs = append(runs, run{from: from, order: r.QueueOffset, storeTime: r.StoreTimestamp})
		if logged.queueOffset < r.QueueOffset { // the log has lost it, and a clock may have gone back
			runs[len(runs)-1].after = logged.after
		}
	}
	runs[len(runs)-1].to = to
	s.archived[key] = runs
}

// archivedQueue holds the runs of one queue. The first of them begins with the queue's next record.
type archivedQueue struct {
	runHeap
	key  names.Queue
	last run // begins with the record that was read last; zero before the first
}

func (q *archivedQueue) before(other *archivedQueue) bool {
	return cmp.Or(cmp.Compare(q.runs[0].after, other.runs[0].after), cmp.Compare(q.runs[0].storeTime, other.runs[0].storeTime),
		q.key.Compare(other.key)) < 0
}

// isOlderThan reports whether the queue's next record was stored before a record of the log.
// An export begins with the entries that have outlived their records. They remove none of its messages, whatever the times say.
func (q *archivedQueue) isOlderThan(r *Record) bool {
	next := &q.runs[0]
	isOutlived := catalog.Is(&r.Record) && r.StoreHost.Addr.IsUnspecified() && r.StoreHost.Port == 0 // see outlivedRecord
	if isOutlived && r.inFile < next.from {
		return false
	}
	return next.storeTime < r.StoreTimestamp && next.after <= r.PhysicalOffset
}

// precedesInQueue reports whether the queue's next record must come before r, which belongs to the same queue.
func (q *archivedQueue) precedesInQueue(r *Record) bool {
	return q.Len() > 0 && r.keepsOffset() && q.runs[0].order <= r.QueueOffset
}

// archiveMerge places archived records among those of the log: by queue offset within a queue, and otherwise by store time.
type archiveMerge struct {
	*Spool
	queues        map[names.Queue]*archivedQueue
	waiting       *btree.BTreeG[*archivedQueue]
	yield         func(*Record, error) bool
	record, other Record
	b, otherBytes []byte
}

func (s *Spool) newArchiveMerge(yield func(*Record, error) bool) *archiveMerge {
	m := &archiveMerge{Spool: s, queues: map[names.Queue]*archivedQueue{}, waiting: btree.NewG(16, (*archivedQueue).before), yield: yield}
	for key, runs := range s.archived {
		q := &archivedQueue{runs: slices.Clone(runs), key: key}
		heap.Init(q)
		m.queues[key] = q
		m.waiting.ReplaceOrInsert(q)
	}
	return m
}

// upTo yields the archived records that precede a record of the log, or all if that is nil. It reports whether to continue.
func (m *archiveMerge) upTo(next *Record) bool {
	for m.waiting.Len() > 0 {
		q, _ := m.waiting.Min()
		if next != nil && !q.isOlderThan(next) {
			q = m.queues[queueOf(next)]
			if q == nil || !q.precedesInQueue(next) {
				break
			}
		}
		repeated, err := m.pop(q)
		if err != nil {
			m.yield(nil, fmt.Errorf("read the temporary file: %w", err))
			return false
		}
		m.record.before = math.MaxInt64
		if next != nil {
			m.record.before = next.PhysicalOffset
		}
		alsoInLog := next != nil && sameMessage(&m.record, next)
		if repeated || alsoInLog {
			m.Duplicates++
		} else if !m.yield(&m.record, nil) {
			return false
		}
	}
	return true
}

// pop reads the next record of a queue, and reports whether it repeats the one before.
func (m *archiveMerge) pop(q *archivedQueue) (repeated bool, err error) {
	m.waiting.Delete(q)
	top := &q.runs[0]
	if m.b, err = m.readAt(top.from, m.b, &m.record); err != nil {
		return false, err
	}
	if q.last.to > 0 && q.last.order == top.order {
		if m.otherBytes, err = m.readAt(q.last.from, m.otherBytes, &m.other); err != nil {
			return false, err
		}
		repeated = sameMessage(&m.record, &m.other)
	}
	q.last = *top
	top.from += headerSize + int64(len(m.b))
	if top.from == top.to {
		heap.Pop(q)
	} else {
		m.otherBytes, err = m.readAt(top.from, m.otherBytes, &m.other)
		top.order, top.storeTime = m.other.QueueOffset, m.other.StoreTimestamp
		heap.Fix(q, 0)
	}
	if q.Len() > 0 {
		m.waiting.ReplaceOrInsert(q)
	}
	return repeated, err
}

// sameMessage reports whether two records are copies of one message, wherever each of them lay.
func sameMessage(a, b *Record) bool {
	properties := func(r *Record) []byte {
		if r.hasCRC { // it covers the physical offset
			return r.Properties[:len(r.Properties)-commitlog.PropertyCRCSize]
		}
		return r.Properties
	}
	samePlace := a.QueueOffset == b.QueueOffset && a.QueueID == b.QueueID && bytes.Equal(a.Topic, b.Topic)
	sameTimes := a.StoreTimestamp == b.StoreTimestamp && a.BornTimestamp == b.BornTimestamp
	return samePlace && sameTimes && bytes.Equal(a.Body, b.Body) && bytes.Equal(properties(a), properties(b))
}
