package acl

import (
	"errors"
	"maps"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/access"
)

// UsePolicies makes a new account one of ACL 2.0, which may do only what its policies allow.
func (a *Account) UsePolicies() { a.policies = []access.Policy{} }

// ApplyPolicy replaces the right to the entry's resource. An account that has only lists keeps that form while it can, so that the
// tools of 4.9 see all its rights.
func (a *Account) ApplyPolicy(e *access.Entry) error {
	p, err := e.Parse()
	if err != nil {
		return err
	}
	table, fallback := a.listOf(p.Resource)
	switch had, listed := table[p.Resource.Name]; {
	case table == nil || p.Default:
	case a.hasLists() && len(a.policies)+len(p.Sources) == 0 && p.Actions&^(Pub|Sub) == 0:
		if !listed {
			had = *fallback
		}
		if p.Deny {
			p.Actions = had &^ p.Actions
		}
		if p.Resource.Prefix {
			*fallback = p.Actions
		} else {
			table[p.Resource.Name] = p.Actions
		}
		return nil
	case p.Deny:
	case listed && a.Admin:
		return errors.New("only topicPerms and groupPerms limit an administrator: allow just Pub or Sub, or make the user Normal")
	default:
		a.unlist(p.Resource)
	}
	a.dropPolicy(p.Resource, p.Default)
	a.policies = append(a.policies, p)
	return nil
}

// listOf returns the list that can hold a resource, for editing, or nil.
func (a *Account) listOf(r access.Resource) (table map[string]Right, fallback *Right) {
	rights, fallback := &a.topics, &a.defaultTopic
	if r.Kind == access.Group {
		rights, fallback = &a.groups, &a.defaultGroup
	}
	kindHasList := r.Kind == access.Group || r.Kind == access.Topic
	partialName := r.Name != "" && r.Prefix
	if !kindHasList || partialName {
		return nil, nil
	}
	if *rights == nil {
		*rights = map[string]Right{}
	}
	return *rights, fallback
}

func (a *Account) unlist(r access.Resource) {
	table, fallback := a.listOf(r)
	delete(table, r.Name)
	if table != nil && r.Prefix {
		*fallback = 0
	}
}

func (a *Account) dropPolicy(r access.Resource, isDefault bool) {
	a.policies = slices.DeleteFunc(a.policies, func(p access.Policy) bool { return p.Resource == r && p.Default == isDefault })
}

// DeletePolicy removes the entry for a resource, or all entries if the resource is empty.
func (a *Account) DeletePolicy(resource string, isDefault bool) error {
	if resource == "" {
		a.topics, a.groups, a.defaultTopic, a.defaultGroup, a.policies = nil, nil, 0, 0, a.policies[:0]
		return nil
	}
	r, err := access.ParseResource(resource)
	if err != nil {
		return err
	}
	a.dropPolicy(r, isDefault)
	if !isDefault {
		a.unlist(r)
	}
	return nil
}

// Policies returns the account's rights: first its lists, and then its policies.
func (a *Account) Policies() []access.Entry {
	return slices.Concat(listEntries("Topic:", a.topics, a.defaultTopic), listEntries("Group:", a.groups, a.defaultGroup), a.entries())
}

func (a *Account) entries() []access.Entry {
	list := make([]access.Entry, len(a.policies))
	for i := range list {
		list[i] = a.policies[i].Entry()
	}
	return list
}

// listEntries spells a list as policies. Where a name has less than the default, the entry denies the difference. A copy of the
// entries then never allows more than the list.
func listEntries(prefix string, table map[string]Right, fallback Right) (entries []access.Entry) {
	add := func(name string, r Right) {
		e := access.Entry{Resource: prefix + name, Actions: r.Names(), Decision: "Allow"}
		if r == 0 {
			e.Actions, e.Decision = []string{"All"}, "Deny"
		} else if less := fallback &^ r; less != 0 {
			if r&^fallback != 0 {
				entries = append(entries, e)
			}
			e.Actions, e.Decision = less.Names(), "Deny"
		}
		entries = append(entries, e)
	}
	for _, name := range slices.Sorted(maps.Keys(table)) {
		add(name, table[name])
	}
	if fallback != 0 {
		add("*", fallback)
	}
	return entries
}
