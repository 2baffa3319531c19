package broker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/message"
)

// The users and policies of 5.3 are a view of the accounts in plain_acl.yml. A request that the file cannot express is
// refused, never approximated.
type (
	userInfo struct {
		Username   string `json:"username"`
		Password   string `json:"password,omitempty"`
		UserType   string `json:"userType"`
		UserStatus string `json:"userStatus"`
	}
	aclInfo struct {
		Subject  string   `json:"subject"`
		Policies []policy `json:"policies"`
	}
	policy struct {
		PolicyType string        `json:"policyType"`
		Entries    []policyEntry `json:"entries"`
	}
	policyEntry struct {
		Resource  string   `json:"resource"`
		Actions   []string `json:"actions"`
		SourceIps []string `json:"sourceIps,omitempty"`
		Decision  string   `json:"decision"`
	}
)

const subjectPrefix = "User:"

// saveUser serves 3001 and 3002.
func (b *Broker) saveUser(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	var u userInfo
	if err := json.Unmarshal(req.Body, &u); err != nil {
		return nil, err
	}
	create, kind := req.Code == remoting.CreateUser, strings.ToLower(u.UserType)
	return b.editAccount(c, req, req.Fields.Get("username"), create, func(a *account) error {
		switch {
		case create && a.secretKey != "":
			return fmt.Errorf("account %q already exists", a.accessKey)
		case u.UserStatus != "" && !strings.EqualFold(u.UserStatus, "enable"):
			return errors.New("accounts cannot be disabled: delete the account or change its password")
		case kind == "super", kind == "normal":
			a.admin = kind == "super"
		case kind != "":
			return fmt.Errorf("user type %q: want Super or Normal", u.UserType)
		}
		a.secretKey = cmp.Or(u.Password, a.secretKey)
		return nil
	})
}

// listUsers serves 3004 and 3005. Both include passwords, which the dashboard, the proxy and copyUser need.
func (b *Broker) listUsers(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	users := []userInfo{}
	for _, a := range b.currentRules().plain().Accounts {
		u := userInfo{Username: a.AccessKey, Password: a.SecretKey, UserType: "Normal", UserStatus: "enable"}
		if a.Admin {
			u.UserType = "Super"
		}
		if req.Code == remoting.GetUser && u.Username == req.Fields.Get("username") {
			return withJSON(req, u)
		}
		if strings.Contains(u.Username, req.Fields.Get("filter")) {
			users = append(users, u)
		}
	}
	if req.Code == remoting.GetUser {
		return withBody(req, nil)
	}
	return withJSON(req, users)
}

// savePolicies serves 3006 and 3007. Each entry replaces the right to its resource.
func (b *Broker) savePolicies(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	var info aclInfo
	if err := json.Unmarshal(req.Body, &info); err != nil {
		return nil, err
	}
	return b.editAccount(c, req, strings.TrimPrefix(info.Subject, subjectPrefix), false, func(a *account) error {
		for _, p := range info.Policies {
			for _, e := range p.Entries {
				if err := a.applyPolicy(&e); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (a *account) applyPolicy(e *policyEntry) error {
	table, fallback, name, err := a.resource(e.Resource)
	if err != nil {
		return err
	}
	if len(e.SourceIps) > 0 {
		return errors.New("policies with source addresses are not supported")
	}
	var r right
	for _, action := range e.Actions {
		more := map[string]right{"pub": rightPub, "sub": rightSub, "all": rightPub | rightSub}[strings.ToLower(action)]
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
func (a *account) resource(text string) (table map[string]right, fallback *right, name string, err error) {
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
		*rights = map[string]right{}
	}
	return *rights, fallback, name, nil
}

// deletePolicies serves 3008. Without a resource it removes all of the account's entries.
func (b *Broker) deletePolicies(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	return b.editAccount(c, req, strings.TrimPrefix(req.Fields.Get("subject"), subjectPrefix), false, func(a *account) error {
		if req.Fields.Get("resource") == "" {
			a.topics, a.groups, a.defaultTopic, a.defaultGroup = nil, nil, 0, 0
			return nil
		}
		table, fallback, name, err := a.resource(req.Fields.Get("resource"))
		if delete(table, name); name == "*" {
			*fallback = 0
		}
		return err
	})
}

// listPolicies serves 3009 and 3010.
func (b *Broker) listPolicies(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	accounts, list := b.currentRules().accounts, []aclInfo{}
	for _, key := range slices.Sorted(maps.Keys(accounts)) {
		a := accounts[key]
		entries := slices.Concat(policyEntries("Topic:", a.topics, a.defaultTopic), policyEntries("Group:", a.groups, a.defaultGroup))
		entries = slices.DeleteFunc(entries, func(e policyEntry) bool { return !strings.Contains(e.Resource, req.Fields.Get("resourceFilter")) })
		switch info := (aclInfo{subjectPrefix + key, []policy{{"Custom", entries}}}); {
		case len(entries) == 0:
		case req.Code == remoting.GetACL && info.Subject == req.Fields.Get("subject"):
			return withJSON(req, info)
		case strings.Contains(info.Subject, req.Fields.Get("subjectFilter")):
			list = append(list, info)
		}
	}
	if req.Code == remoting.GetACL {
		return withBody(req, nil)
	}
	return withJSON(req, list)
}

func policyEntries(prefix string, table map[string]right, fallback right) (entries []policyEntry) {
	add := func(name string, r right) {
		e := policyEntry{prefix + name, [][]string{{"All"}, {"Pub"}, {"Sub"}, {"Pub", "Sub"}}[r], nil, "Allow"}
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
