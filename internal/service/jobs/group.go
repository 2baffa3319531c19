package jobs

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// group is the state of one consumer group in one topic.
type group struct {
	pops.Key
	*Service
	term           context.Context // of its group table
	reading        sync.RWMutex    // held for reading while a round reads the log without mu
	recentlyActive atomic.Bool     // it has changed since the last tick
	woken          atomic.Bool     // the store has changed since the last poll
	manyQueues     atomic.Bool     // it has more than fewQueues
	news           news

	mu sync.Mutex
	board
	queue        *Queue // nil unless the group is open
	order        Order  // Unordered unless the group is open
	groupQueues  []*groupQueue
	byKey        map[pops.QueueKey]*groupQueue
	parked       map[position]*job   // by the places that receipts may still name
	former       map[*job][]position // the keys of parked
	renewed      map[*job]struct{}   // the jobs with a holder; it may list others
	lastErrors   map[*job]string     // those that are newer than the records of their jobs
	copyIndex    *copyIndex          // or nil
	tookReturned bool                // see turns.go
	ranked       []*groupQueue       // groupQueues by falling id; see collectByPriority
	known        int64               // QueuesAdded when it last looked for new queues
	lot          int32               // decides whether the next answer goes by priority
	damage       error               // for the next Receive

	unlined       []*job // of an ordered group: the jobs whose keys are not read yet
	copiedTo      int64  // physical offset after its last retry copies, until a round has looked at them; or 0
	warnedOfCrowd bool   // see isCrowded

	asRead      bool  // it is unchanged since it was read from the log
	diverged    bool  // it is closed, and the log may say something else; see groupToOpen
	unlogged    bool  // an offset has moved without a batch
	unsynced    bool  // an offset has moved by a batch that no save has followed
	unrecorded  bool  // a job was finished in memory since the last RecordFinished
	unclean     bool  // the log had limits when it was read
	announcedAt int64 // physical offset of the last MarkLimit, or -1
	unmerged    bool  // some of its queues are apart; guarded by the turn
	worked      bool  // it has been open
	takenOver   int64 // the sum of the ends of its pull retry queues, when it last took their retries
	listed      listed

	moving   reserve.Use   // while retention moves jobs: how much of the reserve that may take
	written  int64         // physical offset after the last stored edit; whoever answers a caller waits for its sync, without mu
	keptEdit *edit         // see spareEdit
	writes   int           // edits in progress
	pauses   int           // while it is not 0, users start no edits
	changed  chan struct{} // closed when an edit or a pause ends; nil without waiters
}

func (s *Service) newGroup(k pops.Key) *group {
	g := &group{Key: k, Service: s, byKey: map[pops.QueueKey]*groupQueue{}, announcedAt: -1}
	g.onChange, g.onWork = g.markChanged, func() { g.queue.wake() }
	g.groupQueue(pops.QueueKey{From: pops.FromRetry})
	g.groupQueue(pops.QueueKey{From: pops.FromRetryV2})
	g.findSeparateRetries()
	return g
}

// groupQueue returns one of the group's queues, which it adds if needed.
func (g *group) groupQueue(k pops.QueueKey) *groupQueue {
	gq := g.byKey[k]
	if gq == nil {
		gq = newGroupQueue(k, g.TopicOf(k.From))
		g.seek(gq, g.storedOffset(gq))
		g.byKey[k] = gq
		g.groupQueues = append(g.groupQueues, gq)
		g.manyQueues.Store(len(g.groupQueues) > fewQueues)
	}
	return gq
}

// retryQueues returns the two retry queues that the group reads. Its own copies go to the first.
func (g *group) retryQueues() []*groupQueue { return g.groupQueues[:2] }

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
	g.lines.forgetAcks(gq)
	g.copyIndex = nil
	g.touch(gq)
	g.alert(gq)
}

// remove finishes a job in the memory.
func (g *group) remove(j *job) {
	g.finish(j)
	g.forgetJob(j)
}

// forgetJob drops what the group knows about a job besides the board.
func (g *group) forgetJob(j *job) {
	g.forgetPlaces(j)
	g.forgetLastError(j)
}

// finishInMemory is remove for a job that no record and no edit knows.
func (g *group) finishInMemory(j *job) {
	g.finish(j)
	g.recycle(j)
	g.unrecorded = true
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

// staysInPlace reports whether a job is recorded by a mark, so that the group's offset waits at it. RocketMQ's ordered pops then
// continue there. Any other job gets a check point.
func (g *group) staysInPlace(j *job) bool {
	if j.hasPoint() {
		return false
	}
	return g.queue == nil || g.order.IsByQueue()
}

// needsCopy reports whether a job whose time is over moves to the retry topic, or ends. Otherwise it comes again from its record.
func (g *group) needsCopy(j *job) bool {
	switch {
	case !j.isReadable():
		return true
	case g.staysInPlace(j):
		return false
	case g.queue == nil: // a million messages may wait behind a key
		return !j.inLine()
	}
	return !g.order.isOwn()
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
		slices.SortFunc(found[from:], compareOffsets)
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
