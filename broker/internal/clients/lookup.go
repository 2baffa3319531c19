package clients

import (
	"cmp"
	"maps"
	"slices"
)

// sorted returns copies of members, sorted by id and address.
func sorted(members map[Session]*Member) (list []Member) {
	for _, m := range members {
		list = append(list, *m)
	}
	slices.SortFunc(list, func(a, b Member) int {
		if a.ID != b.ID {
			return cmp.Compare(a.ID, b.ID)
		}
		return cmp.Compare(a.Session.RemoteAddr(), b.Session.RemoteAddr())
	})
	return list
}

// Consumers returns what a consumer group has announced last, and its members sorted by id. An offline group has none.
func (r *Registry) Consumers(group string) (Consumer, []Member) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return Consumer{}, nil
	}
	return Consumer{Group: group, Kind: g.kind, Model: g.model, From: g.from, Subscriptions: g.subscriptions}, sorted(g.members)
}

// sessions returns the connections of a consumer group.
func (r *Registry) sessions(group string) []Session {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if g := r.consumers[group]; g != nil {
		return slices.Collect(maps.Keys(g.members))
	}
	return nil
}

// MemberList returns a group's sorted client ids in encoded form, or nil. All members ask at the same time, so the
// result is kept until they change, and every call must pass the same encoding.
func (r *Registry) MemberList(group string, encode func(ids []string) []byte) []byte {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return nil
	}
	if kept := g.list.Load(); kept != nil {
		return *kept
	}
	ids := make([]string, 0, len(g.members))
	for _, m := range g.members {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	list := encode(slices.Compact(ids))
	g.list.Store(&list)
	return list
}

// Subscription returns a group's subscription to a topic, whether the group broadcasts, and whether it is connected.
func (r *Registry) Subscription(group, topic string) (s *Subscription, broadcast, known bool) {
	return r.SubscriptionOf(nil, group, topic)
}

// SubscriptionOf is like [Registry.Subscription], but prefers the subscription of the member on a connection.
func (r *Registry) SubscriptionOf(c Session, group, topic string) (s *Subscription, broadcast, known bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return nil, false, false
	}
	s = g.subscriptions[topic]
	if own := g.variantOf[c]; own != nil {
		s = cmp.Or(own.byTopic[topic], s)
	}
	return s, g.model == "BROADCASTING", true
}

// ConsumerID returns the client id of a group's member on a connection, and whether the group broadcasts.
func (r *Registry) ConsumerID(group string, c Session) (id string, broadcast, known bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	if g == nil {
		return "", false, false
	}
	if m := g.members[c]; m != nil {
		id, known = m.ID, true
	}
	return id, g.model == "BROADCASTING", known
}

// MaySubscribe reports whether a group subscribes to a topic, or has subscriptions that are unknown.
func (r *Registry) MaySubscribe(group, topic string) bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	g := r.consumers[group]
	return g == nil || len(g.subscriptions) == 0 || g.subscriptions[topic] != nil
}

// Subscribers returns the connected groups that subscribe to a topic.
func (r *Registry) Subscribers(topic string) (groups []string) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for name, g := range r.consumers {
		if g.subscriptions[topic] != nil {
			groups = append(groups, name)
		}
	}
	return groups
}

// ProducerGroups returns the sorted names of the connected producer groups.
func (r *Registry) ProducerGroups() []string {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Sorted(maps.Keys(r.producers))
}

// Producers returns the members of a producer group, sorted by id.
func (r *Registry) Producers(group string) []Member {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return sorted(r.producers[group])
}

// HasProducer reports whether a producer of the group is connected.
func (r *Registry) HasProducer(group string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.producers[group]) > 0
}

// NextProducers returns a limited number of a group's members that pass may. Each call starts at the next one,
// but a preferred one comes first.
func (r *Registry) NextProducers(group string, most int, may, preferred func(Member) bool) []Member {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := slices.DeleteFunc(sorted(r.producers[group]), func(m Member) bool { return !may(m) })
	if len(all) == 0 {
		return nil
	}
	first := r.turns[group] % len(all)
	if i := slices.IndexFunc(all, preferred); i >= 0 {
		first = i
	} else {
		r.turns[group] = first + 1
	}
	all = slices.Concat(all[first:], all[:first])
	return all[:min(len(all), most)]
}
