package clients

import (
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/wire/share"
)

// The members of a group should agree on their subscriptions, but they differ during a deployment. RocketMQ keeps one subscription for
// each topic, the one with the highest version. A version is the time on a client's machine. So if a member that wants the tag "paid"
// is replaced by one that wants "sent" and whose clock is a minute behind, RocketMQ still filters by "paid". The new member then commits
// offsets past its messages.
//
// Here each member has the subscriptions of its last heartbeat, and they end with it. Members that agree share one variant, so a large
// group costs no more than a small one. Versions decide only for tools, and for pulls from a connection that is not a member.

// variant is the subscriptions on which some members of a group agree.
type variant struct {
	byTopic map[string]*Subscription // each with the highest version that a member has announced; replaced, never modified
	members int
	size    int64       // estimated bytes
	payer   share.Owner // whose share they use: the member that has made them larger last
}

// SameFilter reports whether two subscriptions select the same messages.
func (s *Subscription) SameFilter(other *Subscription) bool {
	if s == other {
		return true
	}
	sameKind := s.SQL == other.SQL && (s.Err == nil) == (other.Err == nil)
	return sameKind && s.Expression == other.Expression && maps.Equal(s.Filter, other.Filter)
}

// subscribe gives a member the subscriptions of a heartbeat. It reports whether there was room, and otherwise changes nothing.
func (r *Registry) subscribe(g *consumerGroup, m *Member, h *Consumer) bool {
	own := g.variantOf[m.Session]
	if h.Unchanged && own != nil {
		return true
	}
	v := g.findVariant(h)
	if v == nil {
		v = new(variant)
		if own != nil && own.members == 1 {
			v = own
		}
		fits := r.resize(v, m.Owner, h.size())
		if !fits {
			return false
		}
		v.byTopic = h.Subscriptions
	} else if !h.Unchanged {
		v.byTopic = newest(h.Subscriptions, v)
	}
	v.members++
	r.unsubscribe(g, m.Session)
	g.variantOf[m.Session] = v
	g.variants = append(without(g.variants, v), v)
	return true
}

// unsubscribe takes a session out of its variant, if it has one.
func (r *Registry) unsubscribe(g *consumerGroup, c Session) {
	v := g.variantOf[c]
	if v == nil {
		return
	}
	delete(g.variantOf, c)
	v.members--
	if v.members == 0 {
		r.sizes.Give(v.payer, v.size)
		g.variants = without(g.variants, v)
	}
}

// resize sets the size of a variant for a member, and reports whether there was room.
func (r *Registry) resize(v *variant, by share.Owner, size int64) bool {
	kept := v.size // what stays with its payer
	if size <= v.size {
		by = v.payer
	} else if by != v.payer {
		kept = 0
	}
	if !r.sizes.Take(by, size-kept, maxSubscribed, share.ClientBytes) {
		return false
	}
	r.sizes.Give(v.payer, v.size-kept)
	v.payer, v.size = by, size
	return true
}

// findVariant returns the variant that a heartbeat describes, or nil. A heartbeat without subscriptions means the latest one.
func (g *consumerGroup) findVariant(h *Consumer) *variant {
	for _, v := range slices.Backward(g.variants) {
		if h.Unchanged || maps.EqualFunc(v.byTopic, h.Subscriptions, (*Subscription).SameFilter) {
			return v
		}
	}
	return nil
}

// summarize sets the group's subscriptions from its variants, of which it has at least one. It reports whether the topics have changed.
func (g *consumerGroup) summarize() (changed bool) {
	before := g.subscriptions
	g.subscriptions = g.variants[len(g.variants)-1].byTopic
	if len(g.variants) > 1 {
		g.subscriptions = newest(g.subscriptions, g.variants...)
	}
	return !maps.EqualFunc(before, g.subscriptions, func(_, _ *Subscription) bool { return true })
}

// newest returns a copy of byTopic, in which each subscription is replaced by any of a higher version in the variants.
func newest(byTopic map[string]*Subscription, variants ...*variant) map[string]*Subscription {
	all := maps.Clone(byTopic)
	for _, v := range variants {
		for topic, s := range v.byTopic {
			if best := all[topic]; best != nil && s.Version > best.Version {
				all[topic] = s
			}
		}
	}
	return all
}

func without(variants []*variant, v *variant) []*variant {
	return slices.DeleteFunc(variants, func(other *variant) bool { return other == v })
}
