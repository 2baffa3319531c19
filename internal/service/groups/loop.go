package groups

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// ErrMoved ends a [Loop] whose group was reset.
var ErrMoved = errors.New("the consumer group was reset")

// Loop is one reading of a queue from its group's offset on.
type Loop struct {
	service *Service
	key     pops.GroupQueueKey
	cursor  *cursor
	cancel  context.CancelCauseFunc
}

// BeginLoop returns a loop. A move calls cancel with ErrMoved or jobs.ErrDeleted. Read the group's offset afterwards.
func (s *Service) BeginLoop(key pops.GroupQueueKey, cancel context.CancelCauseFunc) *Loop {
	r := &s.readers
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cursors[key] == nil {
		r.cursors[key] = new(cursor)
	}
	loop := &Loop{service: s, key: key, cursor: r.cursors[key], cancel: cancel}
	loop.cursor.loops = append(loop.cursor.loops, loop)
	return loop
}

// Yield records that a message goes to the consumer, unless ctx has ended. It first waits for a move in progress.
// ctx must end with the loop's cancel.
func (l *Loop) Yield(ctx context.Context, queueOffset int64) bool {
	if l.service.readers.awaitMoves(ctx, l.key) != nil {
		return false
	}
	c := l.cursor
	c.yielding.Lock()
	defer c.yielding.Unlock()
	if ctx.Err() != nil {
		return false
	}
	c.yielded = c.yielded.union(commits{queueOffset, queueOffset + 1})
	return true
}

// End ends the loop.
func (l *Loop) End() {
	r, c := &l.service.readers, l.cursor
	r.mu.Lock()
	defer r.mu.Unlock()
	c.loops = slices.DeleteFunc(c.loops, func(other *Loop) bool { return other == l })
	l.service.dropIfIdle(l.key, c)
}
