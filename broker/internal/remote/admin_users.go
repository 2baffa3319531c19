package remote

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/internal/remoting"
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
		PolicyType string            `json:"policyType"`
		Entries    []acl.PolicyEntry `json:"entries"`
	}
)

const subjectPrefix = "User:"

func saveUser(ctx context.Context, x *call) (*remoting.Command, error) {
	var u userInfo
	x.invalid = json.Unmarshal(x.req.Body, &u)
	create, kind := x.req.Code == remoting.CreateUser, strings.ToLower(u.UserType)
	return editAccount(ctx, x, x.field("username"), create, func(a *acl.Account) error {
		switch {
		case create && a.SecretKey != "":
			return fmt.Errorf("account %q already exists", a.AccessKey)
		case u.UserStatus != "" && !strings.EqualFold(u.UserStatus, "enable"):
			return errors.New("accounts cannot be disabled: delete the account or change its password")
		case kind == "super", kind == "normal":
			a.Admin = kind == "super"
		case kind != "":
			return fmt.Errorf("user type %q: want Super or Normal", u.UserType)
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
	return editAccount(ctx, x, strings.TrimPrefix(info.Subject, subjectPrefix), false, func(a *acl.Account) error {
		for _, p := range info.Policies {
			for _, e := range p.Entries {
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
	return editAccount(ctx, x, strings.TrimPrefix(x.field("subject"), subjectPrefix), false, func(a *acl.Account) error {
		return a.DeletePolicy(x.field("resource"))
	})
}

func listPolicies(ctx context.Context, x *call) (*remoting.Command, error) {
	rules, _, err := x.core.Admin.Rules(ctx, &x.who)
	if err != nil {
		return nil, err
	}
	accounts, list := rules.Accounts, []aclInfo{}
	for _, key := range slices.Sorted(maps.Keys(accounts)) {
		entries := slices.DeleteFunc(accounts[key].Policies(), func(e acl.PolicyEntry) bool { return !strings.Contains(e.Resource, x.field("resourceFilter")) })
		switch info := (aclInfo{subjectPrefix + key, []policy{{"Custom", entries}}}); {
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
