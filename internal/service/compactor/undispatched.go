package compactor

import (
	"context"
	"errors"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/compactlog"
	"github.com/rocketstore/rocketstore/internal/state/derive"
)

// RepairUndispatched repairs the torn copies of the records between two physical offsets. Call it after [Service.Open] if a full
// disk has postponed their replay. Open cannot compare these copies, because no unit leads to their originals.
func (s *Service) RepairUndispatched(from, to int64) (failure error) {
	if len(s.queues) == 0 || s.unreadable != nil {
		return nil
	}
	var raw []byte
	_, err := s.store.Log().Scan(context.Background(), from, to, func(r *commitlog.Record) {
		q := s.queues[compactlog.Name{Topic: string(r.Topic), QueueID: r.QueueID}]
		if failure == nil && q != nil && r.SysFlag.Queued() && r.QueueOffset < q.copied() {
			raw = r.AppendTo(raw[:0])
			failure = q.wrap(errors.Join(q.repairIfTorn(r.QueueOffset, raw), q.log.Rest()))
		}
	})
	return errors.Join(err, failure)
}

// awaitsUnits reports whether a postponed replay will add a unit at or after a queue offset, for a record past a physical offset.
// The queue's end proves nothing then.
func (q *queue) awaitsUnits(at, physical int64) (awaits bool) {
	rd := q.store.Reader()
	_, end := rd.Bounds()
	_, err := q.store.Log().Scan(context.Background(), rd.Dispatched(), end, func(r *commitlog.Record) {
		ofQueue := r.SysFlag.Queued() && derive.IsOwn(r, q.name.Topic, q.name.QueueID)
		if ofQueue && r.QueueOffset >= at && r.PhysicalOffset >= physical {
			awaits = true
		}
	})
	return awaits || err != nil // in doubt, the copies stay
}

// repairIfTorn compares the copy at a queue offset with its original. If a torn one cannot be repaired, the copies end before it.
func (q *queue) repairIfTorn(at int64, original []byte) error {
	torn := false
	err := q.log.Scan(at, at+1, 1, func(e *compactlog.Entry) bool {
		torn = isTorn(e.Raw, original)
		return false
	})
	if err != nil || !torn {
		return err
	}
	if q.replaceCopy(at, original) != nil {
		return q.cut(at)
	}
	return nil
}

// isTorn reports whether a copy differs from its original, but only by zeros. Its position does not count, nor
// the digits of its seal.
func isTorn(copied, original []byte) (torn bool) {
	if len(copied) != len(original) {
		return false
	}
	r, _ := commitlog.Decode(original) // it was just encoded
	for i, b := range copied {
		inPosition := i >= positionFrom && i < positionTo
		isDigit := i >= len(original)-r.SealBytes() && b != 0
		if b == original[i] || inPosition || isDigit {
			continue
		}
		if b != 0 {
			return false
		}
		torn = true
	}
	return torn
}
