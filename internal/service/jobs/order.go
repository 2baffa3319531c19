package jobs

import (
	"cmp"
	"container/heap"
	"math"
)

// There is one rule for order: a job waits while an older unfinished job has the same key.
//
// The jobs of a key form a line. A job's age is its rank, which comes from its original message and is stored in each copy. So it
// does not matter where the job's record lies, or in which order retention moves records. Two things could hide an older job:
//
//   - It is an unread retry copy. So an ordered group reads all of its copies before it hands anything out; see lineup.go.
//   - It is an unread message of the topic. So a line is "ahead", and waits, until the group has read up to its oldest job.
//
// For example, key A has the messages 3 and 8 of a queue that ends at 10. Message 3 becomes a dead letter and is redriven. The copy
// gets a rank just before offset 10. It waits until the group has read 8 and 9, and until 8 is finished. If message 10 has key A,
// it then waits for the copy.
//
// A line has one job out at a time, even if an older one turns up meanwhile. Only a run has more; see runs.go.

// rank orders the jobs of a key.
type rank struct {
	place int64 // queue offset in the topic; -1 for a copy that does not name its original
	tie   int32 // orders the jobs with the same place
}

// lastTie is the tie of the message that has the queue offset. Letters that were redriven to that place come before it.
const lastTie = math.MaxInt32

// rankAt returns the rank of a copy that comes before the message at a place. number counts such copies.
func rankAt(place, number int64) rank { return rank{place, int32(number % lastTie)} }

func (r rank) compare(o rank) int {
	return cmp.Or(cmp.Compare(r.place, o.place), cmp.Compare(r.tie, o.tie))
}

type byRank struct{}

func (byRank) less(a, b *job) bool {
	return cmp.Or(a.rank().compare(b.rank()), cmp.Compare(a.physical, b.physical)) < 0
}

// lineKey names a key of a queue. Two keys with the same hash would share a line, which costs parallelism but not order.
type lineKey struct {
	queueID int64
	hash    uint64 // 0 if the queue itself is the key
}

// line holds the unfinished jobs of one key.
type line struct {
	key     lineKey
	origin  *groupQueue // the topic's queue
	waiting jobHeap[byRank]
	jobs    int       // in all states
	out     int       // those in the states of that name
	listed  bool      // it is in origin.free
	aheadAt int64     // the place of its last entry in origin.ahead, or 0
	lazy    []lazyAck // see acks.go
}

// lineTable holds the lines that have a job or a lazy acknowledgement.
type lineTable struct {
	byKey   map[lineKey]*line
	most    int // see shrunk
	waiting int // jobs, in all lines
	spares  []*line
	acked   []lazyAck // see acks.go
}

// lineOf returns the line of a key, which it adds if needed. The caller must then join it.
func (t *lineTable) lineOf(origin *groupQueue, hash uint64) *line {
	key := lineKey{int64(origin.ID), hash}
	l := t.byKey[key]
	if l != nil {
		return l
	}
	if last := len(t.spares) - 1; last >= 0 {
		l, t.spares = t.spares[last], t.spares[:last]
	} else {
		l = new(line)
	}
	*l = line{key: key, origin: origin, waiting: l.waiting, lazy: l.lazy}
	if t.byKey == nil {
		t.byKey = map[lineKey]*line{}
	}
	t.byKey[key] = l
	t.most = max(t.most, len(t.byKey))
	return l
}

// ofQueue returns the line whose key is a queue itself, or nil.
func (t *lineTable) ofQueue(origin *groupQueue) *line {
	return t.byKey[lineKey{queueID: int64(origin.ID)}]
}

// dropIdle forgets a line if nothing needs it.
func (t *lineTable) dropIdle(l *line) {
	if l.jobs > 0 || len(l.lazy) > 0 || t.byKey[l.key] != l {
		return
	}
	delete(t.byKey, l.key)
	if !l.listed && len(t.spares) < maxSpares {
		t.spares = append(t.spares, l)
	}
}

// admits reports whether a job of some rank may start, if it is not in the line yet. run is the number of the line's jobs that the
// same answer holds. The line may be nil.
func (l *line) admits(r rank, run int) bool {
	if l == nil {
		return true
	}
	isOldest := len(l.waiting) == 0 || r.compare(l.waiting[0].rank()) < 0
	return l.out == run && isOldest
}

// join gives a job without a key its line and its rank.
func (b *board) join(j *job, l *line, r rank) {
	j.line, j.place, j.tie = l, r.place, r.tie
	l.jobs++
	if out.has(j.state) {
		l.out++
	} else if j.state == waiting {
		b.enqueue(j)
	}
}

// offer tells the receivers about a line in which a job may start.
func (b *board) offer(l *line) {
	switch {
	case l.out > 0:
	case len(l.waiting) > 0:
		if !l.listed {
			l.listed = true
			l.origin.free.push(l)
		}
		b.alert(l.origin)
	case l.key.hash == 0: // the queue's next message waits for the line
		b.alert(l.origin)
	}
}

// nextInLine returns a job from a queue's keys that may start, or nil. The queue ends at end. The same job is returned until it
// leaves the state waiting.
func (b *board) nextInLine(gq *groupQueue, end int64) *job {
	for len(gq.ahead) > 0 && !gq.isUnread(gq.ahead[0].place, end) {
		reached := heap.Pop(&gq.ahead).(aheadLine)
		reached.aheadAt = 0
		b.offer(reached.line)
	}
	for gq.free.len() > 0 {
		l := gq.free.first()
		if l.out == 0 && len(l.waiting) > 0 {
			oldest := l.waiting[0]
			if !gq.isUnread(oldest.place, end) {
				return oldest
			}
			l.setAhead(oldest.place)
		}
		l.listed = false
		gq.free.pop()
	}
	return nil
}

// dropBusyLine takes the first of the free lines from that list if it has a job out. It then joins the end when it is free again.
func (gq *groupQueue) dropBusyLine() {
	if gq.free.len() > 0 && gq.free.first().out > 0 {
		gq.free.pop().listed = false
	}
}

// isUnread reports whether the group has yet to read a message before a place, in a queue that ends at end.
func (gq *groupQueue) isUnread(place, end int64) bool { return gq.next < min(place, end) }

// setAhead lets the line be offered again when the group has read up to a place.
func (l *line) setAhead(place int64) {
	if l.aheadAt != place { // else it has an entry, from before an older job came and went
		l.aheadAt = place
		heap.Push(&l.origin.ahead, aheadLine{l, place})
	}
}

// dissolveLines takes all keys away. The waiting jobs become ready.
func (b *board) dissolveLines(queues []*groupQueue) {
	b.lines = lineTable{}
	for _, gq := range queues {
		gq.free, gq.ahead, gq.ready, gq.overtakers = fifo[*line]{}, nil, fifo[*job]{}, nil
		for _, j := range gq.sortedJobs() {
			j.line = nil
			if j.state == waiting {
				b.enqueue(j)
			}
		}
	}
}

type aheadLine struct {
	*line
	place int64
}

// aheadLines is a heap by place.
type aheadLines []aheadLine

func (h aheadLines) Len() int           { return len(h) }
func (h aheadLines) Less(a, b int) bool { return h[a].place < h[b].place }
func (h aheadLines) Swap(a, b int)      { h[a], h[b] = h[b], h[a] }
func (h *aheadLines) Push(x any)        { *h = append(*h, x.(aheadLine)) }

func (h *aheadLines) Pop() any {
	last := len(*h) - 1
	entry := (*h)[last]
	(*h)[last] = aheadLine{}
	*h = (*h)[:last]
	return entry
}
