package acl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/message"
)

// PolicyEntry is a right in the form of RocketMQ 5.3. An entry that the file cannot express is refused, never approximated.
type PolicyEntry struct {
	Resource  string   `json:"resource"`
	Actions   []string `json:"actions"`
	SourceIps []string `json:"sourceIps,omitempty"`
	Decision  string   `json:"decision"`
}

// ApplyPolicy replaces the right to the entry's resource.
func (a *Account) ApplyPolicy(e *PolicyEntry) error {
	table, fallback, name, err := a.resource(e.Resource)
	if err != nil {
		return err
	}
	if len(e.SourceIps) > 0 {
		return errors.New("policies with source addresses are not supported")
	}
	var r Right
	for _, action := range e.Actions {
		more := map[string]Right{"pub": Pub, "sub": Sub, "all": Pub | Sub}[strings.ToLower(action)]
		if more == 0 {
			return fmt.Errorf("action %q is not supported: want Pub, Sub or All", action)
		}
		r |= more
	}
	switch strings.ToLower(e.Decision) {
	case "allow":
	case "deny":
		had, listed := table[name]
		if !listed {
			had = *fallback
		}
		r = had &^ r
	default:
		return fmt.Errorf("decision %q: want Allow or Deny", e.Decision)
	}
	if name == "*" {
		*fallback = r
	} else {
		table[name] = r
	}
	return nil
}

// resource parses Topic:NAME or Group:NAME, and returns the account's rights of that kind for editing.
func (a *Account) resource(text string) (table map[string]Right, fallback *Right, name string, err error) {
	kind, name, _ := strings.Cut(text, ":")
	rights, fallback := &a.topics, &a.defaultTopic
	group := strings.EqualFold(kind, "Group")
	if group {
		rights, fallback = &a.groups, &a.defaultGroup
	}
	if !group && !strings.EqualFold(kind, "Topic") || name != "*" && !message.ValidTopic(name) {
		return nil, nil, "", fmt.Errorf("resource %q is not supported: want Topic:NAME, Group:NAME, Topic:* or Group:*", text)
	}
	if *rights == nil {
		*rights = map[string]Right{}
	}
	return *rights, fallback, name, nil
}

// DeletePolicy removes the entry for a resource, or all entries if the resource is empty.
func (a *Account) DeletePolicy(resource string) error {
	if resource == "" {
		a.topics, a.groups, a.defaultTopic, a.defaultGroup = nil, nil, 0, 0
		return nil
	}
	table, fallback, name, err := a.resource(resource)
	if delete(table, name); name == "*" {
		*fallback = 0
	}
	return err
}

// Policies returns the account's rights, first on topics and then on groups.
func (a *Account) Policies() []PolicyEntry {
	return slices.Concat(policyEntries("Topic:", a.topics, a.defaultTopic), policyEntries("Group:", a.groups, a.defaultGroup))
}

func policyEntries(prefix string, table map[string]Right, fallback Right) (entries []PolicyEntry) {
	add := func(name string, r Right) {
		e := PolicyEntry{prefix + name, [][]string{{"All"}, {"Pub"}, {"Sub"}, {"Pub", "Sub"}}[r], nil, "Allow"}
		if r == 0 {
			e.Decision = "Deny"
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
