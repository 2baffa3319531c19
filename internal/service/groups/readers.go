package groups

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/service"
	"github.com/rocketstore/rocketstore/internal/state/batchlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/progress"
)

// readers holds what cursors and pull consumers have read. They keep their own position, so their next commit would undo a reset.
//
// A move is a reset or the deletion of a group. It makes the commits stale that were outstanding then. For example, a group has
// committed 7, its loop has yielded the records up to 9, and an operator resets it to 0. The commits 8 to 10 are now stale. The loop
// starts again, and each of them counts again once the loop has yielded its record a second time.
//
// A cursor's commit takes effect under mu, so it comes wholly before or after a move. A batch is checked first and stored later. So a
// move waits for the batches that have passed their check, and further batches wait for the move.
//
// Loops wait for the move too. It shows the new offset before it ends, and a loop that read from there could not commit.
type readers struct {
	mu      sync.Mutex
	changed sync.Cond                        // on mu: a move or a batch has ended
	moving  []*func(pops.GroupQueueKey) bool // the moves in progress
	running atomic.Int64                     // len(moving), for loops, which read it without mu
	moves   atomic.Int64                     // counts those that have ended
	cursors map[pops.GroupQueueKey]*cursor
	pulls   map[pops.GroupQueueKey]*followed
}

// cursor describes the readers of one queue. It exists while they have a loop or may still commit. readers.mu guards it.
type cursor struct {
	loops   []*Loop
	batches int // that have passed their check, and may not be stored yet
	stale   commits

	yielding sync.Mutex // guards yielded instead, so that loops of different queues share no lock; taken after readers.mu
	yielded  commits    // for the records since the last move
}

// commits is a range of the offsets that a commit would store: those above after, up to and including last.
type commits struct{ after, last int64 }

func (c commits) isEmpty() bool { return c.last <= c.after }

func (c commits) has(offset int64) bool { return c.after < offset && offset <= c.last }

// union returns the least range that has both.
func (c commits) union(other commits) commits {
	switch {
	case c.isEmpty():
		return other
	case other.isEmpty():
		return c
	}
	return commits{min(c.after, other.after), max(c.last, other.last)}
}

// accept reports whether a commit counts. The cursor may be nil.
func (c *cursor) accept(offset int64) bool {
	switch {
	case c == nil || c.stale.isEmpty():
		return true
	case c.stale.has(offset) && !c.sinceMove().has(offset):
		return false
	case offset >= c.stale.last: // the group has passed them all
		c.stale = commits{}
	}
	return true
}

func (c *cursor) sinceMove() commits {
	c.yielding.Lock()
	defer c.yielding.Unlock()
	return c.yielded
}

// interrupt ends the loops after a move. committed is the group's offset before it.
func (c *cursor) interrupt(committed int64, cause error) {
	c.yielding.Lock()
	defer c.yielding.Unlock()
	for _, loop := range c.loops {
		loop.cancel(cause)
	}
	c.stale = c.stale.union(commits{committed, c.yielded.last})
	c.yielded = commits{}
}

// beginMove keeps commits in some queues from taking effect, until end is called. After an error nothing has begun.
func (r *readers) beginMove(ctx context.Context, moved func(pops.GroupQueueKey) bool, offsets *progress.Tables) (end func(stored bool, cause error), _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.moving = append(r.moving, &moved)
	r.running.Add(1)
	for r.hasBatches(moved) {
		if err := service.Await(ctx, &r.changed); err != nil {
			r.endMove(&moved)
			return nil, err
		}
	}
	committed := map[pops.GroupQueueKey]int64{}
	for key := range r.cursors {
		if moved(key) {
			committed[key], _ = offsets.Offset(key.Topic, key.Name, key.ID)
		}
	}
	return func(stored bool, cause error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		defer r.endMove(&moved) // a loop that sees no move in progress must have been interrupted already
		if !stored {
			return
		}
		maps.DeleteFunc(r.pulls, func(key pops.GroupQueueKey, _ *followed) bool { return moved(key) })
		for key, c := range r.cursors {
			if moved(key) {
				c.interrupt(committed[key], cause)
			}
		}
	}, nil
}

// endMove needs mu.
func (r *readers) endMove(moved *func(pops.GroupQueueKey) bool) {
	r.moves.Add(1)
	r.moving = slices.DeleteFunc(r.moving, func(f *func(pops.GroupQueueKey) bool) bool { return f == moved })
	r.running.Add(-1)
	r.changed.Broadcast()
}

// awaitMoves waits until no move of a group's queue is in progress.
func (r *readers) awaitMoves(ctx context.Context, key pops.GroupQueueKey) error {
	if r.running.Load() == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.isMoving(key) {
		if err := service.Await(ctx, &r.changed); err != nil {
			return err
		}
	}
	return nil
}

// hasBatches needs mu.
func (r *readers) hasBatches(in func(pops.GroupQueueKey) bool) bool {
	for key, c := range r.cursors {
		if c.batches > 0 && in(key) {
			return true
		}
	}
	return false
}

// isMoving needs mu.
func (r *readers) isMoving(key pops.GroupQueueKey) bool {
	return slices.ContainsFunc(r.moving, func(moved *func(pops.GroupQueueKey) bool) bool { return (*moved)(key) })
}

// dropIfIdle forgets a cursor without loops and without outstanding commits. It needs readers.mu.
func (s *Service) dropIfIdle(key pops.GroupQueueKey, c *cursor) {
	if len(c.loops) > 0 || c.batches > 0 || !c.stale.isEmpty() || s.readers.isMoving(key) {
		return
	}
	if committed, _ := s.store.Progress().Offset(key.Topic, key.Name, key.ID); committed >= c.sinceMove().last {
		delete(s.readers.cursors, key)
	}
}

// Raise is a cursor's commit. It ignores one that is stale.
func (s *Service) Raise(key pops.GroupQueueKey, offset int64) {
	r := &s.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.cursors[key]
	if r.isMoving(key) || !c.accept(offset) {
		return
	}
	s.store.Progress().RaiseOffset(key.Topic, key.Name, key.ID, offset)
	if c != nil {
		s.dropIfIdle(key, c)
	}
}

// Admission keeps moves out of some queues while a batch stores its offsets there. The zero value holds none.
type Admission struct {
	first held // most batches have one offset, and this saves their allocation
	more  []held
}

type held struct {
	key    pops.GroupQueueKey
	cursor *cursor
}

func queueKeyOf(o batchlog.Offset) pops.GroupQueueKey {
	return pops.Key{Topic: o.Topic, Name: o.Group}.Queue(pops.FromTopic, o.QueueID)
}

// AdmitOffsets removes the stale offsets of a batch, in place. Call [Service.EndAdmission] once the groups have the others, or the
// batch has failed.
//
// Unlike Raise, it waits for a move in progress. That move may fail, and a batch without its offset would then be handled twice.
func (s *Service) AdmitOffsets(ctx context.Context, offsets []batchlog.Offset) (fresh []batchlog.Offset, a Admission, _ error) {
	r := &s.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	mustWait := func(o batchlog.Offset) bool { return r.isMoving(queueKeyOf(o)) && r.cursors[queueKeyOf(o)] != nil }
	for slices.ContainsFunc(offsets, mustWait) {
		if err := service.Await(ctx, &r.changed); err != nil {
			return offsets, a, err
		}
	}
	fresh = offsets[:0]
	for _, o := range offsets {
		c := r.cursors[queueKeyOf(o)]
		if !c.accept(o.Offset) {
			fresh = slices.DeleteFunc(fresh, func(earlier batchlog.Offset) bool { return queueKeyOf(earlier) == queueKeyOf(o) }) // the last one counts
			continue
		}
		fresh = append(fresh, o)
		if c != nil {
			a.hold(held{queueKeyOf(o), c})
		}
	}
	return fresh, a, nil
}

func (a *Admission) hold(h held) {
	h.cursor.batches++
	if a.first.cursor == nil {
		a.first = h
	} else {
		a.more = append(a.more, h)
	}
}

// EndAdmission lets moves go on.
func (s *Service) EndAdmission(a Admission) {
	if a.first.cursor == nil {
		return
	}
	r := &s.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	release := func(h held) {
		h.cursor.batches--
		s.dropIfIdle(h.key, h.cursor)
	}
	release(a.first)
	for _, h := range a.more {
		release(h)
	}
	r.changed.Broadcast()
}
