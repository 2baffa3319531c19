package delay

import (
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/service"
)

// countWaiting adds the waiting messages between two physical offsets to n. Damaged units can mislead a search, so only readable
// messages bound the count.
func (l *level) countWaiting(from, to int64, n *service.Counts) error {
	q := l.queue()
	if q == nil {
		return nil
	}
	lowest, err := l.strays.First(q, l.resumed.First())
	if err != nil {
		return err
	}
	at, err := q.MinFor(from)
	if err != nil {
		return err
	}
	lowest = max(lowest, l.resumed.First())
	for at = max(at, lowest); at > lowest; at-- {
		if physical, ok := l.strays.Sound(q, at-1); ok && physical < from {
			break
		}
	}
	for _, end := q.Bounds(); at < end; at++ {
		if !l.resumed.Waits(at) {
			continue
		}
		switch p, err := l.placeOf(q, at, from, to); {
		case err != nil:
			return err
		case p.physical >= to && p.sure:
			return nil
		case p.pending && from <= p.physical && p.physical < to:
			n.Delayed++
		}
	}
	return nil
}

// place says where a waiting message keeps the log.
type place struct {
	physical int64
	pending  bool // it is neither gone nor removed
	sure     bool // its unit leads to it
}

// placeOf trusts a unit that points between two physical offsets, until the delivery of its message has failed.
func (l *level) placeOf(q *consumequeue.Queue, at, from, to int64) (place, error) {
	u, err := q.Get(at)
	switch within := err == nil && u.Valid() && from <= u.PhysicalOffset && u.PhysicalOffset < to; {
	case u.IsFiller():
		return place{}, nil
	case within && at >= l.next && u.PhysicalOffset >= l.store.LastDeletion():
		return place{physical: u.PhysicalOffset, pending: true}, nil
	case err == nil:
		r, v, failure := l.store.Reader().RecordOf(q, at, &u)
		defer v.Release()
		if err = failure; err == nil {
			return place{u.PhysicalOffset, !l.store.Removed(&r), true}, nil
		}
	}
	if errors.Is(err, reader.ErrNotMended) {
		return place{physical: u.PhysicalOffset, pending: true}, nil
	} else if !reader.IsGone(err) {
		return place{}, err
	}
	stray, found, err := l.strays.Find(q, at)
	p := place{physical: stray.Holds}
	if found {
		_, err = l.strays.Read(stray, func(r *commitlog.Record) { p.pending = !l.store.Removed(r) })
	}
	return p, err
}
