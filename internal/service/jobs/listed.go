package jobs

import (
	"context"

	"github.com/rocketstore/rocketstore/internal/service/jobs/listing"
)

// ListWith lets a broker enter the listings until undo is called. The lister runs while the service may stand still, so it must not
// call the service.
func (s *Service) ListWith(l listing.Lister) (undo func()) {
	end := s.Tables.UseLister(l)
	s.wakeAll()
	return func() {
		end()
		s.wakeAll()
	}
}

// listed is a listing that was saved, and the lister that has saved it.
type listed struct {
	listing.Listing
	by *listing.Lister
}

// listing returns what the group needs so far. The caller holds mu.
func (g *Group) listing() listing.Listing {
	l := g.Tables.Of(g.Key, g.Order.IsByQueue())
	l.Open, l.Urgent = g.queue != nil, g.listed.Urgent || g.HasJobs()
	if l.Open {
		l.Letters = g.queue.config.DeadLetters
	}
	return l
}

// list saves a listing, or leaves it to a write that many groups share. A lister is called at once, because a later call could undo a
// deletion. It may release mu meanwhile. Jobs must go on without the listing, so a failure is logged.
func (g *Group) list(l listing.Listing) {
	want := listed{l, g.Tables.Lister()}
	if want == g.listed || g.forgotten() {
		return
	}
	mayWait := !l.Urgent || g.Tables.MayWait() && !g.lacksHabits
	if mayWait && want.by == nil {
		g.listed = want
		g.Tables.EnterLater(l)
		return
	}
	listedAsOpen := g.listed.Open && g.listed.by == want.by
	first := l.Open && !listedAsOpen
	g.mu.Unlock()
	var err error
	if want.by != nil {
		err = (*want.by)(l, first)
	} else {
		err = g.Tables.Enter(l)
	}
	if l.Urgent {
		g.Complain(g.Tables.SaveHabits())
	}
	g.mu.Lock()
	if err == nil {
		g.listed = want
	} else {
		g.keepActive()
	}
	g.Complain(err)
}

// updateListing lists an open group. It may release mu meanwhile.
func (g *Group) updateListing() { g.list(g.listing()) }

// listClosed tells a new lister about the copies of closed groups. Overdue jobs become retries as soon as the store opens, which
// is before a broker can call ListWith.
func (u *upkeep) listClosed(ctx context.Context, t *groupTable) {
	lister := u.Tables.Lister()
	if lister == nil || lister == u.informed {
		return
	}
	u.informed = lister
	for _, g := range t.all() {
		u.Complain(g.Exclusively(ctx, func() error {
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
