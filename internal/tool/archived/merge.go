package archived

import (
	"context"
	"math"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
)

// Log answers questions about the commit log and its consume queues. The queues may be missing, damaged or behind.
type Log interface {
	// Start returns the physical offset at which the log begins.
	Start() int64
	// Predates reports whether a message was stored before the first intact record.
	Predates(*commitlog.Record) bool
	// Unit returns the unit at a queue offset, unless it is missing or a filler.
	Unit(q Name, queueOffset int64) (consumequeue.Unit, bool)
	// Record returns the intact record at a physical offset, or nil. It is valid until the next call.
	Record(physical int64) *Entry
	// OffsetAt returns the queue offset of the first message at or after a physical offset, if the units show it.
	OffsetAt(q Name, physical int64) (int64, bool)
}

// Merge adds archived messages to a walk over the commit log, or to the hits of a search in it. Call Begin before the walk
// starts, Meet for each of its records, End after its last, and Close. The first three report whether to continue.
//
// For each queue, a Merge knows the next queue offset, and takes from the archives whatever the walk jumps over. So each message
// appears once and in queue order, even without consume queues. Memory grows with the number of queues.
type Merge struct {
	Log    Log
	Queues []*Queue
	// From and To are the physical offsets that bound the walk. 0 means no bound.
	From, To int64
	// FromQueueOffset and ToQueueOffset bound what is read of each archive, in the same way.
	FromQueueOffset, ToQueueOffset int64
	// ByTime makes Begin yield in the order of the store time, from Since on, instead of queue by queue.
	ByTime bool
	Since  int64
	// Progress, if not nil, holds the next offsets by [Name.String]. Begin continues there, and Close updates it.
	Progress map[string]int64

	Match func(*commitlog.Record) bool
	// Yield receives a message, or else a read error.
	Yield func(*Entry, error) bool
	// Report receives the damage of archives, as a *mappedfile.CorruptError.
	Report func(error)

	queues  []*mergedQueue
	byTopic map[string]map[int32]*mergedQueue
	stopped bool
}

// mergedQueue is the state of one queue.
type mergedQueue struct {
	*Queue
	next  int64 // the first queue offset that is not dealt with, or unknown
	limit int64 // the first that is not asked for
	end   int64 // of the archives before the walk; a writer's later messages are left to the walk
}

// unknown is the next offset of a queue until the walk meets it. Nothing lies between it and any record.
const unknown = math.MaxInt64

// Begin yields the messages that are older than the log.
func (m *Merge) Begin(ctx context.Context) bool {
	m.byTopic = map[string]map[int32]*mergedQueue{}
	for _, q := range m.Queues {
		if !m.check(ctx, nil) {
			return false
		}
		if err := q.Open(m.Report); !m.check(ctx, err) {
			return false
		}
		mq := m.addQueue(q)
		if m.ByTime {
			continue
		}
		m.scanExpired(ctx, mq, mq.next, func(e *Entry) bool { return m.offer(mq, e) })
		m.save(mq)
		mq.Close() // a later read sees what a writer has copied meanwhile
	}
	if m.ByTime {
		m.interleave(ctx)
	}
	return !m.stopped
}

func (m *Merge) addQueue(q *Queue) *mergedQueue {
	mq := &mergedQueue{Queue: q, limit: math.MaxInt64}
	mq.end = q.End()
	next, known := m.Progress[q.String()]
	if !known && m.From > 0 {
		if next, known = m.Log.OffsetAt(q.Name, m.From); !known {
			next = unknown
		}
	}
	mq.next = max(next, m.FromQueueOffset, 0)
	if m.ToQueueOffset > 0 {
		mq.limit = m.ToQueueOffset
	}
	if m.To > 0 {
		if at, known := m.Log.OffsetAt(q.Name, m.To); known {
			mq.limit = min(mq.limit, at)
		} else {
			mq.end = 0
		}
	}
	if m.byTopic[q.Topic] == nil {
		m.byTopic[q.Topic] = map[int32]*mergedQueue{}
	}
	m.byTopic[q.Topic][q.QueueID] = mq
	m.queues = append(m.queues, mq)
	return mq
}

// scanExpired visits the messages from a queue offset on, up to the first that the log may have.
func (m *Merge) scanExpired(ctx context.Context, mq *mergedQueue, from int64, visit func(*Entry) bool) {
	m.scan(ctx, mq, from, mq.limit, func(e *Entry) bool {
		u, queued := m.Log.Unit(mq.Name, e.QueueOffset)
		switch {
		case queued && u.PhysicalOffset < m.Log.Start() && m.precedesLog(mq, e):
		case !e.decoded():
			if !queued {
				m.Report(e.Err)
			}
			return !queued
		case !m.Log.Predates(&e.Record), queued && m.copyInLog(mq, e) != nil: // a clock may have gone back
			return false
		}
		return visit(e)
	})
}

// precedesLog confirms a unit that points before the log. One damaged unit must not make a message appear twice.
func (m *Merge) precedesLog(mq *mergedQueue, e *Entry) bool {
	if !e.decoded() || m.Log.Predates(&e.Record) {
		return true
	}
	u, ok := m.Log.Unit(mq.Name, e.QueueOffset+1)
	return ok && u.PhysicalOffset < m.Log.Start()
}

// copyInLog returns the log's intact copy of an archived message, if a unit leads to it. RocketMQ begins a topic that is made
// again at offset 0, so the place alone does not decide.
func (m *Merge) copyInLog(mq *mergedQueue, e *Entry) *Entry {
	u, ok := m.Log.Unit(mq.Name, e.QueueOffset)
	if !ok {
		return nil
	}
	c := m.Log.Record(u.PhysicalOffset)
	if c == nil {
		return nil
	}
	samePlace := m.queueOf(&c.Record) == mq && c.QueueOffset == e.QueueOffset
	otherMessage := e.decoded() && c.StoreTimestamp != e.StoreTimestamp
	if !samePlace || otherMessage {
		return nil
	}
	return c
}

func (m *Merge) queueOf(r *commitlog.Record) *mergedQueue {
	return m.byTopic[string(r.Topic)][r.QueueID]
}

// Meet yields the messages that a record's queue has before it, and then calls pass for the record itself. If the record is damaged
// and an archive has an intact copy, Meet yields that instead.
func (m *Merge) Meet(ctx context.Context, r *commitlog.Record, damaged bool, pass func() bool) bool {
	mq, at := m.queueOf(r), r.QueueOffset
	if mq == nil || !r.SysFlag.Queued() || at < 0 || at >= unknown-1 {
		return pass()
	}
	if mq.next == unknown {
		mq.next = max(at, m.FromQueueOffset)
	}
	if damaged {
		archived, intact := m.findCopy(ctx, mq, at, r.StoreTimestamp)
		if intact {
			m.fill(ctx, mq, at+1, r.PhysicalOffset)
			return !m.stopped
		}
		if !archived { // its queue offset may be wrong too
			return !m.stopped && pass()
		}
	}
	inOrder := mq.next >= at || m.fill(ctx, mq, at, r.PhysicalOffset)
	if m.stopped || !pass() {
		return false
	}
	if inOrder {
		mq.next = max(mq.next, at+1)
	}
	return true
}

func (m *Merge) findCopy(ctx context.Context, mq *mergedQueue, at, storeTime int64) (archived, intact bool) {
	m.scan(ctx, mq, at, at+1, func(e *Entry) bool {
		archived = e.StoreTimestamp == storeTime
		intact = archived && e.Err == nil
		return false
	})
	return archived, intact
}

// fill yields the messages below a queue offset, while the walk stands at a physical offset. It returns false at a message that
// the walk has yet to meet: no CRC covers a record's queue offset, so a jump may be damage.
func (m *Merge) fill(ctx context.Context, mq *mergedQueue, to, physical int64) (inOrder bool) {
	inOrder = true
	m.scan(ctx, mq, mq.next, to, func(e *Entry) bool {
		if e.decoded() && !m.Match(&e.Record) {
			return m.offer(mq, e)
		}
		switch c := m.copyInLog(mq, e); {
		case c == nil:
			if u, ok := m.Log.Unit(mq.Name, e.QueueOffset); !ok || u.PhysicalOffset != physical || m.Log.Record(physical) == nil {
				return m.offer(mq, e)
			}
			mq.next = e.QueueOffset + 1 // the record at which the walk stands, with another queue offset
		case c.PhysicalOffset > physical:
			inOrder = false
		case c.PhysicalOffset >= m.From: // a search has missed it
			return m.offer(mq, c)
		}
		return inOrder
	})
	return inOrder
}

// End yields the messages that the log has lost at its end.
func (m *Merge) End(ctx context.Context) bool {
	for _, mq := range m.queues {
		m.fill(ctx, mq, mq.end, math.MaxInt64)
		mq.Close()
	}
	return !m.stopped
}

// Close closes the archives and updates Progress.
func (m *Merge) Close() {
	for _, q := range m.Queues {
		q.Close()
	}
	for _, mq := range m.queues {
		m.save(mq)
	}
}

func (m *Merge) save(mq *mergedQueue) {
	if m.Progress != nil && mq.next != unknown {
		m.Progress[mq.String()] = max(m.Progress[mq.String()], mq.next)
	}
}

// offer yields a message if it matches.
func (m *Merge) offer(mq *mergedQueue, e *Entry) bool {
	if e.Err != nil {
		m.Report(e.Err)
	}
	if m.stopped = e.decoded() && m.Match(&e.Record) && !m.Yield(e, nil); !m.stopped {
		mq.next = e.QueueOffset + 1
	}
	return !m.stopped
}

func (m *Merge) scan(ctx context.Context, mq *mergedQueue, from, to int64, visit func(*Entry) bool) {
	if to = min(to, mq.limit); from >= to || m.stopped {
		return
	}
	if !mq.opened && !m.check(ctx, mq.Open(func(error) {})) { // Begin has reported the damage
		return
	}
	err := mq.Scan(from, to, func(e *Entry) bool { return ctx.Err() == nil && visit(e) })
	m.check(ctx, err)
}

// check yields an error, or that of ctx, and reports whether to continue.
func (m *Merge) check(ctx context.Context, err error) bool {
	switch {
	case m.stopped:
	case ctx.Err() != nil:
		m.stopped = true
		m.Yield(nil, ctx.Err())
	case err != nil:
		m.stopped = !m.Yield(nil, err)
	}
	return !m.stopped
}
