// Package access holds the users and policies of RocketMQ's ACL 2.0: what a policy means, and how the databases config/users and
// config/acls become a file of access rules. No error and no remark of this package contains a password.
package access

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/text/names"
)

// Actions is a set of actions.
type Actions byte

// The actions, in the order of their numbers in the database.
const (
	Pub Actions = 1 << iota
	Sub
	Create
	Update
	Delete
	Get
	List
	all = List<<1 - 1
)

var actionNames = []string{"Pub", "Sub", "Create", "Update", "Delete", "Get", "List"}

// Names lists the actions.
func (a Actions) Names() (list []string) {
	if a == all {
		return []string{"All"}
	}
	for i, name := range actionNames {
		if a>>i&1 != 0 {
			list = append(list, name)
		}
	}
	return list
}

// Kind is a type of resource.
type Kind byte

// The kinds, in the order of their numbers in the database. No request names a namespace.
const (
	AnyKind Kind = iota
	Cluster
	Namespace
	Topic
	Group
)

var kindNames = []string{"Any", "Cluster", "Namespace", "Topic", "Group"}

func (k Kind) String() string { return kindNames[k] }

// Resource is one named thing, or all things of a kind whose names begin with Name.
type Resource struct {
	Kind   Kind
	Name   string
	Prefix bool
}

// ParseResource reads KIND:NAME, KIND:PREFIX* or *.
func ParseResource(text string) (Resource, error) {
	if text == "*" {
		return Resource{Prefix: true}, nil
	}
	kind, pattern, _ := strings.Cut(text, ":")
	name, prefix := strings.CutSuffix(pattern, "*")
	i := indexFold(kindNames, kind)
	if i <= 0 || pattern == "" || strings.Contains(name, "*") || strings.TrimSpace(name) != name {
		return Resource{}, fmt.Errorf("resource %.200q: want Topic:NAME, Group:NAME, Cluster:NAME or *, and a star only at the end of NAME", text)
	}
	return Resource{Kind(i), name, prefix}, nil
}

func indexFold(list []string, word string) int {
	return slices.IndexFunc(list, func(s string) bool { return strings.EqualFold(s, word) })
}

func (r Resource) String() string {
	switch {
	case r.Kind == AnyKind:
		return "*"
	case r.Prefix:
		return r.Kind.String() + ":" + r.Name + "*"
	}
	return r.Kind.String() + ":" + r.Name
}

func (r Resource) covers(kind Kind, name string) bool {
	switch {
	case r.Kind == AnyKind:
		return true
	case r.Kind != kind:
		return false
	case r.Prefix:
		return strings.HasPrefix(name, r.Name)
	}
	return r.Name == name
}

// Entry is a policy as the file of rules and mqadmin spell it.
type Entry struct {
	Resource  string   `json:"resource" yaml:"resource"`
	Actions   []string `json:"actions" yaml:"actions,flow"`
	SourceIps []string `json:"sourceIps,omitempty" yaml:"sourceIps,flow,omitempty"`
	Decision  string   `json:"decision" yaml:"decision"`
	Default   bool     `json:"default,omitempty" yaml:"default,omitempty"`
}

// Policy allows or denies actions on a resource.
type Policy struct {
	Resource Resource
	Actions  Actions
	Sources  []netip.Prefix // of the clients that it concerns; empty: all
	Deny     bool
	Default  bool // it counts only if no other policy matches
}

// Parse checks an entry.
func (e *Entry) Parse() (p Policy, err error) {
	if p.Resource, err = ParseResource(e.Resource); err != nil {
		return p, err
	}
	for _, name := range e.Actions {
		switch i := indexFold(actionNames, name); {
		case i >= 0:
			p.Actions |= 1 << i
		case strings.EqualFold(name, "All"):
			p.Actions = all
		default:
			return p, fmt.Errorf("action %.80q: want All or some of %v", name, actionNames)
		}
	}
	if p.Actions == 0 {
		return p, errors.New("a policy needs actions, such as [Pub, Sub]")
	}
	for _, text := range e.SourceIps {
		source, ok := parseSource(text)
		if !ok {
			return p, fmt.Errorf("source %.80q: want an IP address, or a range such as 192.0.2.0/24", text)
		}
		p.Sources = append(p.Sources, source)
	}
	p.Deny, p.Default = strings.EqualFold(e.Decision, "Deny"), e.Default
	if !p.Deny && !strings.EqualFold(e.Decision, "Allow") {
		return p, fmt.Errorf("decision %.80q: want Allow or Deny", e.Decision)
	}
	return p, nil
}

// parseSource refuses IPv4 addresses in the form of IPv6, which would match no client.
func parseSource(text string) (netip.Prefix, bool) {
	source, err := netip.ParsePrefix(text)
	if ip, notSingle := netip.ParseAddr(text); notSingle == nil && ip.Zone() == "" {
		source, err = netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	return source, err == nil && !source.Addr().Is4In6()
}

// Entry is the reverse of [Entry.Parse].
func (p *Policy) Entry() Entry {
	e := Entry{Resource: p.Resource.String(), Actions: p.Actions.Names(), Decision: "Allow", Default: p.Default}
	if p.Deny {
		e.Decision = "Deny"
	}
	for _, source := range p.Sources {
		text := source.String()
		if source.IsSingleIP() {
			text = source.Addr().String()
		}
		e.SourceIps = append(e.SourceIps, text)
	}
	return e
}

// Match returns the policy that decides on a request, or nil. A policy needs to name only one of the actions.
// It may name an escaped name in either form.
func Match(list []Policy, kind Kind, name string, actions Actions, peer netip.Addr) (best *Policy) {
	if len(list) == 0 {
		return nil
	}
	original := names.Show(name)
	for i := range list {
		p := &list[i]
		if p.Actions&actions == 0 {
			continue
		}
		namesResource := p.Resource.covers(kind, name) || p.Resource.covers(kind, original)
		if !namesResource || !p.concerns(peer) {
			continue
		}
		if best == nil || p.outranks(best) {
			best = p
		}
	}
	return best
}

// DeniesAny reports whether a policy denies a client one of the actions on anything of a kind.
func DeniesAny(list []Policy, kind Kind, actions Actions, peer netip.Addr) bool {
	return slices.ContainsFunc(list, func(p Policy) bool {
		ofKind := p.Resource.Kind == kind || p.Resource.Kind == AnyKind
		return p.Deny && ofKind && p.Actions&actions != 0 && p.concerns(peer)
	})
}

// concerns reports whether a policy holds for a client. One with an unknown address gets all denials, and no limited permission.
func (p *Policy) concerns(peer netip.Addr) bool {
	if len(p.Sources) == 0 || !peer.IsValid() {
		return len(p.Sources) == 0 || p.Deny
	}
	number := peer.As16()
	if peer.Is4() {
		clear(number[:12]) // RocketMQ compares addresses as numbers, so ::/0 includes IPv4
	}
	return slices.ContainsFunc(p.Sources, func(s netip.Prefix) bool { return s.Contains(peer) || s.Contains(netip.AddrFrom16(number)) })
}

func (p *Policy) outranks(other *Policy) bool {
	switch a, b := p.Resource.precision(), other.Resource.precision(); {
	case p.Default != other.Default:
		return other.Default
	case a != b:
		return a > b
	}
	return p.Deny
}

func (r Resource) precision() int {
	switch {
	case r.Kind == AnyKind:
		return -1
	case r.Prefix:
		return len(r.Name)
	}
	return math.MaxInt
}
