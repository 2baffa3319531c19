package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/format/access"
	"github.com/rocketstore/rocketstore/internal/remoting"
)

// The users and policies of 5.3 are a view of the accounts in plain_acl.yml.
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
		PolicyType string         `json:"policyType"`
		Entries    []access.Entry `json:"entries"`
	}
)

// isDefault reads the type of a policy.
func isDefault(policyType string) (bool, error) {
	kind := strings.ToLower(policyType)
	if kind != "" && kind != "custom" && kind != "default" {
		return false, fmt.Errorf("policy type %.80q: want Custom or Default", policyType)
	}
	return kind == "default", nil
}

func saveUser(ctx context.Context, x *call) (*remoting.Command, error) {
	var u userInfo
	x.invalid = json.Unmarshal(x.req.Body, &u)
	create, kind, status := x.req.Code == remoting.CreateUser, strings.ToLower(u.UserType), strings.ToLower(u.UserStatus)
	return editAccount(ctx, x, x.field("username"), create, func(a *acl.Account) error {
		switch {
		case create && a.SecretKey != "":
			return fmt.Errorf("account %q already exists", a.AccessKey)
		case status != "" && status != "enable" && status != "disable":
			return fmt.Errorf("user status %.80q: want enable or disable", u.UserStatus)
		case kind == "super", kind == "normal":
			a.Admin = kind == "super"
		case kind != "":
			return fmt.Errorf("user type %q: want Super or Normal", u.UserType)
		}
		if status != "" {
			a.Disabled = status == "disable"
		}
		if create {
			a.UsePolicies()
		}
		a.SecretKey = cmp.Or(u.Password, a.SecretKey)
		return nil
	})
}

// listUsers returns one user or all, with passwords, which the dashboard, the proxy and copyUser need.
func listUsers(ctx context.Context, x *call) (*remoting.Command, error) {
	rules, _, err := x.core.Admin.Rules(ctx, &x.who)
	if err != nil {
		return nil, err
	}
	users := []userInfo{}
	for _, a := range rules.Plain().Accounts {
		u := userInfo{Username: a.AccessKey, Password: a.SecretKey, UserType: "Normal", UserStatus: "enable"}
		if a.Disabled {
			u.UserStatus = "disable"
		}
		if a.Admin {
			u.UserType = "Super"
		}
		if x.req.Code == remoting.GetUser && u.Username == x.field("username") {
			return x.json(u)
		}
		if strings.Contains(u.Username, x.field("filter")) {
			users = append(users, u)
		}
	}
	if x.req.Code == remoting.GetUser {
		return x.body(nil)
	}
	return x.json(users)
}

// savePolicies replaces the rights to the resources that it names.
func savePolicies(ctx context.Context, x *call) (*remoting.Command, error) {
	var info aclInfo
	x.invalid = json.Unmarshal(x.req.Body, &info)
	return editAccount(ctx, x, strings.TrimPrefix(info.Subject, access.SubjectPrefix), false, func(a *acl.Account) error {
		for _, p := range info.Policies {
			asDefault, err := isDefault(p.PolicyType)
			if err != nil {
				return err
			}
			for _, e := range p.Entries {
				e.Default = asDefault
				if err := a.ApplyPolicy(&e); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// deletePolicies removes an account's right to one resource, or to all.
func deletePolicies(ctx context.Context, x *call) (*remoting.Command, error) {
	return editAccount(ctx, x, strings.TrimPrefix(x.field("subject"), access.SubjectPrefix), false, func(a *acl.Account) error {
		asDefault, err := isDefault(x.field("policyType"))
		if err != nil {
			return err
		}
		return a.DeletePolicy(x.field("resource"), asDefault)
	})
}

func listPolicies(ctx context.Context, x *call) (*remoting.Command, error) {
	rules, _, err := x.core.Admin.Rules(ctx, &x.who)
	if err != nil {
		return nil, err
	}
	accounts, list := rules.Accounts, []aclInfo{}
	for _, key := range slices.Sorted(maps.Keys(accounts)) {
		entries := slices.DeleteFunc(accounts[key].Policies(), func(e access.Entry) bool { return !strings.Contains(e.Resource, x.field("resourceFilter")) })
		switch info := (aclInfo{access.SubjectPrefix + key, byType(entries)}); {
		case len(entries) == 0:
		case x.req.Code == remoting.GetACL && info.Subject == x.field("subject"):
			return x.json(info)
		case strings.Contains(info.Subject, x.field("subjectFilter")):
			list = append(list, info)
		}
	}
	if x.req.Code == remoting.GetACL {
		return x.body(nil)
	}
	return x.json(list)
}

func byType(entries []access.Entry) []policy {
	list := []policy{{PolicyType: "Custom"}, {PolicyType: "Default"}}
	for _, e := range entries {
		p := &list[0]
		if e.Default {
			p, e.Default = &list[1], false
		}
		p.Entries = append(p.Entries, e)
	}
	return slices.DeleteFunc(list, func(p policy) bool { return len(p.Entries) == 0 })
}
