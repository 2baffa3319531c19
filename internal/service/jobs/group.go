package jobs

import (
	"cmp"
	"container/heap"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// groupQueue is one queue as one group reads it. All offsets are queue offsets.
type groupQueue struct {
	pops.QueueKey
	pops.Resets
	topic string
	next  int64          // the first message that was not looked at
	saved int64          // the group's offset in the store's table, or -1
	jobs  map[int64]*job // after a restart, some may be at or after next
	done  map[int64]bool // finished jobs that have a mark
	ready []*job         // to be handed out in place; may list finished jobs

	overtakers []*job // of the last run

	limit         int64 // a mark covers unrecorded jobs before it
	suspect       int64 // a dead process may have worked on the messages before it
	pendingBefore int64 // retention keeps the unread messages before it; see pops.MarkPending
	trimmed       int64 // no job is left before it
	watched       bool
	apart         bool // it has retries that must move to queue 0; see separate.go
	rewound       bool // the offset was set back while the group was closed

	minPop, maxPop int64 // ms: the least time for a new check point, which keeps it apart from old ones, and the greatest so far
}

// floor returns how far the group's offset may go.
func (gq *groupQueue) floor() int64 {
	floor := gq.next
	for at, j := range gq.jobs {
		if len(j.points) == 0 {
			floor = min(floor, at)
		}
	}
	return floor
}

func (gq *groupQueue) dropDoneBefore(offset int64) {
	maps.DeleteFunc(gq.done, func(at int64, _ bool) bool { return at < offset })
}

// job is a message that was handed out and is not finished.
type job struct {
	gq               *groupQueue
	offset, physical int64 // physical is -1 if the message is gone
	since, deadline  int64 // ms
	issued           int64 // ms: the time in its Receipt; 0 if the job was read from the log, -1 if it has none
	points           []*pops.Point
	former           []position // its keys in group.parked
	renewal          *renewal   // or nil
	attemptID        string
	index            int    // in group.timeline, or -1
	origin           int32  // of a retry copy that was read: the queue id of its original
	size             int32  // bytes of the record
	earlier, tries   int32  // attempts with earlier copies, and with this record
	lease            uint32 // changes when a receipt ends

	busy     bool // an edit is being written
	marked   bool // it has a MarkHeld
	recorded bool // the log has its deadline
	slow     bool // it was open at the last tick
	alone    bool // a process has died during its last attempt
	unfit    bool // it is too large for a copy
	adopted  bool // only revive.OrderFile knows its last attempt
	lost     bool // its record is a retry copy that damage has taken
	removed  bool // its message was found to be removed, rather than lost
	refused  bool // its acknowledgement has found no room, and no worker has used its lease since
	failed   bool // its worker has asked for a retry
	finished bool
}

func (j *job) attempt() int { return int(j.earlier) + int(j.tries) }

// appendHeld appends the marks of a job that keeps its place.
func (j *job) appendHeld(marks []pops.Mark, deadline int64) []pops.Mark {
	marks = append(marks, pops.Mark{Kind: pops.MarkHeld, Queue: j.gq.QueueKey, Offset: j.offset, Tries: j.tries, Since: j.since, Deadline: deadline})
	if j.failed {
		marks = append(marks, pops.Mark{Kind: pops.MarkFailed, Queue: j.gq.QueueKey, Offset: j.offset})
	}
	return marks
}

// group is the state of one consumer group in one topic.
type group struct {
	pops.Key
	*Service
	term           context.Context // of its group table
	reading        sync.RWMutex    // held for reading while a round reads the log without mu
	recentlyActive atomic.Bool     // it has changed since the last tick
	woken          atomic.Bool     // the store has changed since the last poll

	mu          sync.Mutex
	queue       *Queue // nil unless the group is open
	groupQueues []*groupQueue
	byKey       map[pops.QueueKey]*groupQueue
	parked      map[position]*job // by the places that receipts may still name
	cursor      int               // index of the queue that is read next
	ranked      []*groupQueue     // groupQueues by falling id; see collectByPriority
	known       int64             // QueuesAdded at the last such round
	lot         int32             // decides whether the next answer goes by priority
	timeline    timeline
	spares      []*job // acknowledged jobs, to be used again
	damage      error  // for the next Receive

	asRead      bool  // it is unchanged since it was read from the log
	diverged    bool  // it is closed, and the log may say something else; see groupToOpen
	unlogged    bool  // an offset has moved without a batch
	unclean     bool  // the log had limits when it was read
	announcedAt int64 // physical offset of the last MarkLimit, or -1
	unmerged    bool  // some of its queues are apart; guarded by the turn
	worked      bool  // it has been open
	takenOver   int64 // the sum of the ends of its pull retry queues, when it last took their retries
	listed      listed

	moving  reserve.Use   // while retention moves jobs: how much of the reserve that may take
	written int64         // physical offset after the last stored edit
	writes  int           // edits in progress
	pauses  int           // while it is not 0, users start no edits
	changed chan struct{} // closed when an edit or a pause ends; nil without waiters
}

func (s *Service) newGroup(k pops.Key) *group {
	g := &group{Key: k, Service: s, byKey: map[pops.QueueKey]*groupQueue{}, parked: map[position]*job{}, announcedAt: -1}
	g.groupQueue(pops.QueueKey{From: pops.FromRetry})
	g.groupQueue(pops.QueueKey{From: pops.FromRetryV2})
	g.findSeparateRetries()
	return g
}

// groupQueue returns one of the group's queues, which it adds if needed.
func (g *group) groupQueue(k pops.QueueKey) *groupQueue {
	gq := g.byKey[k]
	if gq == nil {
		gq = &groupQueue{QueueKey: k, topic: g.TopicOf(k.From), jobs: map[int64]*job{}, done: map[int64]bool{}}
		g.seek(gq, g.storedOffset(gq))
		g.byKey[k] = gq
		g.groupQueues = append(g.groupQueues, gq)
	}
	return gq
}

// storedOffset returns the group's offset in the store's table, or -1.
func (g *group) storedOffset(gq *groupQueue) int64 {
	if at, ok := g.store.Progress().Offset(gq.topic, g.Name, gq.ID); ok && at >= 0 {
		return at
	}
	return -1
}

// seek makes the group continue in a queue at a stored offset, or at the queue's end if that is lower.
func (g *group) seek(gq *groupQueue, saved int64) {
	g.markChanged()
	gq.saved, gq.next = saved, max(gq.Ended, pops.Resume(g.source(), gq.topic, gq.ID, saved))
	gq.limit, gq.suspect = gq.next+window, gq.next+window
}

// job returns the job at a queue offset, which it adds if needed. A new job is neither scheduled nor ready.
func (gq *groupQueue) job(offset int64) *job {
	j := gq.jobs[offset]
	if j == nil {
		j = &job{gq: gq, offset: offset, index: -1}
		gq.jobs[offset] = j
	}
	return j
}

// maxSpares limits group.spares.
const maxSpares = 1024

// newJob is groupQueue.job for an offset without a job. It saves an allocation.
func (g *group) newJob(gq *groupQueue, offset int64) *job {
	last := len(g.spares) - 1
	if last < 0 {
		return gq.job(offset)
	}
	j := g.spares[last]
	*j = job{gq: gq, offset: offset, index: -1, lease: j.lease}
	g.spares = g.spares[:last]
	gq.jobs[offset] = j
	return j
}

func (g *group) schedule(j *job, deadline int64) {
	g.markChanged()
	j.deadline = deadline
	if j.index < 0 {
		heap.Push(&g.timeline, j)
	} else {
		heap.Fix(&g.timeline, j.index)
	}
}

// unschedule also ends the job's receipt.
func (g *group) unschedule(j *job) {
	g.markChanged()
	j.lease++
	if j.index >= 0 {
		heap.Remove(&g.timeline, j.index)
	}
}

// release lets a job be handed out again in place.
func (g *group) release(j *job) {
	g.unschedule(j)
	j.gq.ready = append(j.gq.ready, j)
	g.queue.wake()
}

func (g *group) remove(j *job) {
	g.unschedule(j)
	j.finished = true
	if j.gq.jobs[j.offset] == j {
		delete(j.gq.jobs, j.offset)
	}
	for _, at := range j.former {
		delete(g.parked, at)
	}
	if g.ordered() {
		g.queue.wake()
	}
}

// forgotten reports whether the offsets of a closed group were removed, which deletes the group.
func (g *group) forgotten() bool { return g.queue == nil && !g.unclean && !g.hasOffsets() }

func (g *group) hasOffsets() bool {
	return slices.ContainsFunc([]pops.From{pops.FromTopic, pops.FromRetry, pops.FromRetryV2}, func(from pops.From) bool {
		return g.store.Progress().GroupOffsets(g.TopicOf(from), g.Name) != nil
	})
}

// hasLimits reports whether the log has a pops.MarkLimit of the group that no pops.MarkClosed has ended.
func (g *group) hasLimits() bool { return g.unclean || g.announcedAt >= 0 }

func (g *group) hasJobs() bool {
	return slices.ContainsFunc(g.groupQueues, func(gq *groupQueue) bool { return len(gq.jobs) > 0 })
}

// works reports whether the group has used jobs. Cursors and pull consumers have a group too, once they are reset.
func (g *group) works() bool { return g.worked || g.hasJobs() || g.hasRetryQueue(g.Key) }

func (g *group) ordered() bool { return g.queue != nil && g.queue.config.Ordered }

// staysInPlace reports whether a job keeps its place in the queue when it comes again.
func (g *group) staysInPlace(j *job) bool {
	if len(j.points) > 0 || j.lost {
		return false
	}
	return g.queue == nil || g.ordered()
}

// selectJobs returns the matching jobs, by queue and offset.
func (g *group) selectJobs(match func(*job) bool) (found []*job) {
	for _, gq := range g.groupQueues {
		from := len(found)
		for _, j := range gq.jobs {
			if match(j) {
				found = append(found, j)
			}
		}
		slices.SortFunc(found[from:], func(a, b *job) int { return cmp.Compare(a.offset, b.offset) })
	}
	return found
}

// await releases mu until an edit or a pause ends.
func (g *group) await(ctx context.Context) error {
	if g.changed == nil {
		g.changed = make(chan struct{})
	}
	changed := g.changed
	g.mu.Unlock()
	defer g.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (g *group) awaitReads() {
	g.reading.Lock()
	defer g.reading.Unlock()
}

func (g *group) broadcast() {
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

func (g *group) resume() {
	g.pauses--
	g.broadcast()
}

// exclusively calls f with mu held, while nobody else edits the group or receives from it. Unless f only reads, the caller
// holds the turn.
func (g *group) exclusively(ctx context.Context, f func() error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pauses++
	defer g.resume()
	for g.writes > 0 {
		if err := g.await(ctx); err != nil {
			return err
		}
	}
	return f()
}

// timeline is a heap of jobs by deadline.
type timeline []*job

func (t timeline) Len() int { return len(t) }

func (t timeline) Less(a, b int) bool {
	return t[a].deadline < t[b].deadline || t[a].deadline == t[b].deadline && t[a].physical < t[b].physical
}

func (t timeline) Swap(a, b int) {
	t[a], t[b] = t[b], t[a]
	t[a].index, t[b].index = a, b
}

func (t *timeline) Push(x any) {
	j := x.(*job)
	j.index, *t = len(*t), append(*t, j)
}

func (t *timeline) Pop() any {
	last := len(*t) - 1
	j := (*t)[last]
	(*t)[last], j.index = nil, -1
	*t = (*t)[:last]
	return j
}

// spins is how often lockSoon tries before it sleeps. That takes about as long as one round holds the lock.
const spins = 10000

// lockSoon takes mu. A sync.Mutex puts its caller to sleep at once while other workers are runnable, and many workers then
// share one processor.
func (g *group) lockSoon() {
	for range spins {
		if g.mu.TryLock() {
			return
		}
	}
	g.mu.Lock()
}
