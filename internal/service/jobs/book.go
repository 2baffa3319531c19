package jobs

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// book holds all groups.
type book struct {
	term context.Context
	end  context.CancelCauseFunc

	mu      sync.RWMutex
	byKey   map[pops.Key]*group
	byTopic map[string][]*group // see laneTopics
	lent    bool                // somebody may be reading byKey without the lock

	// The turn guards these.
	mended   []pops.Mark
	searched bool // the holes that only a search finds are mended
	opening  bool // a group is about to be opened
	prepared bool // a group was opened in this term
}

// group returns a group, or nil.
func (b *book) group(k pops.Key) *group {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return b.byKey[k]
}

func (b *book) isEmpty() bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return len(b.byKey) == 0
}

// all returns the present groups in a map that never changes.
func (b *book) all() map[pops.Key]*group {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lent = true
	return b.byKey
}

// add enters a group that the book lacks. The caller holds the turn.
func (b *book) add(g *group) {
	if g.term == nil {
		g.term, g.asRead = b.term, true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.lent {
		b.byKey, b.lent = maps.Clone(b.byKey), false
	}
	b.byKey[g.Key] = g
	for _, topic := range laneTopics(g.Key) {
		b.byTopic[topic] = append(b.byTopic[topic], g)
	}
}

// alertReaders alerts the groups that have lanes in a topic.
func (b *book) alertReaders(topic string) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, g := range b.byTopic[topic] {
		g.alert()
	}
}

// groupToOpen returns a closed group as the log has it now. It reads the log only if the book may differ from that.
// The caller holds the turn.
func (s *Service) groupToOpen(ctx context.Context, k pops.Key) (*group, error) {
	if b := s.book.Load(); b != nil && b.prepared && b.searched && s.leads() && !s.outdated && !s.unmended.Load() && !s.IsCopy() {
		if g := s.groupsFor([]pops.Key{k})[0]; g.isAsRead() {
			return g, s.store.WaitReadable(ctx)
		}
	}
	found, err := s.refresh(ctx, k)
	if err != nil {
		return nil, err
	}
	if s.lowerOffsets() { // a repair or an import has shortened the queues
		s.unsaved = true
		s.complain(s.saveOffsets())
	}
	s.book.Load().prepared = true
	return found.groups[k], nil
}

// isAsRead reports whether neither the group nor its offsets have changed since it was read from the log.
func (g *group) isAsRead() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.asRead && !slices.ContainsFunc(g.lanes, func(l *lane) bool { return g.storedOffset(l) != l.saved })
}

// leads reports whether the service may have a book. The caller holds the turn.
func (s *Service) leads() bool {
	return s.leading != nil && s.leading.Err() == nil && s.open.Err() == nil
}

// dropBook ends all receipts, and waits for the reads and writes that rest on the book. The caller holds the turn.
func (s *Service) dropBook(cause error) {
	if b := s.book.Swap(nil); b != nil {
		b.end(cause)
		for _, g := range b.all() {
			_ = g.exclusively(context.Background(), g.advanceAll) // it cannot fail
			g.awaitReads()
		}
		s.agenda.reset()
		s.detached = true
		if !b.isEmpty() {
			signal(s.nudged)
		}
	}
}

// refresh reads the groups that are not open from the log, adds the given ones, and mends what is lost. The caller holds the turn.
func (s *Service) refresh(ctx context.Context, add ...pops.Key) (*scan, error) {
	if !s.leads() {
		return nil, errNotLeading
	}
	if err := s.awaitOwnRecords(ctx); err != nil {
		return nil, err
	}
	found, err := s.scan(ctx, false)
	if err != nil {
		return nil, err
	}
	for _, k := range add {
		found.group(k)
	}
	b := &book{byKey: map[pops.Key]*group{}, byTopic: map[string][]*group{}, mended: found.Mended, opening: len(add) > 0}
	old := s.book.Load()
	if old == nil {
		old = new(book)
		old.term, old.end = context.WithCancelCause(context.Background())
		context.AfterFunc(s.leading, func() { old.end(errNotLeading) })
		s.ReloadTables()
		s.unswept.Store(true)
	}
	b.term, b.end, b.searched, b.prepared = old.term, old.end, old.searched, old.prepared
	for k, g := range old.all() {
		if g.queue != nil {
			found.groups[k] = g
		} else {
			s.agenda.remove(g)
		}
	}
	for _, g := range found.groups {
		b.add(g)
	}
	s.book.Store(b)
	for _, g := range found.groups {
		if g.queue == nil {
			g.alert()
		}
	}
	s.newest.Store(found.Newest)
	s.orders.Outdate()
	s.outdated = false
	err = s.mend(ctx, b, found)
	s.unmended.Store(err != nil)
	if errors.Is(err, syscall.ENOSPC) { // workers must be able to make room
		s.complain(err)
		return found, nil
	}
	return found, err
}

// awaitOwnRecords fails if the queues lack a record of a closed group. Reading that group from the log would lose jobs.
func (s *Service) awaitOwnRecords(ctx context.Context) error {
	b, written := s.book.Load(), int64(0)
	if b == nil {
		return nil
	}
	for _, g := range b.all() {
		if g.queue == nil {
			written = max(written, g.written)
		}
	}
	return s.awaitRecords(ctx, written)
}

// awaitRecords fails unless the queues get the records before a physical offset.
func (s *Service) awaitRecords(ctx context.Context, written int64) error {
	if err := s.store.WaitReadable(ctx); err != nil || s.store.Reader().Dispatched() >= written {
		return err
	}
	return errors.New("the last records of a work queue are not synced yet; try again")
}
