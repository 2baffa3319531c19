package board

import (
	"cmp"
	"container/heap"
	"math"
	"strconv"
	"strings"
)

// There is one rule for order: a job waits while an older unfinished job has the same key.
//
// The jobs of a key form a line. A job's age is its rank, which comes from its original message and is stored in each copy. So it
// does not matter where the job's record lies. Two things could hide an older job:
//
//   - It is an unread retry copy. So an ordered group reads all of its copies before it hands anything out; see ../lineup.go.
//   - It is an unread message of the topic. So a line is "ahead", and waits, until the group has read up to its oldest job.
//
// For example, key A has the messages 3 and 8 of a queue that ends at 10. Message 3 becomes a dead letter and is redriven. The copy
// gets a rank just before offset 10. It waits until the group has read 8 and 9, and until 8 is finished. If message 10 has key A,
// it then waits for the copy.
//
// A line has one job out at a time, even if an older one turns up meanwhile. Only a run has more; see ../runs.go.

// Rank orders the jobs of a key.
type Rank struct {
	place int64 // queue offset in the topic; -1 for a copy that does not name its original
	tie   int32 // orders the jobs with the same place
}

// lastTie is the tie of the message that has the queue offset. Letters that were redriven to that place come before it.
const lastTie = math.MaxInt32

// RankOf returns the rank of the message at a queue offset of the topic.
func RankOf(offset int64) Rank { return Rank{offset, lastTie} }

// IsOfMessage reports whether a rank follows from the queue offset of a message, so that a copy need not store it.
func (r Rank) IsOfMessage() bool { return r.tie == lastTie }

// RankAt returns the rank of a copy that comes before the message at a place. number counts such copies.
func RankAt(place, number int64) Rank { return Rank{place, int32(number % lastTie)} }

func (r Rank) compare(o Rank) int {
	return cmp.Or(cmp.Compare(r.place, o.place), cmp.Compare(r.tie, o.tie))
}

type byRank struct{}

func (byRank) less(a, b *Job) bool {
	return cmp.Or(a.Rank().compare(b.Rank()), cmp.Compare(a.Physical, b.Physical)) < 0
}

// lineKey names a key of a queue. Two keys with the same hash would share a line, which costs parallelism but not order.
type lineKey struct {
	queueID int64
	hash    uint64 // 0 if the queue itself is the key
}

// Line holds the unfinished jobs of one key.
type Line struct {
	key     lineKey
	Origin  *Queue // the topic's queue
	Waiting jobHeap[byRank]
	jobs    int       // in all states
	Out     int       // those in the states of that name
	listed  bool      // it is in Origin.Free
	aheadAt int64     // the place of its last entry in Origin.ahead, or 0
	Lazy    []LazyAck // see acks.go
}

// lineTable holds the lines that have a job or a lazy acknowledgement.
type lineTable struct {
	byKey   map[lineKey]*Line
	most    int // see shrunk
	Waiting int // jobs, in all lines
	spares  []*Line
	Acked   []LazyAck // see acks.go
}

// LineOf returns the line of a key, which it adds if needed. The caller must then join it.
func (t *lineTable) LineOf(origin *Queue, hash uint64) *Line {
	key := lineKey{int64(origin.ID), hash}
	l := t.byKey[key]
	if l != nil {
		return l
	}
	if last := len(t.spares) - 1; last >= 0 {
		l, t.spares = t.spares[last], t.spares[:last]
	} else {
		l = new(Line)
	}
	*l = Line{key: key, Origin: origin, Waiting: l.Waiting, Lazy: l.Lazy}
	if t.byKey == nil {
		t.byKey = map[lineKey]*Line{}
	}
	t.byKey[key] = l
	t.most = max(t.most, len(t.byKey))
	return l
}

// OfQueue returns the line whose key is a queue itself, or nil.
func (t *lineTable) OfQueue(origin *Queue) *Line {
	return t.byKey[lineKey{queueID: int64(origin.ID)}]
}

// HasJobsOf reports whether the line whose key is a queue itself has a job.
func (t *lineTable) HasJobsOf(origin *Queue) bool {
	l := t.OfQueue(origin)
	return l != nil && l.jobs > 0
}

// Shrink gives the memory of finished lines back.
func (t *lineTable) Shrink() { t.byKey = shrunk(t.byKey, &t.most) }

// dropIdle forgets a line if nothing needs it.
func (t *lineTable) dropIdle(l *Line) {
	if l.jobs > 0 || len(l.Lazy) > 0 || t.byKey[l.key] != l {
		return
	}
	delete(t.byKey, l.key)
	if !l.listed && len(t.spares) < maxSpares {
		t.spares = append(t.spares, l)
	}
}

// Admits reports whether a job of some rank may start, if it is not in the line yet. run is the number of the line's jobs that the
// same answer holds. The line may be nil.
func (l *Line) Admits(r Rank, run int) bool {
	if l == nil {
		return true
	}
	isOldest := len(l.Waiting) == 0 || r.compare(l.Waiting[0].Rank()) < 0
	return l.Out == run && isOldest
}

// Join gives a job without a key its line and its rank.
func (b *Board) Join(j *Job, l *Line, r Rank) {
	j.Line, j.Place, j.tie = l, r.place, r.tie
	l.jobs++
	if out.Has(j.State) {
		l.Out++
	} else if j.State == Waiting {
		b.enqueue(j)
	}
}

// offer tells the receivers about a line in which a job may start.
func (b *Board) offer(l *Line) {
	switch {
	case l.Out > 0:
	case len(l.Waiting) > 0:
		if !l.listed {
			l.listed = true
			l.Origin.Free.Push(l)
		}
		b.Alert(l.Origin)
	case l.key.hash == 0: // the queue's next message waits for the line
		b.Alert(l.Origin)
	}
}

// NextInLine returns a job from a queue's keys that may start, or nil. The queue ends at end. The same job is returned until it
// leaves the state waiting.
func (b *Board) NextInLine(gq *Queue, end int64) *Job {
	for len(gq.ahead) > 0 && !gq.IsUnread(gq.ahead[0].place, end) {
		reached := heap.Pop(&gq.ahead).(aheadLine)
		reached.aheadAt = 0
		b.offer(reached.Line)
	}
	for gq.Free.Len() > 0 {
		l := gq.Free.First()
		if l.Out == 0 && len(l.Waiting) > 0 {
			oldest := l.Waiting[0]
			if !gq.IsUnread(oldest.Place, end) {
				return oldest
			}
			l.setAhead(oldest.Place)
		}
		l.listed = false
		gq.Free.Pop()
	}
	return nil
}

// DropBusyLine takes the first of the free lines from that list if it has a job out. It then joins the end when it is free again.
func (gq *Queue) DropBusyLine() {
	if gq.Free.Len() > 0 && gq.Free.First().Out > 0 {
		gq.Free.Pop().listed = false
	}
}

// IsUnread reports whether the group has yet to read a message before a place, in a queue that ends at end.
func (gq *Queue) IsUnread(place, end int64) bool { return gq.Next < min(place, end) }

// setAhead lets the line be offered again when the group has read up to a place.
func (l *Line) setAhead(place int64) {
	if l.aheadAt != place { // else it has an entry, from before an older job came and went
		l.aheadAt = place
		heap.Push(&l.Origin.ahead, aheadLine{l, place})
	}
}

// dissolveLines takes all keys away. The waiting jobs become ready.
func (b *Board) dissolveLines() {
	b.Lines = lineTable{}
	for _, gq := range b.Queues {
		gq.Free, gq.ahead, gq.Ready, gq.Overtakers = fifo[*Line]{}, nil, fifo[*Job]{}, nil
		for _, j := range gq.Jobs {
			j.Line = nil
		}
		for _, j := range gq.appendSorted(nil, func(j *Job) bool { return j.State == Waiting }) {
			b.enqueue(j)
		}
	}
}

type aheadLine struct {
	*Line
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

// String returns the value of the property reserved.Rank.
func (r Rank) String() string {
	return strconv.FormatInt(r.place, 10) + " " + strconv.Itoa(int(r.tie))
}

// ParseRank reads a value of the property reserved.Rank.
func ParseRank(text string) (_ Rank, ok bool) {
	first, second, _ := strings.Cut(text, " ")
	place, err := strconv.ParseInt(first, 10, 64)
	if err != nil || place < -1 {
		return Rank{}, false
	}
	tie, err := strconv.ParseInt(second, 10, 32)
	if err != nil || tie < 0 {
		return Rank{}, false
	}
	return Rank{place, int32(tie)}, true
}
