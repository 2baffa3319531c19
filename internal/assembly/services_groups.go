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

func (s groupsStore) SavedTable(t config.Table) error { return s.store.loadTable(t) }

func (s groupsStore) AcceptsPuts() error { return s.store.CheckAcceptsPuts() }

func (s groupsStore) Serves() bool {
	return s.store.CheckOpenForWriting() == nil && s.store.leads()
}

func (s groupsStore) Durably(ctx context.Context, write func() error) error {
	return s.store.durably(ctx, write)
}

func (s groupsStore) Span(k names.Queue) backlog.Span {
	first, end := s.store.Stored(s.store.queues.Lookup(k.Topic, k.ID))
	return backlog.Span{ID: k.ID, First: first, End: end}
}

func (s groupsStore) StoreTime(_ context.Context, k names.Queue, from int64) int64 {
	for e := range s.store.Entries(k, from) {
		return e.Record.StoreTimestamp // an unreadable message has no age
	}
	return 0
}

func (s groupsStore) OffsetAt(ctx context.Context, k names.Queue, time int64) (int64, error) {
	return s.store.OffsetAt(ctx, k.Topic, k.ID, time)
}

// hasEnded reports whether a record of a delay level is a retry that a reset or a deletion has ended.
func (s *Store) hasEnded(ctx context.Context, r *commitlog.Record) (bool, error) {
	place, ok := pops.ScheduledRetry(r)
	if !ok {
		return false, nil
	}
	return s.jobs.HasEnded(ctx, place)
}
