package remote

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/core"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/wire/route"
)

// digestOf returns a value that is the same for the copies of a request that a tool sends to several brokers.
func digestOf(req *remoting.Command) string {
	fields := slices.Clone(req.Fields)
	slices.SortStableFunc(fields, func(a, b remoting.Field) int { return strings.Compare(a.Name, b.Name) })
	h := sha256.New()
	fmt.Fprintln(h, req.Code, len(fields))
	for _, f := range fields {
		fmt.Fprintf(h, "%d %d %s%s", len(f.Name), len(f.Value), f.Name, f.Value)
	}
	h.Write(req.Body)
	return hex.EncodeToString(h.Sum(nil))
}

// editAccount changes one account in the file. If create is set, a missing account starts without rights or secret key.
func editAccount(ctx context.Context, x *call, key string, create bool, change func(*acl.Account) error) (*remoting.Command, error) {
	return x.warn(x.core.Admin.EditRules(ctx, &x.who, core.RulesEdit{Entry: key, Change: func(r *acl.Rules) error {
		if r.Accounts[key] == nil {
			if !create {
				return fmt.Errorf("account %q does not exist", key)
			}
			r.Accounts[key] = &acl.Account{AccessKey: key}
		}
		return change(r.Accounts[key])
	}}))
}

// saveAccount creates or updates an account. Fields that the request omits keep their values.
func saveAccount(ctx context.Context, x *call) (*remoting.Command, error) {
	return editAccount(ctx, x, x.field("accessKey"), true, func(a *acl.Account) error {
		for _, name := range []string{"secretKey", "whiteRemoteAddress", "admin", "defaultTopicPerm", "defaultGroupPerm", "topicPerms", "groupPerms"} {
			value, ok := x.req.Fields.Lookup(name)
			if !ok {
				continue
			}
			var values []string
			if value != "" {
				values = strings.Split(value, ",")
			}
			if err := a.Set(name, values); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	})
}

func deleteAccount(ctx context.Context, x *call) (*remoting.Command, error) {
	key := cmp.Or(x.field("accessKey"), x.field("username"))
	return x.warn(x.core.Admin.DeleteAccount(ctx, &x.who, key))
}

// rulesVersion returns the file's modification time and the number of loads since startup.
func rulesVersion(ctx context.Context, x *call) (*remoting.Command, error) {
	_, v, err := x.core.Admin.Rules(ctx, &x.who)
	if err != nil {
		return nil, err
	}
	version := route.DataVersion{Timestamp: v.Changed.UnixMilli(), Counter: v.Loads}.AppendJSON(nil, false)
	resp := x.ok(x.host.Identity().Fields()...)
	resp.Fields.Set("version", string(version))
	resp.Fields.Set("allAclFileVersion", string(objectWith(v.Path, version)))
	return resp, nil
}

func saveWhiteAddresses(ctx context.Context, x *call) (*remoting.Command, error) {
	return x.warn(x.core.Admin.EditRules(ctx, &x.who, core.RulesEdit{
		File: x.field("aclFileFullPath"), Entry: "globalWhiteRemoteAddresses",
		Change: func(r *acl.Rules) error { return r.SetWhite(x.field("globalWhiteAddrs")) },
	}))
}

func allRules(ctx context.Context, x *call) (*remoting.Command, error) {
	rules, _, err := x.core.Admin.Rules(ctx, &x.who)
	if err != nil {
		return nil, err
	}
	return x.json(rules.Plain())
}
