package groups

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketstore/rocketstore/config"
	"github.com/rocketstore/rocketstore/internal/engine/reader"
	"github.com/rocketstore/rocketstore/internal/state/backlog"
	"github.com/rocketstore/rocketstore/internal/state/pops"
)

// CheckKnown refuses the names of an operator's call if one of them may be mistyped. The topic may be empty.
// The error then matches reader.ErrNotFound.
//
// A group is known from its offsets, settings, jobs, dead letters, open work queues and running loops. A topic is known from its
// queues, or because the group uses it.
func (s *Service) CheckKnown(ctx context.Context, k pops.Key) error {
	noQueues, err := s.lacksQueues(k)
	if err != nil {
		return err
	}
	topics := slices.Concat(s.store.Progress().Topics(k.Name), s.Jobs.OpenTopics(k.Name), s.readers.topicsOf(k.Name))
	known := len(topics) > 0
	if !known {
		if err := s.readTable(func(t *config.SubscriptionGroups) { _, known = t.Table.Get(k.Name) }); err != nil {
			return err
		}
	}
	topicKnown := func() bool { return !noQueues || slices.Contains(topics, k.Topic) }
	if !known || !topicKnown() { // only now is it worth a look at all groups
		all, err := s.List(ctx, k.Name)
		if err != nil {
			return err
		}
		more, listed := all[k.Name]
		topics, known = append(topics, more...), known || listed
	}
	switch {
	case !known:
		return unknownError("the store has no such group; check the name, or create the group first: open its work queue, or set an offset")
	case !topicKnown():
		return unknownError(fmt.Sprintf("the store has no topic %q; check the name", k.Topic))
	}
	return nil
}

// lacksQueues refuses invalid names, and reports whether k names a topic without queues.
func (s *Service) lacksQueues(k pops.Key) (bool, error) {
	if k.Topic == "" {
		return false, s.CheckGroup(k.Name)
	}
	if err := s.Check(k); err != nil {
		return false, err
	}
	spans, err := s.Spans(k)
	return len(spans) == 0, err
}

// unknownError matches reader.ErrNotFound, whose own text speaks of a message.
type unknownError string

func (e unknownError) Error() string { return string(e) }
func (unknownError) Unwrap() error   { return reader.ErrNotFound }

// topicsOf returns the topics in which a group has a cursor. They may repeat.
func (r *readers) topicsOf(group string) (topics []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key := range r.cursors {
		if key.Name == group {
			topics = append(topics, key.Topic)
		}
	}
	return topics
}

// Remains says what is left of a group.
type Remains int

// The remains.
const (
	Alive       Remains = iota
	Offsets             // a broker has deleted the group, but kept its offsets and jobs
	DeadLetters         // it has neither settings, offsets nor jobs
)

// RemainsOf returns what is left of some groups that [Service.List] has named.
func (s *Service) RemainsOf(ctx context.Context, groups []string) (map[string]Remains, error) {
	keys, err := s.Keys(ctx)
	if err != nil {
		return nil, err
	}
	hasProgress := map[string]bool{}
	for _, k := range keys {
		hasProgress[k.Name] = true
	}
	all := map[string]Remains{}
	err = s.readTable(func(t *config.SubscriptionGroups) {
		for _, name := range groups {
			_, listed := t.Table.Get(name)
			switch {
			case !listed && !hasProgress[name]:
				all[name] = DeadLetters
			case backlog.IsDeleted(t, name):
				all[name] = Offsets
			}
		}
	})
	for name := range all {
		if inUse := len(s.Jobs.OpenTopics(name))+len(s.readers.topicsOf(name)) > 0; inUse {
			delete(all, name)
		}
	}
	return all, err
}
