package assembly

import (
	"context"

	"github.com/rocketstore/rocketstore/commitlog"
	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/internal/text/names"
)

// groupsStore is a store as the owner of consumer groups sees it.
type groupsStore struct{ serviceStore }

func (s groupsStore) SavedTable(t config.Table) error { return s.loadTable(t) }

func (s groupsStore) AcceptsPuts() error { return s.CheckAcceptsPuts() }

func (s groupsStore) Serves() bool {
	return s.CheckOpenForWriting() == nil && s.leads()
}

func (s groupsStore) Span(k names.Queue) backlog.Span {
	first, end := s.Stored(s.queues.Lookup(k.Topic, k.ID))
	return backlog.Span{ID: k.ID, First: first, End: end}
}

func (s groupsStore) StoreTime(_ context.Context, k names.Queue, from int64) int64 {
	const mostFillers = 800
	q := s.queues.Lookup(k.Topic, k.ID)
	first, end := s.Stored(q)
	if from < first { // a kept job
		u, _ := s.reader.Unit(q, from) // an empty unit fails the read
		r, v, err := s.reader.ReadUnit(q, from, &u)
		defer v.Release()
		if err == nil {
			return r.StoreTimestamp
		}
	}
	for at, tries := from, 0; at < end && tries < mostFillers; tries++ {
		e, found, err := s.CopyNext(q, at, end, &ReadAhead{})
		if found || err != nil {
			return e.Record.StoreTimestamp // an unreadable message has no age
		}
		at = e.Offset + 1
	}
	return 0
}

func (s groupsStore) OffsetAt(ctx context.Context, k names.Queue, time int64) (int64, error) {
	return s.Store.OffsetAt(ctx, k.Topic, k.ID, time)
}

// hasEnded reports whether a record of a delay level is a retry that a reset or a deletion has ended.
func (s *Store) hasEnded(ctx context.Context, r *commitlog.Record) (bool, error) {
	place, ok := pops.ScheduledRetry(r)
	if !ok {
		return false, nil
	}
	return s.jobs.HasEnded(ctx, place)
}
