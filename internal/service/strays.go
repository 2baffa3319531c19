package service

import (
	"context"
	"errors"
	"sync"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Strays finds the intact records to which damaged units no longer lead. A rebuild makes such a message readable again, so it is
// still pending. Each part of the log is searched once. Its methods may be called from many goroutines.
type Strays struct {
	store Store
	mu    sync.Mutex
	gaps  []gap
}

// gap is a run of unreadable messages in a queue.
type gap struct {
	queue    *consumequeue.Queue
	from, to int64           // queue offsets
	found    map[int64]int64 // physical offsets by queue offset
}

// Stray is such a record.
type Stray struct {
	Physical int64
	// Holds is the physical offset that retention must keep. It is lower if the unit points there, because the message would pass
	// for expired with that segment.
	Holds int64
}

// NewStrays returns the search for a store.
func NewStrays(store Store) *Strays { return &Strays{store: store} }

// Reset forgets all results. Call it after a cut.
func (s *Strays) Reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.gaps = nil
}

// Find returns the record of a message that cannot be read through its queue, if the log has it intact.
func (s *Strays) Find(q *consumequeue.Queue, at int64) (_ Stray, found bool, _ error) {
	if s.expired(q, at) {
		return Stray{}, false, nil
	}
	g, err := s.gapAround(q, at)
	physical, found := g.found[at]
	start, _ := s.store.Reader().Bounds()
	stray := Stray{physical, physical}
	if u, err := q.Get(at); err == nil && u.Valid() && u.PhysicalOffset >= start {
		stray.Holds = min(physical, u.PhysicalOffset)
	}
	return stray, found && physical >= start, err
}

// First returns the first queue offset of a queue with its kept messages, or that of a stray from a queue offset on. A damaged unit at
// the beginning of a queue passes for an expired one. The queue may be nil.
func (s *Strays) First(q *consumequeue.Queue, from int64) (int64, error) {
	if q == nil {
		return 0, nil
	}
	first, _ := q.Bounds()
	first, err := s.Before(q, first, from)
	held, _ := s.store.Reader().BoundsOf(q)
	return min(first, held), err
}

// Before lowers the first queue offset in the log to that of a stray, but not below from.
func (s *Strays) Before(q *consumequeue.Queue, first, from int64) (int64, error) {
	for at := first - 1; at >= from && !s.expired(q, at); at-- {
		if _, found, err := s.Find(q, at); err != nil {
			return first, err
		} else if found {
			first = at
		}
	}
	return first, nil
}

// expired reports whether a unit stands for no message in the log, and nothing suggests damage.
func (s *Strays) expired(q *consumequeue.Queue, at int64) bool {
	u, err := q.Get(at)
	first, _ := q.Bounds()
	if err != nil || u.IsFiller() {
		undamaged := err == nil || errors.Is(err, mappedfile.ErrOutOfRange)
		return at < first && undamaged
	}
	start, _ := s.store.Reader().Bounds()
	before, err := q.Get(at - 1)
	inOrder := err != nil || before.IsFiller() || before.PhysicalOffset < u.PhysicalOffset
	return u.Valid() && u.PhysicalOffset < start && inOrder
}

// Sound returns the physical offset of a message that can be read through its queue.
func (s *Strays) Sound(q *consumequeue.Queue, at int64) (physical int64, ok bool) {
	u, err := q.Get(at)
	if err != nil || u.IsFiller() {
		return 0, false
	}
	_, v, err := s.store.Reader().ReadUnit(q, at, &u)
	v.Release()
	return u.PhysicalOffset, err == nil
}

// gapAround searches the log between the nearest readable messages.
func (s *Strays) gapAround(q *consumequeue.Queue, at int64) (gap, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.gaps {
		if g.queue == q && g.from <= at && at < g.to {
			return g, nil
		}
	}
	g := gap{q, at, at + 1, map[int64]int64{}}
	_, end := q.Bounds() // first, so that the log has all these records
	from, to := s.store.Reader().Bounds()
	for ; g.from > 0 && !s.expired(q, g.from-1); g.from-- {
		if physical, ok := s.Sound(q, g.from-1); ok {
			from = physical
			break
		}
	}
	for ; g.to < end; g.to++ {
		if physical, ok := s.Sound(q, g.to); ok {
			to = physical
			break
		}
	}
	_, err := s.store.Log().Scan(context.Background(), from, to, func(r *commitlog.Record) {
		ofQueue := string(r.Topic) == q.Topic() && r.QueueID == q.ID() && r.SysFlag.Queued()
		if ofQueue && g.from <= r.QueueOffset && r.QueueOffset < g.to {
			g.found[r.QueueOffset] = r.PhysicalOffset
		}
	})
	if err != nil {
		return gap{}, err
	}
	s.gaps = append(s.gaps, g)
	return g, nil
}

// Read passes the record of a stray to use, and reports whether it is still there.
func (s *Strays) Read(stray Stray, use func(*commitlog.Record)) (ok bool, _ error) {
	r, v, err := s.store.Reader().Read(stray.Physical)
	if reader.IsGone(err) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer v.Release()
	use(&r)
	return true, nil
}
