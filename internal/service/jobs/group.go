package jobs

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Group is the state of one consumer group in one topic.
type Group struct {
	pops.Key
	*shared
	term           context.Context // of its group table
	reading        sync.RWMutex    // held for reading while a round reads the log without mu
	recentlyActive atomic.Bool     // it has changed since the last tick
	woken          atomic.Bool     // the store has changed since the last poll
	manyQueues     atomic.Bool     // it has more than fewQueues
	news           news
	arrivals       arrivals

	mu sync.Mutex
	board.Board
	queue    *Queue // nil unless the group is open
	ByKey    map[pops.QueueKey]*board.Queue
	jobNames nameTable
	indexes
	tookReturned bool           // see collectInTurns
	ranked       []*board.Queue // Queues by falling id; see collectByPriority
	known        int64          // QueuesAdded when it last looked for new queues
	lot          int32          // decides whether the next answer goes by priority
	damage       error          // for the next Receive

	copiedTo      int64 // physical offset after its last retry copies, until a round has looked at them; or 0
	warnedOfCrowd bool  // see isCrowded

	counters *counters // nil before its first count
	readAt   int64     // ms: when it was read from the log, or created

	heldSince int64               // see pops.State.HeldSince
	died      map[pops.Place]bool // the jobs whose process has died during their last attempt

	asRead      bool  // it is unchanged since it was read from the log
	diverged    bool  // it is closed, and the log may say something else; see groupToOpen
	unlogged    bool  // an offset has moved without a batch
	unsynced    bool  // an offset has moved by a batch that no save has followed
	unclean     bool  // the log had limits when it was read
	announcedAt int64 // physical offset in the batch of the last MarkLimit, or -1
	unmerged    bool  // some of its queues are apart; guarded by the turn
	worked      bool  // it has been open
	takenOver   int64 // the sum of the ends of its pull retry queues, when it last took their retries
	listed      listed
	lacksHabits bool // its new habits are not in the log, so they cannot wait for a tick

	written int64         // physical offset after the last stored edit; an answer waits for its sync, without mu
	writes  int           // edits in progress
	pauses  int           // while it is not 0, users start no edits
	changed chan struct{} // closed when an edit or a pause ends; nil without waiters
}

func (s *Service) newGroup(k pops.Key) *Group {
	g := &Group{Key: k, shared: s.shared, ByKey: map[pops.QueueKey]*board.Queue{}, announcedAt: -1, known: -1, readAt: s.Store.Now()}
	g.OnChange, g.OnWork = g.markChanged, func() { g.queue.wake() }
	g.QueueAt(pops.QueueKey{From: pops.FromRetry})
	g.QueueAt(pops.QueueKey{From: pops.FromRetryV2})
	g.findSeparateRetries()
	return g
}

// QueueAt returns one of the group's queues, which it adds if needed.
func (g *Group) QueueAt(k pops.QueueKey) *board.Queue {
	gq := g.ByKey[k]
	if gq == nil {
		gq = board.NewQueue(k, g.TopicOf(k.From))
		g.seek(gq, g.storedOffset(gq))
		g.ByKey[k] = gq
		g.Queues = append(g.Queues, gq)
		g.manyQueues.Store(len(g.Queues) > fewQueues)
	}
	return gq
}

// storedOffset returns the group's offset in the store's table, or -1.
func (g *Group) storedOffset(gq *board.Queue) int64 {
	if at, ok := g.Store.Progress().Offset(gq.Topic, g.Name, gq.ID); ok && at >= 0 {
		return at
	}
	return -1
}

// seek makes the group continue in a queue at a stored offset, or at the queue's end if that is lower.
func (g *Group) seek(gq *board.Queue, saved int64) {
	g.markChanged()
	gq.Saved, gq.Next = saved, max(gq.Ended, pops.Resume(g.Source(), gq.Topic, gq.ID, saved))
	gq.Limit, gq.Suspect = gq.Next+window, gq.Next+window
	g.Lines.ForgetAcks(gq)
	g.indexes = indexes{}
	g.Touch(gq)
	g.Alert(gq)
}

// forgotten reports whether the offsets of a closed group were removed, which deletes the group.
func (g *Group) forgotten() bool { return g.queue == nil && !g.unclean && !g.HasOffsets() }

// HasOffsets reports whether the group has an offset in its topic or a retry topic.
func (g *Group) HasOffsets() bool {
	return slices.ContainsFunc([]pops.From{pops.FromTopic, pops.FromRetry, pops.FromRetryV2}, func(from pops.From) bool {
		return g.Store.Progress().GroupOffsets(g.TopicOf(from), g.Name) != nil
	})
}

// HasLimits reports whether the log has a pops.MarkLimit of the group that no pops.MarkClosed has ended.
func (g *Group) HasLimits() bool { return g.unclean || g.announcedAt >= 0 }

// Works reports whether the group has used jobs. Cursors and pull consumers have a group too, once they are reset.
func (g *Group) Works() bool { return g.worked || g.HasJobs() || g.hasRetryQueue(g.Key) }

// await releases mu until an edit or a pause ends.
func (g *Group) await(ctx context.Context) error {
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

func (g *Group) broadcast() {
	if g.changed != nil {
		close(g.changed)
		g.changed = nil
	}
}

func (g *Group) resume() {
	g.pauses--
	g.broadcast()
}

// Exclusively calls f with mu held, while nobody else edits the group or receives from it. Unless f only reads, the caller
// holds the turn.
func (g *Group) Exclusively(ctx context.Context, f func() error) error {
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
func (g *Group) lockSoon() {
	for range spins {
		if g.mu.TryLock() {
			return
		}
	}
	g.mu.Lock()
}

// WhileUncut calls read, which needs no mu, unless the group table has ended. A cut of the log waits for it.
func (g *Group) WhileUncut(ctx context.Context, read func() error) error {
	g.reading.RLock()
	defer g.reading.RUnlock()
	if err := cmp.Or(ctx.Err(), context.Cause(g.term)); err != nil {
		return err
	}
	return read()
}

func (g *Group) awaitReads() {
	g.reading.Lock()
	defer g.reading.Unlock()
}
