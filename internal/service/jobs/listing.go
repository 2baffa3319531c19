package jobs

import (
	"errors"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/consumequeue"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// Listing is what RocketMQ must find in its tables. It drops the check points of an unknown topic or group, and serves no
// unknown retry topic. So a group's listing is saved before the records that need it.
type Listing struct {
	pops.Key
	Open, Ordered bool
	// Queues is the number of queues of the group's topic.
	Queues int32
	// Retries and Dead report that the group has such copies, or is about to store one.
	Retries, Dead bool
}

// Lister enters what a table lacks, and saves it. first is true until it has succeeded for an open group.
type Lister func(l Listing, first bool) error

// TableFiles loads and saves the tables of config/.
type TableFiles interface {
	// LoadTable fails with errors.ErrUnsupported if the program keeps the table in memory.
	LoadTable(t config.Table) error
	SaveTable(t config.Table) error
}

// ListWith replaces Options.Files until undo is called. A broker keeps the tables in memory, and would overwrite other edits.
// The lister runs while the service may stand still, so it must not call the service.
func (s *Service) ListWith(l Lister) (undo func()) {
	s.lister.Store(&l)
	s.brokered.Store(true)
	return func() { s.lister.CompareAndSwap(&l, nil) }
}

// listed is a listing that was saved, and the lister that has saved it.
type listed struct {
	Listing
	by *Lister
}

// listing returns what the group needs so far. The caller holds mu.
func (g *group) listing() Listing {
	rd := g.store.Reader()
	exists := func(q *consumequeue.Queue) bool { return q != nil && !g.Removals.IsDeleted(q) }
	l := Listing{
		Key: g.Key, Open: g.queue != nil, Ordered: g.ordered(),
		Retries: exists(rd.Queue(g.TopicOf(pops.FromRetry), 0)), Dead: exists(rd.Queue(g.DeadLetters(), 0)),
	}
	for q := range rd.Queues(g.Topic) {
		if q.ID() >= l.Queues && exists(q) {
			l.Queues = max(q.ID(), q.ID()+1)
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
	first := l.Open && (want.by != g.listed.by || !g.listed.Open)
	g.mu.Unlock()
	var err error
	if want.by != nil {
		err = (*want.by)(l, first)
	} else if err = g.enter(g.Files, l); errors.Is(err, errors.ErrUnsupported) {
		err = nil // it has to wait for Close
	}
	if g.mu.Lock(); err == nil {
		g.listed = want
	}
	g.complain(err)
}

// enter edits the two tables.
func (s *Service) enter(files TableFiles, l Listing) error {
	s.Tables.Lock()
	defer s.Tables.Unlock()
	line := s.store.Encoder().Dialect.Name
	topics, groups := &config.Topics{Header: config.Header{Line: line}}, &config.SubscriptionGroups{Header: config.Header{Line: line}}
	if err := errors.Join(files.LoadTable(topics), files.LoadTable(groups)); err != nil {
		return err
	}
	changed := false
	listTopic := func(name string, queues int32, needed bool) {
		if _, known := topics.Table.Get(name); needed && (!known || !s.brokered.Load()) {
			_, grown := state.ListTopic(topics, name, queues)
			changed = changed || grown
		}
	}
	listTopic(l.DeadLetters(), 1, l.Dead)
	listTopic(l.TopicOf(pops.FromRetry), 1, s.hasRetryTopic(l.Key) && (l.Queues > 0 || l.Retries))
	listTopic(l.Topic, l.Queues, l.Queues > 0)
	var err error
	if changed {
		err = files.SaveTable(topics)
	}
	if _, known := groups.Table.Get(l.Name); known {
		return err
	}
	entry := config.NewGroup(l.Name)
	entry.ConsumeMessageOrderly = l.Ordered
	groups.Table.Set(l.Name, entry)
	return errors.Join(err, files.SaveTable(groups))
}

// ownFiles loads and saves the tables directly in the store's directory, even if the program keeps them in memory.
type ownFiles struct{ fsys mappedfile.FS }

func (f ownFiles) LoadTable(t config.Table) error {
	_, err := config.Load[mappedfile.File](f.fsys, t)
	return err
}

func (f ownFiles) SaveTable(t config.Table) error {
	return config.SaveChanges[mappedfile.File](f.fsys, t)
}
