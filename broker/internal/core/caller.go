package core

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"github.com/rocketstore/rocketstore/broker/internal/acl"
	"github.com/rocketstore/rocketstore/broker/internal/clients"
	"github.com/rocketstore/rocketstore/internal/state/derive"
	"github.com/rocketstore/rocketstore/internal/wire/share"
	"github.com/rocketstore/rocketstore/mappedfile"
	"github.com/rocketstore/rocketstore/message"
)

// Caller is the sender of one request. [Core.Identify] makes it; any other Caller is refused.
type Caller struct {
	// Request describes the request. The front sets it.
	Request Request

	session   clients.Session
	accessKey string
	account   *acl.Account // nil if nothing limits the caller
	admitted  bool
	after     func(code int32)
	edit      *rulesRequest // set by IdentifyEditor in a group
}

// Request is what only a front knows of a request.
type Request interface {
	// Describe is called for the hook and for the log of an administrator's changes.
	Describe() Description
	// Err returns why the request could not be decoded, or nil. The front still calls the operation with what it has.
	// The operation returns this error after its rule has passed, so the hook sees such requests too.
	Err() error
}

// Description describes a request in RocketMQ's terms, whichever front it has come through.
type Description struct {
	Code         int32
	Topic, Group string
	Body         []byte
	Field        func(name string) string // may be kept
}

// Hook sees each request that has passed the access rules, and may refuse it. It gets the response code through after.
type Hook func(ctx context.Context, peer string, d Description) (after func(code int32), err error)

// Identify returns the caller of a request. If the access rules need a signature from it, verify must check that with the
// account's secret key. Known is false if the access key has no account.
func (c *Core) Identify(s clients.Session, accessKey string, verify func(secretKey string, known bool) error) (Caller, error) {
	a, known := c.accountOf(s, accessKey)
	if a != nil {
		err := verify(a.SecretKey, known)
		if err == nil && !known {
			err = fmt.Errorf("no account for access key %q", accessKey)
		} else if err == nil {
			err = c.authorize(a, anyAccount()) // it may be disabled
		}
		if err != nil {
			return Caller{}, c.deny(err)
		}
	}
	return Caller{session: s, accessKey: accessKey, account: a}, nil
}

// Recognizes reports whether Identify would succeed, and returns the caller's owner. It counts no denial.
func (c *Core) Recognizes(s clients.Session, accessKey string, verify func(secretKey string, known bool) error) (share.Owner, bool) {
	a, known := c.accountOf(s, accessKey)
	who := Caller{session: s, account: a}
	if a == nil { // the client needs no account
		return who.Owner(), true
	}
	return who.Owner(), known && !a.Disabled && verify(a.SecretKey, known) == nil
}

// IdentifyPassedOn is Identify for a request that another broker has passed on. That broker's address gives no rights.
func (c *Core) IdentifyPassedOn(s clients.Session, accessKey string, verify func(secretKey string, known bool) error) (Caller, error) {
	who, err := c.Identify(withoutAddress{s}, accessKey, verify)
	if err == nil {
		who.session = s
	}
	return who, err
}

type withoutAddress struct{ clients.Session }

func (withoutAddress) RemoteAddr() string { return "" }

func (withoutAddress) RemoteAddrPort() netip.AddrPort { return netip.AddrPort{} }

// Serve runs a front's handler, and returns its error. If the handler succeeds although the request has passed no rule, Serve
// refuses it. After any error the front must drop what the handler has produced.
func (c *Core) Serve(ctx context.Context, who *Caller, handle func() error) (err error) {
	if !c.follows() {
		err = handle()
	} else {
		err = mappedfile.Guard(derive.CommitLogDir, handle)
		if who.admitted {
			err = cmp.Or(c.closedMeanwhile(ctx), err)
		}
	}
	if err == nil && !who.admitted {
		return c.deny(errNoRule)
	}
	return err
}

// Answered reports RocketMQ's response code to the hook, or -1 if the response comes later or never.
func (who *Caller) Answered(code int32) {
	if who.after != nil {
		who.after(code)
		who.after = nil // a request with several operations reports each of them once
	}
}

// Owner returns whose share of the limits an identified caller uses.
func (who *Caller) Owner() share.Owner {
	if who.account != nil {
		return share.Owner{Account: who.account.AccessKey}
	}
	return share.At(who.session.RemoteAddrPort())
}

// Account returns the caller's access key, or "" if it needs no account.
func (who *Caller) Account() string {
	if who.account == nil {
		return ""
	}
	return who.account.AccessKey
}

// host returns the born host of the caller's messages.
func (who *Caller) host() message.Host {
	if a := who.session.RemoteAddrPort(); a.IsValid() {
		return message.HostFrom(a)
	}
	return message.Host{}
}

// audit logs what an administrator changed.
func (c *state) audit(who *Caller, what string, args ...any) {
	args = append([]any{"code", who.Request.Describe().Code, "peer", who.session.RemoteAddr(), "accessKey", who.accessKey}, args...)
	c.log.Info("admin: "+what, args...)
}
