package clients

import (
	"maps"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/text/filter"
)

// Poppers holds the connections that have popped lately, for tools. A proxy sends no heartbeats for its consumers. Its
// connections are not members of the group: they get no queues and no notices.
type Poppers struct{ all *Registry }

// NewPoppers returns an empty list.
func NewPoppers() *Poppers { return &Poppers{NewRegistry()} }

// Track records a pop. It keeps copies of the strings. Past the limits of a [Registry], the connection is not listed.
func (p *Poppers) Track(group, topic string, s Subscription, m Member) {
	known, renewed := p.renew(group, topic, &s, &m)
	if renewed {
		return
	}
	own := &Subscription{Version: m.Seen.UnixMilli(), Expression: strings.Clone(s.Expression), SQL: s.SQL}
	if !s.SQL {
		own.Filter = filter.ParseTags(s.Expression)
	}
	all := make(map[string]*Subscription, len(known)+1)
	maps.Copy(all, known)
	all[strings.Clone(topic)], m.ID = own, m.Session.RemoteAddr()
	_, _ = p.all.JoinConsumer(&Consumer{
		Group: strings.Clone(group), Kind: "CONSUME_POP", Model: "CLUSTERING", From: "CONSUME_FROM_LAST_OFFSET", Subscriptions: all,
	}, m)
}

// renew records the time of a pop that brings nothing else. It also returns the group's subscriptions.
func (p *Poppers) renew(group, topic string, s *Subscription, m *Member) (known map[string]*Subscription, ok bool) {
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	g := p.all.consumers[group]
	if g == nil {
		return nil, false
	}
	member, last := g.members[m.Session], g.subscriptions[topic]
	if ok = member != nil && last != nil && last.Expression == s.Expression && last.SQL == s.SQL; ok {
		member.Seen = m.Seen
	}
	return g.subscriptions, ok
}

// Consumers is like [Registry.Consumers].
func (p *Poppers) Consumers(group string) (Consumer, []Member) { return p.all.Consumers(group) }

// Lost removes a connection.
func (p *Poppers) Lost(c Session) { p.all.Lost(c) }

// Expire removes each connection from the groups for which it has not popped since the given time.
func (p *Poppers) Expire(since time.Time) {
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	for name, g := range p.all.consumers {
		for c, m := range g.members {
			if m.Seen.Before(since) {
				p.all.dropConsumer(name, c)
			}
		}
	}
}
