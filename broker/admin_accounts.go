package broker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/internal/fastjson"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/route"
)

// accountOperation returns the handler of a request about accounts, or nil. All of them need an administrator.
func accountOperation(code int32) operation {
	switch code {
	case remoting.UpdateACLConfig:
		return (*Broker).saveAccount
	case remoting.DeleteACLConfig, remoting.DeleteUser:
		return (*Broker).deleteAccount
	case remoting.GetACLVersion:
		return (*Broker).rulesVersion
	case remoting.UpdateWhiteAddresses:
		return (*Broker).saveWhiteAddresses
	case remoting.GetACLConfig:
		return (*Broker).allRules
	case remoting.CreateUser, remoting.UpdateUser:
		return (*Broker).saveUser
	case remoting.GetUser, remoting.ListUsers:
		return (*Broker).listUsers
	case remoting.CreateACL, remoting.UpdateACL:
		return (*Broker).savePolicies
	case remoting.DeleteACL:
		return (*Broker).deletePolicies
	case remoting.GetACL, remoting.ListACLs:
		return (*Broker).listPolicies
	}
	return nil
}

func (b *Broker) manageAccounts(ctx context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	if b.acl == nil {
		return nil, errors.New("access control is off: start the broker with aclEnable=true and aclFile")
	}
	return accountOperation(req.Code)(b, ctx, c, req)
}

// editAccount changes one account in the file. If create is set, a missing account starts without rights or secret key.
func (b *Broker) editAccount(c *remoting.Conn, req *remoting.Command, key string, create bool, change func(*account) error) (*remoting.Command, error) {
	return b.editRules(c, req, key, func(r *rules) error {
		if r.accounts[key] == nil {
			if !create {
				return fmt.Errorf("account %q does not exist", key)
			}
			r.accounts[key] = &account{accessKey: key}
		}
		return change(r.accounts[key])
	})
}

func (b *Broker) editRules(c *remoting.Conn, req *remoting.Command, entry string, change func(*rules) error) (*remoting.Command, error) {
	if err := b.acl.edit(change); err != nil {
		return nil, err
	}
	b.audit(c, req, "access rules changed", "entry", entry)
	return req.Reply(remoting.Success), nil
}

// saveAccount serves 50. Fields that the request omits keep their values.
func (b *Broker) saveAccount(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	return b.editAccount(c, req, req.Fields.Get("accessKey"), true, func(a *account) error {
		for _, name := range []string{"secretKey", "whiteRemoteAddress", "admin", "defaultTopicPerm", "defaultGroupPerm", "topicPerms", "groupPerms"} {
			value, ok := req.Fields.Lookup(name)
			if !ok {
				continue
			}
			var values []string
			if value != "" {
				values = strings.Split(value, ",")
			}
			if err := a.set(name, values); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	})
}

// deleteAccount serves 51 and 3003.
func (b *Broker) deleteAccount(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	key := cmp.Or(req.Fields.Get("accessKey"), req.Fields.Get("username"))
	return b.editRules(c, req, key, func(r *rules) error {
		if r.accounts[key] == nil {
			return fmt.Errorf("account %q does not exist", key)
		}
		delete(r.accounts, key)
		return nil
	})
}

// rulesVersion serves 52. The version is the file's modification time and the number of loads since startup.
func (b *Broker) rulesVersion(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	b.acl.mu.Lock()
	version := route.DataVersion{Timestamp: b.acl.changed.UnixMilli(), Counter: b.acl.loads}.AppendJSON(nil, false)
	b.acl.mu.Unlock()
	files := fastjson.OpenObject(nil)
	files.B = append(files.Key(b.acl.file), version...)
	resp := req.Reply(remoting.Success, b.identity()...)
	resp.Fields.Set("version", string(version))
	resp.Fields.Set("allAclFileVersion", string(files.Close()))
	return resp, nil
}

// saveWhiteAddresses serves 53.
func (b *Broker) saveWhiteAddresses(_ context.Context, c *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	if file := req.Fields.Get("aclFileFullPath"); file != "" && file != b.acl.file {
		return nil, fmt.Errorf("this broker has only one file of access rules: %s", b.acl.file)
	}
	return b.editRules(c, req, "globalWhiteRemoteAddresses", func(r *rules) (err error) {
		r.white, err = parseAddresses(req.Fields.Get("globalWhiteAddrs"))
		return err
	})
}

// allRules serves 54.
func (b *Broker) allRules(_ context.Context, _ *remoting.Conn, req *remoting.Command) (*remoting.Command, error) {
	return withJSON(req, b.currentRules().plain())
}

func withJSON(req *remoting.Command, v any) (*remoting.Command, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return withBody(req, body)
}
