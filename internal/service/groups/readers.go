package groups

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/state/progress"
)

// readers holds what cursors and pull consumers have read. They keep their own position, so their next commit would undo a reset.
type readers struct {
	mu      sync.Mutex
	moving  []*func(pops.GroupLane) bool // the resets and deletions in progress
	moves   atomic.Int64                 // counts those that have ended
	cursors map[pops.GroupLane]*cursor
	pulls   map[pops.GroupLane]*followed
}

// cursor describes the loops over one queue. All offsets are those that a commit would store.
type cursor struct {
	loops   []*Loop
	yielded atomic.Int64 // the highest since the last move
	// The commits after staleFrom and up to staleTo were outstanding at a move.
	staleFrom, staleTo int64
}

// beginMove makes commits in some lanes void, until end is called.
func (r *readers) beginMove(moved func(pops.GroupLane) bool, offsets *progress.Tables) (end func(stored bool, cause error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.moving = append(r.moving, &moved)
	committed := map[pops.GroupLane]int64{}
	for l := range r.cursors {
		if moved(l) {
			committed[l], _ = offsets.Offset(l.Topic, l.Name, l.ID)
		}
	}
	return func(stored bool, cause error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.moves.Add(1)
		if r.moving = slices.DeleteFunc(r.moving, func(f *func(pops.GroupLane) bool) bool { return f == &moved }); !stored {
			return
		}
		maps.DeleteFunc(r.pulls, func(l pops.GroupLane, _ *followed) bool { return moved(l) })
		for l, c := range r.cursors {
			if moved(l) {
				c.interrupt(committed[l], cause)
			}
		}
	}
}

func (c *cursor) interrupt(committed int64, cause error) {
	for _, loop := range c.loops {
		loop.mu.Lock()
		loop.cancel(cause)
		loop.mu.Unlock()
	}
	if c.staleTo > c.staleFrom {
		committed = min(committed, c.staleFrom)
	}
	c.staleFrom, c.staleTo = committed, max(c.staleTo, c.yielded.Swap(0))
}

// isMoving needs mu.
func (r *readers) isMoving(l pops.GroupLane) bool {
	return slices.ContainsFunc(r.moving, func(moved *func(pops.GroupLane) bool) bool { return (*moved)(l) })
}

// ErrMoved ends a [Loop] whose group was reset.
var ErrMoved = errors.New("the consumer group was reset")

// Loop is one reading of a queue from its group's offset on.
type Loop struct {
	service *Service
	lane    pops.GroupLane
	cursor  *cursor
	mu      sync.Mutex // taken after readers.mu
	cancel  context.CancelCauseFunc
}

// BeginLoop returns a loop, and a context that ends with ErrMoved or jobs.ErrDeleted. Read the group's offset afterwards.
func (s *Service) BeginLoop(ctx context.Context, l pops.GroupLane) (context.Context, *Loop) {
	r := &s.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cursors[l] == nil {
		r.cursors[l] = new(cursor)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	loop := &Loop{service: s, lane: l, cursor: r.cursors[l], cancel: cancel}
	loop.cursor.loops = append(loop.cursor.loops, loop)
	return ctx, loop
}

// Yield notes that a record goes to the consumer, unless the loop's context has ended.
func (l *Loop) Yield(ctx context.Context, queueOffset int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	for yielded := &l.cursor.yielded; ; {
		if old := yielded.Load(); old > queueOffset || yielded.CompareAndSwap(old, queueOffset+1) {
			return true
		}
	}
}

// End ends the loop.
func (l *Loop) End() {
	l.cancel(nil)
	r, c := &l.service.readers, l.cursor
	r.mu.Lock()
	defer r.mu.Unlock()
	c.loops = slices.DeleteFunc(c.loops, func(other *Loop) bool { return other == l })
	if committed, _ := l.service.store.Progress().Offset(l.lane.Topic, l.lane.Name, l.lane.ID); !r.isMoving(l.lane) {
		r.dropIfIdle(l.lane, committed)
	}
}

// dropIfIdle forgets a cursor without loops and without outstanding commits. It needs mu.
func (r *readers) dropIfIdle(l pops.GroupLane, committed int64) {
	if c := r.cursors[l]; len(c.loops) == 0 && committed >= c.yielded.Load() && c.staleTo <= max(committed, c.staleFrom) {
		delete(r.cursors, l)
	}
}

// Raise is a cursor's commit. It ignores a record that a loop has yielded before a reset or a deletion, and not since.
func (s *Service) Raise(l pops.GroupLane, offset int64) {
	r := &s.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.cursors[l]
	if r.isMoving(l) || c != nil && max(c.staleFrom, c.yielded.Load()) < offset && offset <= c.staleTo {
		return
	}
	if s.store.Progress().RaiseOffset(l.Topic, l.Name, l.ID, offset); c != nil && len(c.loops) == 0 {
		r.dropIfIdle(l, offset)
	}
}
