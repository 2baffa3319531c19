package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/broker/internal/peers"
	"github.com/rocketstore/rocketstore/internal/format/access"
)

// Rules returns the access rules, with their secret keys for an administrator. They must not be changed.
func (c *Admin) Rules(ctx context.Context, who *Caller) (*acl.Rules, acl.Version, error) {
	if err := c.admit(ctx, who, c.managerOfCluster(access.Get).readOnly()); err != nil {
		return nil, acl.Version{}, err
	}
	if c.acl == nil {
		return nil, acl.Version{}, errNoACL
	}
	return c.currentRules().SeenBy(who.account), c.acl.Version(), nil
}

var errNoACL = errors.New("access control is off: start the broker with aclEnable=true and aclFile")

// RulesEdit is a change of the access rules.
type RulesEdit struct {
	File   string // the file that the caller means; may be empty
	Entry  string // what changes, for the log
	Change func(*acl.Rules) error
}

// rulesRequest is a request to a member of a group that changes the access rules.
type rulesRequest struct {
	digest   string
	repeated bool // the change is made; see package peers
}

// IdentifyEditor is Identify for a request to [Admin.EditRules], and for no other. The digest covers the whole request.
//
// A change may end the rights of its own sender, who still has to hear of its success from each member of a group. So the exact
// repetition of a change, from the same address, needs no rights. It changes nothing.
func (c *Core) IdentifyEditor(s clients.Session, accessKey string, verify func(secretKey string, known bool) error, digest string) (Caller, error) {
	if c.peers == nil {
		return c.Identify(s, accessKey, verify)
	}
	from, made := c.peers.Made(digest)
	edit := &rulesRequest{digest, made}
	if made && from == s.RemoteAddrPort().Addr().Unmap() {
		return Caller{session: s, accessKey: accessKey, edit: edit}, nil
	}
	who, err := c.Identify(s, accessKey, verify)
	who.edit = edit
	return who, err
}

// EditRules saves a change of the access rules and puts it into force. The warning says if members of a group lack it.
func (c *Admin) EditRules(ctx context.Context, who *Caller, e RulesEdit) (warning string, err error) {
	if err := c.admit(ctx, who, c.managerOfCluster(access.Update)); err != nil {
		return "", err
	}
	if c.acl == nil {
		return "", errNoACL
	}
	if path := c.acl.Version().Path; e.File != "" && e.File != path {
		return "", fmt.Errorf("this broker has only one file of access rules: %s", path)
	}
	request := cmp.Or(who.edit, new(rulesRequest))
	edit := func() error {
		if request.repeated {
			return nil
		}
		if err := c.acl.Edit(func(r *acl.Rules) error { return r.ChangeAs(who.account, e.Change) }); err != nil {
			return err
		}
		c.owner.Throttle.Announce()
		c.audit(who, "access rules changed", "entry", e.Entry)
		return nil
	}
	if c.peers == nil {
		return "", edit()
	}
	var id peers.Edit
	if !request.repeated { // the entry may have changed meanwhile, and a receipt must not vouch for that
		id = peers.Edit{Request: request.digest, From: who.session.RemoteAddrPort().Addr().Unmap(), Entry: strings.Clone(e.Entry)}
	}
	return c.peers.ChangeRules(context.WithoutCancel(ctx), c.term, id, edit)
}

// DeleteAccount is EditRules that removes an account.
func (c *Admin) DeleteAccount(ctx context.Context, who *Caller, key string) (warning string, err error) {
	return c.EditRules(ctx, who, RulesEdit{Entry: key, Change: func(r *acl.Rules) error {
		if r.Accounts[key] == nil {
			return fmt.Errorf("account %q does not exist", key)
		}
		delete(r.Accounts, key)
		return nil
	}})
}

// WatchRules returns a periodic task that reloads the access rules, and logs each outcome once. Requests reload them too, but
// the operator who has edited the file needs an answer from an idle broker as well.
func (c *Core) WatchRules() func() {
	loads, failure := c.acl.Version().Loads, ""
	return func() {
		err := c.acl.Reload()
		v := c.acl.Version()
		switch {
		case err != nil && err.Error() != failure:
			failure = err.Error()
			c.log.Error("cannot reload the access rules, keeping the previous ones", "file", v.Path, "err", err)
		case err == nil && v.Loads != loads:
			c.log.Info("access rules loaded", "file", v.Path)
		}
		if err == nil {
			loads, failure = v.Loads, ""
		}
	}
}
