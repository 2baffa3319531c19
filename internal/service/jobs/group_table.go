package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"syscall"

	"github.com/rocketstore/rocketstore/internal/service/jobs/board"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// groupTable is the memory of all groups. It is read from the log, and ends with the term or at a truncation.
type groupTable struct {
	term context.Context
	end  context.CancelCauseFunc

	mu      sync.RWMutex
	byKey   map[pops.Key]*Group
	byTopic map[string][]*Group // see queueTopics
	byName  map[string][]*Group
	lent    bool // somebody may be reading byKey without the lock

	// The turn guards these.
	restored []pops.Mark
	searched bool  // the losses that only a search finds are restored; see goingBack
	prepared bool  // a group was opened in this term
	written  int64 // physical offset after the last record of the groups that were removed
	checked  int   // the number of groups after the last search for spent ones
}

// group returns a group, or nil.
func (t *groupTable) group(k pops.Key) *Group {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byKey[k]
}

func (t *groupTable) isEmpty() bool { return t.size() == 0 }

func (t *groupTable) size() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.byKey)
}

// all returns the present groups in a map that never changes.
func (t *groupTable) all() map[pops.Key]*Group {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lent = true
	return t.byKey
}

// add enters a group that the table lacks. The caller holds the turn.
func (t *groupTable) add(g *Group) {
	if g.term == nil {
		g.term, g.asRead = t.term, true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unshare()
	t.byKey[g.Key] = g
	t.byName[g.Name] = append(t.byName[g.Name], g)
	for _, topic := range queueTopics(g.Key) {
		t.byTopic[topic] = append(t.byTopic[topic], g)
	}
}

// remove takes a closed group out of the table. The caller holds the turn.
func (t *groupTable) remove(g *Group) {
	t.written = max(t.written, g.written)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unshare()
	delete(t.byKey, g.Key)
	removeFrom(t.byName, g.Name, g)
	for _, topic := range queueTopics(g.Key) {
		removeFrom(t.byTopic, topic, g)
	}
}

// removeFrom takes a group out of one list of an index. The search begins with the newest groups, which are the most likely to go.
func removeFrom(index map[string][]*Group, key string, g *Group) {
	list := index[key]
	for i, other := range slices.Backward(list) {
		if other == g {
			index[key] = slices.Delete(list, i, i+1)
			break
		}
	}
	if len(index[key]) == 0 {
		delete(index, key)
	}
}

// unshare lets the caller change byKey. It needs mu.
func (t *groupTable) unshare() {
	if t.lent {
		t.byKey, t.lent = maps.Clone(t.byKey), false
	}
}

// named returns the groups of one name in all topics.
func (t *groupTable) named(name string) []*Group {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Clone(t.byName[name])
}

// wakeReaders wakes the groups that read a topic.
func (t *groupTable) wakeReaders(topic string) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, g := range t.byTopic[topic] {
		g.wakeNow()
	}
}

// groupToOpen returns a closed group as the log has it now. It reads the log only if the group table may differ from that.
// The caller holds the turn.
func (s *Service) groupToOpen(ctx context.Context, k pops.Key) (*Group, error) {
	g, err := s.rememberedGroup(ctx, k)
	if err != nil {
		return nil, err
	}
	if g == nil {
		found, err := s.refresh(ctx, k)
		if err != nil {
			return nil, err
		}
		g = found.groups[k]
	}
	s.prepareTable()
	return g, nil
}

// rememberedGroup returns a closed group if its memory is as good as the log, and otherwise nil. The caller holds the turn.
//
// Memory changes only after a batch is stored, and closing records the rest. So the two differ only if closing has failed, or if an
// offset was set from outside. Only the marks tell which jobs such an offset has taken back.
func (s *Service) rememberedGroup(ctx context.Context, k pops.Key) (*Group, error) {
	if !s.isTableCurrent() {
		return nil, nil
	}
	if err := s.Store.WaitReadable(ctx); err != nil {
		return nil, err
	}
	g, matchesLog := s.GroupsFor([]pops.Key{k})[0], false
	err := g.Exclusively(ctx, func() error {
		err := g.followResets(ctx)
		awaitsReset := slices.ContainsFunc(g.Queues, func(gq *board.Queue) bool { return gq.Rewound || gq.Next < gq.Saved })
		changedBeforeReset := awaitsReset && !g.asRead // the reset at the opening would undo that change
		matchesLog = !g.diverged && !changedBeforeReset
		return err
	})
	if err != nil || !matchesLog {
		return nil, err
	}
	return g, nil
}

// prepareTable lowers the store's own offsets before the first group of a term opens. A repair or an import may have shortened their
// queues. The caller holds the turn.
func (s *Service) prepareTable() {
	t := s.table.Load()
	if t.prepared {
		return
	}
	t.prepared = true
	lowered := s.lowerOffsets()
	if lowered {
		s.offsets.markUnsaved()
		s.Complain(s.offsets.save())
	}
}

// isTableCurrent reports whether another reading of the log would tell nothing new about the groups. The caller holds the turn.
func (s *Service) isTableCurrent() bool {
	t := s.table.Load()
	if t == nil {
		return false
	}
	allRestored := t.searched && !s.awaitsRemedy()
	return allRestored && s.leads() && !s.IsCopy()
}

// ForgetDeleted follows the deletion of a group, which had some keys. The caller holds the turn.
func (s *Service) ForgetDeleted(ctx context.Context, name string, keys []pops.Key) {
	s.Tables.ForgetUnentered(func(other string) bool { return other == name })
	s.Complain(s.endHabits(context.WithoutCancel(ctx)))
	s.pulled.Delete(name)
	s.ForgetCounts(func(k pops.Key) bool { return k.Name == name })
	s.SaveForRocketMQ(s.offsets.isSaveCheap(0), keys...)
	s.dropSpent(s.GroupsFor(keys))
}

// dropSpent removes those of some groups from the group table of which nothing is left. The caller holds the turn.
//
// A deleted group stays while the log has its retries, because a new group of that name must skip them. Nothing reports when
// retention takes those. So all groups are checked whenever their number has doubled, which costs each new group two checks.
func (s *Service) dropSpent(groups []*Group) {
	t := s.table.Load()
	checksAll := t.size() > 2*t.checked
	if checksAll {
		groups = slices.Collect(maps.Values(t.all()))
	}
	for _, g := range groups {
		isLast := t.size() == 1 // the upkeep of the log needs a group; see restoreLostJobs
		if !isLast && g.isSpent() {
			t.remove(g)
			s.agenda.remove(g)
		}
	}
	if checksAll {
		t.checked = t.size()
	}
}

// isSpent reports whether a new group would serve as well as this one.
func (g *Group) isSpent() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.forgotten() || g.diverged || g.writes > 0 {
		return false
	}
	// A new check point must differ from the old ones, or their acknowledgements would end it. So those keep the group until
	// the next reading of the log misses them.
	hadPoints := slices.ContainsFunc(g.Queues, func(gq *board.Queue) bool { return gq.MaxPop > 0 })
	hasWork := g.HasJobs() || g.hasUnreadCopies() || g.unmerged
	return !hadPoints && !hasWork && len(g.validMarks()) == 0
}

// leads reports whether the service may have a group table. The caller holds the turn.
func (s *Service) leads() bool {
	return s.leading != nil && s.leading.Err() == nil && s.open.Err() == nil
}

// dropTable ends all receipts, and waits for the reads and writes that rest on the group table. The caller holds the turn.
func (s *Service) dropTable(cause error) {
	if t := s.table.Swap(nil); t != nil {
		t.end(cause)
		for _, g := range t.all() {
			_ = g.Exclusively(context.Background(), func() error { // it cannot fail
				g.InterruptHandlers(fmt.Errorf("%w: %w", ErrExpired, cause))
				g.advanceAll()
				return nil
			})
			g.awaitReads()
		}
		s.agenda.reset()
		s.lostAt.Store(0)
		s.detached = true
		if !t.isEmpty() {
			signal(s.nudged)
		}
	}
}

// refresh reads the groups that are not open from the log, adds the given ones, and restores lost jobs. The caller holds the turn.
func (s *Service) refresh(ctx context.Context, add ...pops.Key) (*scan, error) {
	if !s.leads() {
		return nil, errNotLeading
	}
	lostAt := s.lostAt.Load()
	if err := s.awaitOwnRecords(ctx, lostAt); err != nil {
		return nil, err
	}
	old, open := s.table.Load(), map[pops.Key]*Group{}
	for k, g := range cmp.Or(old, new(groupTable)).all() {
		if g.queue != nil {
			open[k] = g
		}
	}
	found, err := s.scanBeside(ctx, len(add) > 0, open) // workers must be able to make room
	if err != nil {
		return nil, err
	}
	if err := s.updateHabits(ctx); err != nil {
		return nil, err
	}
	for _, k := range add {
		found.group(k)
	}
	t := &groupTable{
		byKey: map[pops.Key]*Group{}, byTopic: map[string][]*Group{}, byName: map[string][]*Group{}, restored: found.Restored,
	}
	if old == nil {
		old = new(groupTable)
		old.term, old.end = context.WithCancelCause(context.Background())
		context.AfterFunc(s.leading, func() { old.end(errNotLeading) })
		s.Tables.ReloadTables()
		s.unswept.Store(true)
	}
	t.term, t.end, t.searched, t.prepared = old.term, old.end, old.searched, old.prepared
	for _, g := range old.all() {
		if g.queue == nil {
			s.agenda.remove(g)
		}
	}
	for _, g := range found.groups {
		t.add(g)
	}
	s.table.Store(t)
	for _, g := range found.groups {
		if g.queue == nil {
			g.wakeNow()
		}
	}
	s.newest.Store(found.Newest)
	s.orders.Outdate()
	s.outdated = false
	err = found.restoreLostJobs(ctx, t)
	s.unrestored.Store(err != nil)
	s.lostAt.CompareAndSwap(lostAt, 0)
	if errors.Is(err, syscall.ENOSPC) { // workers must be able to make room
		s.Complain(err)
		return found, nil
	}
	return found, err
}

// awaitOwnRecords fails if the queues lack a record of a closed group, or the mark of a loss. Reading the log would then lose jobs.
func (s *Service) awaitOwnRecords(ctx context.Context, lostAt int64) error {
	t := s.table.Load()
	if t == nil {
		return nil
	}
	written := t.written
	for _, g := range t.all() {
		if g.queue == nil {
			written = max(written, g.written)
		}
	}
	if lostAt > 0 {
		_ = s.Store.AwaitSync(ctx, lostAt) // awaitRecords tells whether it has worked
		written = max(written, lostAt)
	}
	return s.awaitRecords(ctx, written)
}

// awaitRecords fails unless the queues get the records before a physical offset.
func (s *shared) awaitRecords(ctx context.Context, written int64) error {
	if err := s.Store.WaitReadable(ctx); err != nil || s.Store.Reader().Dispatched() >= written {
		return err
	}
	return errors.New("the last records of a work queue are not synced yet; try again")
}
