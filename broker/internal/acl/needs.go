package acl

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/text/names"
	"github.com/rocketstore/rocketstore/internal/text/reserved"
)

// need is one right that a request requires.
type need struct {
	name    string
	kind    access.Kind
	right   Right
	granted grantor
}

// grantor says who has a right if no policy decides.
type grantor byte

const (
	byLists grantor = iota
	toAdmins
	toPlainAccounts // all but those that have only policies
	toAll
)

// Needs holds all rights that a request requires.
type Needs struct {
	Admin bool
	// Traces is the broker's topic of traces. Clients also use the default one.
	Traces string
	list   []need
}

// Topic adds a right on a topic. Of two rights, either is enough.
func (n *Needs) Topic(name string, r Right) { n.add(need{name, access.Topic, r, byLists}) }

// Group adds the right to consume as a group.
func (n *Needs) Group(name string) { n.add(need{name, access.Group, Sub, byLists}) }

// Manage adds a right that administrators have, and that a policy can give to others.
func (n *Needs) Manage(kind access.Kind, name string, r Right) { n.add(need{name, kind, r, toAdmins}) }

// Ask adds a right that only an account with policies can lack. An empty name adds nothing.
func (n *Needs) Ask(kind access.Kind, name string, r Right) {
	if name != "" {
		n.add(need{name, kind, r, toPlainAccounts})
	}
}

// Spare adds a right that an account has unless a policy denies it.
func (n *Needs) Spare(kind access.Kind, name string, r Right) { n.add(need{name, kind, r, toAll}) }

// TopicsToRead yields the topics on which the request needs Sub.
func (n *Needs) TopicsToRead(yield func(topic string) bool) {
	for _, x := range n.list {
		if x.readsTopic() && !yield(x.name) {
			return
		}
	}
}

func (x need) readsTopic() bool {
	return x.kind == access.Topic && x.granted == byLists && x.right == Sub
}

func (n *Needs) add(x need) {
	if x.kind == access.Topic {
		x.name, _ = names.ParentOfLite(x.name) // a lite topic belongs to its parent
	}
	if group, ok := strings.CutPrefix(x.name, names.RetryPrefix); ok && x.kind == access.Topic { // a retry topic belongs to its group
		x.name, x.kind = group, access.Group
		if x.granted == byLists {
			x.right = Sub
		}
	}
	usesGroup := x.kind == access.Group && x.granted <= toAdmins
	if usesGroup && !reserved.Client.May(reserved.Group, x.name) {
		n.Admin = true // it is a group of the store
	}
	n.list = append(n.list, x)
}

// Allows returns an error if the account lacks a right. An administrator has all rights, unless the account lists
// rights for topics or groups. As in RocketMQ, those lists and the defaults then apply.
func (a *Account) Allows(n *Needs) error {
	switch {
	case a.Disabled:
		return fmt.Errorf("not permitted: the account of access key %q is disabled", a.AccessKey)
	case a.Admin && len(a.topics)+len(a.groups) == 0:
		return nil
	case n.Admin && !a.Admin:
		return a.errNoAdmin()
	}
	for _, x := range n.list {
		if !a.has(x) {
			return a.errLacks(x)
		}
		if n.readsTraces(x) && !a.mayReadTraces(x) {
			return a.errTraces(x.name)
		}
	}
	return nil
}

// has decides on one right. A name in the lists counts like a policy for exactly that name.
func (a *Account) has(x need) bool {
	if x.granted != byLists {
		if p := access.Match(a.policies, x.kind, x.name, x.right, a.peer); p != nil && !a.Admin {
			return !p.Deny
		}
		if a.Admin || x.granted == toAll {
			return true
		}
		plainAccount := a.policies == nil || a.hasLists()
		return x.granted == toPlainAccounts && plainAccount
	}
	if x.right == Pub|Sub {
		return a.has(need{x.name, x.kind, Pub, byLists}) || a.has(need{x.name, x.kind, Sub, byLists})
	}
	right, listed := a.of(x.name, x.kind == access.Group)
	p := access.Match(a.policies, x.kind, x.name, cmp.Or(a.actions, x.right), a.peer)
	if p != nil && !listed {
		return !p.Deny
	}
	actionDenied := p != nil && p.Deny
	if a.actions != 0 && !actionDenied { // the lists allow the action only as a part of a right, which a policy may deny
		p = access.Match(a.policies, x.kind, x.name, x.right, a.peer)
	}
	if right&x.right == 0 {
		return false
	}
	if p == nil || !p.Deny {
		return true
	}
	broadDenial := p.Default || p.Resource.Prefix // a listed name outranks it
	return listed && broadDenial
}

func (a *Account) of(name string, group bool) (_ Right, listed bool) {
	table, has := a.topics, a.defaultTopic
	if group {
		table, has = a.groups, a.defaultGroup
	}
	if r, ok := table[name]; ok {
		return r, true
	}
	if len(table) > 0 { // people write the original of an escaped name
		if r, ok := table[names.Show(name)]; ok {
			return r, true
		}
	}
	return has, false
}

func (a *Account) errNoAdmin() error {
	return fmt.Errorf("not permitted: access key %q does not belong to an administrator", a.AccessKey)
}

func (a *Account) errLacks(x need) error {
	kind := strings.ToLower(x.kind.String())
	switch {
	case a.policies != nil:
		if x.granted == byLists {
			x.right = cmp.Or(a.actions, x.right)
		}
		actions, from := strings.Join(x.right.Names(), " or "), ""
		if a.peer.IsValid() {
			from = " from " + a.peer.String()
		}
		return fmt.Errorf("not permitted: the policies of access key %q do not allow %s on %s %q%s", a.AccessKey, actions, kind, x.name, from)
	case x.granted == toAdmins:
		return a.errNoAdmin()
	}
	has, _ := a.of(x.name, x.kind == access.Group)
	return fmt.Errorf("not permitted: access key %q has %s, but not %s, on %s %q", a.AccessKey, spell(has), spell(x.right), kind, x.name)
}
