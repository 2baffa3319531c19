// Package acl holds the access rules of plain_acl.yml: it reads, reloads and edits the file, and decides what an account may do.
package acl

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/rocketstore/rocketstore/internal/format/access"
)

// Right is a set of permissions. The lists of an account hold only Pub and Sub.
type Right = access.Actions

// The rights to send and to read.
const (
	Pub = access.Pub
	Sub = access.Sub
)

// spell returns a right as the lists have it.
func spell(r Right) string { return [...]string{"DENY", "PUB", "SUB", "PUB|SUB"}[r] }

// Account is an entry of plain_acl.yml.
type Account struct {
	AccessKey, SecretKey       string
	white                      addresses
	Admin, Disabled            bool
	defaultTopic, defaultGroup Right
	topics, groups             map[string]Right
	policies                   []access.Policy // nil unless the account has that field

	// These are set only in the copy for a request.
	peer    netip.Addr
	actions Right // see For
}

// hasLists reports whether the account has rights in the form of RocketMQ 4.
func (a *Account) hasLists() bool {
	return len(a.topics)+len(a.groups) > 0 || a.defaultTopic|a.defaultGroup != 0
}

// DeniesAny reports whether a policy may keep the account from an action on some topic. The account may be nil.
func (a *Account) DeniesAny(action Right) bool {
	return a != nil && !a.Admin && access.DeniesAny(a.policies, access.Topic, action, a.peer)
}

// For returns the account for a request that policies know by other actions than Pub and Sub, or by those if actions is 0.
// The account may be nil.
func (a *Account) For(actions Right) *Account {
	if a == nil || a.policies == nil || a.actions == actions {
		return a
	}
	view := *a
	view.actions = actions
	return &view
}

// Rules holds the content of plain_acl.yml. It is immutable; a reload replaces it.
type Rules struct {
	white    addresses
	Accounts map[string]*Account
	Unknown  []UnknownRight
}

// UnknownRight is a word in the file that is not a right. As in RocketMQ, it counts as DENY.
type UnknownRight struct {
	Line                   int
	AccessKey, Field, Text string
}

// Find returns the account of an access key, or nil. Free reports that the peer's address needs no account.
func (r *Rules) Find(accessKey string, peer netip.Addr) (a *Account, free bool) {
	a = r.Accounts[accessKey]
	if a != nil && slices.ContainsFunc(a.policies, func(p access.Policy) bool { return len(p.Sources) > 0 }) {
		a = new(*a)
		a.peer = peer
	}
	if r.white.has(peer) {
		return a, true
	}
	return a, a != nil && !a.Disabled && a.white.has(peer)
}

// SeenBy returns the rules as an account may see them: only administrators get the secret keys. The account may be nil.
func (r *Rules) SeenBy(viewer *Account) *Rules {
	if viewer == nil || viewer.Admin {
		return r
	}
	seen := &Rules{white: r.white, Accounts: map[string]*Account{}}
	for key, a := range r.Accounts {
		seen.Accounts[key] = new(*a)
		seen.Accounts[key].SecretKey = ""
	}
	return seen
}

// ChangeAs applies a change for an account, which may be nil. Only an administrator may change who is above the policies.
func (r *Rules) ChangeAs(editor *Account, change func(*Rules) error) error {
	privileged := func() PlainRules {
		p := r.Plain()
		p.Accounts = slices.DeleteFunc(p.Accounts, func(a PlainAccount) bool { return !a.Admin && a.WhiteRemoteAddress == "" })
		return p
	}
	before := privileged()
	err := change(r)
	if err == nil && editor != nil && !editor.Admin && !reflect.DeepEqual(before, privileged()) {
		return editor.errNoAdmin()
	}
	return err
}

// SetWhite replaces the addresses that need no account.
func (r *Rules) SetWhite(list string) (err error) {
	r.white, err = parseAddresses(list)
	return err
}
