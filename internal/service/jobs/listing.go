package jobs

import (
	"context"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// Listing is what RocketMQ must find in its tables. It drops the check points of an unknown topic or group, and serves no
// unknown retry topic. So a group's listing is saved before the records that need it, and otherwise a moment later.
type Listing struct {
	pops.Key
	Open, Ordered bool
	// Queues is the number of queues of the group's topic.
	Queues int32
	// Retries and Dead report that the group has such copies, or is about to store one.
	Retries, Dead bool
	// Urgent reports that the group has had jobs to record. Until then, the save may follow a moment later.
	Urgent bool
}

// Lister enters what a table lacks, and saves it. first is true until it has succeeded for an open group.
type Lister func(l Listing, first bool) error

// TableFiles loads and saves the tables of config/.
type TableFiles interface {
	// LoadTable fails with errors.ErrUnsupported if the program keeps the table in memory.
	LoadTable(t config.Table) error
	SaveTable(t config.Table) error
}

// GroupsEditor changes the table of groups, and saves it if edit reports a change. It fails with errors.ErrUnsupported if the
// program keeps the table.
type GroupsEditor func(ctx context.Context, edit func(*config.SubscriptionGroups) bool) error

// ListWith replaces Options.Files until undo is called. A broker keeps the tables in memory, and would overwrite other edits.
// The lister runs while the service may stand still, so it must not call the service.
func (s *Service) ListWith(l Lister) (undo func()) {
	s.lister.Store(&l)
	s.brokered.Store(true)
	s.wakeAll()
	return func() {
		s.lister.CompareAndSwap(&l, nil)
		s.wakeAll()
	}
}

// listed is a listing that was saved, and the lister that has saved it.
type listed struct {
	Listing
	by *Lister
}

// listing returns what the group needs so far. The caller holds mu.
func (g *group) listing() Listing {
	l := g.listingOf(g.Key, g.order.IsByQueue())
	l.Open, l.Urgent = g.queue != nil, g.listed.Urgent || g.hasJobs()
	return l
}

func (s *Service) listingOf(k pops.Key, ordered bool) Listing {
	rd := s.store.Reader()
	exists := func(q *consumequeue.Queue) bool { return q != nil && !s.Removals.IsDeleted(q) }
	l := Listing{Key: k, Ordered: ordered, Retries: exists(rd.Queue(k.TopicOf(pops.FromRetry), 0)), Dead: exists(rd.Queue(k.DeadLetters(), 0))}
	for q := range s.store.QueuesBackward(k.Topic) {
		if exists(q) {
			l.Queues = max(q.ID(), q.ID()+1) // the highest id must not overflow
			break
		}
	}
	return l
}

// list saves a listing, unless that is done. It releases mu meanwhile. Jobs must go on without it, so a failure is logged.
func (g *group) list(l Listing) {
	want := listed{l, g.lister.Load()}
	if want == g.listed || g.forgotten() {
		return
	}
	listedAsOpen := g.listed.Open && g.listed.by == want.by
	first := l.Open && !listedAsOpen
	g.mu.Unlock()
	var err error
	if want.by != nil {
		err = (*want.by)(l, first)
	} else {
		err = g.enter(l)
	}
	if l.Urgent {
		g.complain(g.saveHabits())
	}
	g.mu.Lock()
	if err == nil {
		g.listed = want
	} else {
		g.keepActive()
	}
	g.complain(err)
}

// updateListing lists an open group. Unless that is urgent, many groups share a later write. A lister is called at once, because a
// later call could undo a deletion. It may release mu meanwhile.
func (g *group) updateListing() {
	l := g.listing()
	want := listed{Listing: l}
	if l.Urgent || g.lister.Load() != nil {
		g.list(l)
	} else if want != g.listed {
		g.listed = want
		g.unentered.Store(g.Key, new(l.Ordered))
	}
}

// listClosed tells a new lister about the copies of closed groups. Overdue jobs become retries as soon as the store opens, which
// is before a broker can call ListWith.
func (u *upkeep) listClosed(ctx context.Context, t *groupTable) {
	lister := u.lister.Load()
	if lister == nil || lister == u.informed {
		return
	}
	u.informed = lister
	for _, g := range t.all() {
		u.complain(g.exclusively(ctx, func() error {
			l := g.listing()
			hasCopies := l.Retries || l.Dead
			if !l.Open && hasCopies {
				l.Urgent = true
				g.list(l)
			}
			return nil
		}))
	}
}
