package jobs

import (
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/reserve"
	"github.com/rocketstore/rocketstore/internal/state"
	"github.com/rocketstore/rocketstore/internal/state/pops"
	"github.com/rocketstore/rocketstore/mappedfile"
)

// entries is what the saved tables are known to hold. The zero value knows nothing.
type entries struct {
	queues map[string]int32 // by topic
	groups map[string]bool
}

func entriesOf(topics *config.Topics, groups *config.SubscriptionGroups) entries {
	e := entries{make(map[string]int32, topics.Table.Len()), make(map[string]bool, groups.Table.Len())}
	for name, t := range topics.Table.All() {
		e.queues[name] = t.ReadQueues
	}
	for name := range groups.Table.All() {
		e.groups[name] = true
	}
	return e
}

// missingTopics yields the topics that a listing adds or enlarges, with their numbers of queues.
func (s *Service) missingTopics(e *entries, l Listing) iter.Seq2[string, int32] {
	return func(yield func(string, int32) bool) {
		offer := func(name string, queues int32, needed bool) bool {
			if !needed {
				return true
			}
			has, known := e.queues[name]
			keepsQueues := has >= queues || s.brokered.Load()
			if known && keepsQueues {
				return true
			}
			return yield(name, queues)
		}
		mayHaveRetries := l.Queues > 0 || l.Retries
		_ = offer(l.DeadLetters(), 1, l.Dead) &&
			offer(l.TopicOf(pops.FromRetry), 1, s.hasRetryTopic(l.Key) && mayHaveRetries) &&
			offer(l.Topic, l.Queues, l.Queues > 0)
	}
}

func (s *Service) lacks(e *entries, l Listing) bool {
	for range s.missingTopics(e, l) {
		return true
	}
	return !e.groups[l.Name]
}

// EnterGroups saves the habits and the listings that are not urgent.
func (s *Service) EnterGroups() error {
	if err := s.saveHabits(); err != nil {
		return err
	}
	if s.lister.Load() != nil {
		s.unentered.Clear()
	}
	if !s.hasUnentered() {
		return nil
	}
	return s.enter()
}

func (s *Service) hasUnentered() bool {
	for range s.unentered.Range {
		return true
	}
	return false
}

// forgetUnentered keeps a deleted group out of the tables. The caller holds the turn.
func (s *Service) forgetUnentered(name string) {
	s.newHabits.forget(func(h habit, _ string) bool { return h.group == name })
	for k := range s.unentered.Range {
		if k.(pops.Key).Name == name {
			s.unentered.Delete(k)
		}
	}
}

// enter saves some listings, and those that wait. Each write replaces a whole file, so it includes what the other open groups need.
func (s *Service) enter(wanted ...Listing) error {
	s.Tables.Lock()
	defer s.Tables.Unlock()
	waiting := map[any]any{}
	for k, ordered := range s.unentered.Range {
		waiting[k] = ordered
		wanted = append(wanted, s.listingOf(k.(pops.Key), *ordered.(*bool)))
	}
	known, _ := s.entries.Get() // it cannot fail
	if slices.ContainsFunc(wanted, func(l Listing) bool { return s.lacks(known, l) }) {
		var err error
		// A table that the program keeps has to wait for Close.
		if *known, err = s.editTables(s.Files, wanted); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	for k, ordered := range waiting {
		s.unentered.CompareAndDelete(k, ordered)
	}
	return nil
}

// enterAtClose enters the groups that have used jobs, even into the tables that the program keeps.
func (s *Service) enterAtClose(groups map[pops.Key]*group) error {
	var wanted []Listing
	for _, k := range keysWhere(groups, func(g *group) bool { return g.works() && !g.forgotten() }) {
		wanted = append(wanted, s.listingOf(k, false))
	}
	if len(wanted) == 0 {
		return nil
	}
	return s.Reserve.Do(reserve.State, func() error {
		s.Tables.Lock()
		defer s.Tables.Unlock()
		_, err := s.editTables(ownFiles{s.FS}, wanted)
		return err
	})
}

// editTables enters some listings and those of the open groups, and returns what the tables then hold. The caller holds Tables.
func (s *Service) editTables(files TableFiles, wanted []Listing) (entries, error) {
	header := config.Header{Line: s.store.Encoder().Dialect.Name}
	topics, groups := &config.Topics{Header: header}, &config.SubscriptionGroups{Header: header}
	for _, t := range []config.Table{topics, groups} {
		if err := files.LoadTable(t); err != nil {
			return entries{}, err
		}
	}
	wanted = slices.Clone(wanted)
	for k, q := range s.queues.Range {
		wanted = append(wanted, s.listingOf(k.(pops.Key), q.(*Queue).Order().IsByQueue()))
	}
	slices.SortStableFunc(wanted, func(a, b Listing) int { return a.Compare(b.Key) })
	known, newTopics, newGroups := entriesOf(topics, groups), false, false
	for _, l := range wanted {
		for name, queues := range s.missingTopics(&known, l) {
			state.ListTopic(topics, name, queues)
			known.queues[name], newTopics = queues, true
		}
		if !known.groups[l.Name] {
			entry := config.NewGroup(l.Name)
			entry.ConsumeMessageOrderly = l.Ordered
			groups.Table.Set(l.Name, entry)
			known.groups[l.Name], newGroups = true, true
		}
	}
	var err error
	if newTopics {
		err = files.SaveTable(topics)
	}
	if newGroups { // each table is of use without the other
		err = errors.Join(err, files.SaveTable(groups))
	}
	if err != nil {
		return entries{}, err
	}
	return known, nil
}

// editOwnGroups is a GroupsEditor that works even if the program keeps the table.
func (s *Service) editOwnGroups(_ context.Context, edit func(*config.SubscriptionGroups) bool) error {
	s.Tables.Lock()
	defer s.Tables.Unlock()
	files, t := ownFiles{s.FS}, &config.SubscriptionGroups{Line: s.store.Encoder().Dialect.Name}
	if err := files.LoadTable(t); err != nil || !edit(t) {
		return err
	}
	return files.SaveTable(t)
}

// ownFiles loads and saves the tables directly in the store's directory, even if the program keeps them in memory.
type ownFiles struct{ fsys mappedfile.FS }

func (f ownFiles) LoadTable(t config.Table) error {
	_, err := config.Load(f.fsys, t)
	return err
}

func (f ownFiles) SaveTable(t config.Table) error {
	return config.SaveChanges(f.fsys, t)
}
