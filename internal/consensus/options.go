package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/sys/badnews"
	"github.com/rocketstore/rocketstore/internal/text/remedy"
	"github.com/rocketstore/rocketstore/network"
)

// PortOffset is the distance from the port in a member's address up to the port that members talk on.
const PortOffset = 3

// Options are replicated.Options, and what a broker adds to them.
type Options struct {
	Dir, Name, Self, BindAddress string
	Peers                        []string
	Allowed                      []netip.Prefix
	Protection                   network.Protection
	Store                        rocketstore.Options
	ElectionTimeout              time.Duration
	Lead                         func(ctx context.Context, t *Term) error
	Logger                       *slog.Logger

	// Broker is nil for a store without a broker.
	Broker *Broker
	// Findable reports whether clients could find this member if it led. It must not block. A leader for which it stays
	// false hands over to a member for which it is true. Default: no such handover.
	Findable func() bool

	// Tests set these to simulate a hung disk, or another release.
	patience   time.Duration
	beforeWork func(name string)
	release    int
}

// Broker is what a member calls of its broker. Only Answer may block.
type Broker struct {
	// Answer handles what another broker has sent with [Member.Ask]. protected says whether that member has shown credentials.
	Answer func(request []byte, protected bool) (answer []byte)
	// Differs returns the text for the field of that name in the member's status.
	Differs func() string
	// Serves reports whether the broker takes connections now.
	Serves func() bool
	// Forwarded takes over a connection of [Member.DialLeader], and Relayed one of [Member.Relay]. Its RemoteAddr is the client's.
	// Without Relayed, such connections are refused.
	Forwarded, Relayed func(net.Conn)
}

// RulesDiffer is in the text of [Broker].Differs if an account may have other rights on another member.
const RulesDiffer = "its access rules differ"

const minElectionTimeout = 10 * time.Millisecond

func (o *Options) withDefaults() (Options, error) {
	var c Options
	if o != nil {
		c = *o
	}
	c.release = cmp.Or(c.release, release)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, 750*time.Millisecond)
	c.Logger = badnews.Or(c.Logger)
	c.Store.Logger = cmp.Or(c.Store.Logger, c.Logger)
	for i, addr := range c.Peers {
		if _, err := groupAddr(addr, ""); err != nil {
			return c, err
		}
		if slices.Contains(c.Peers[:i], addr) {
			return c, fmt.Errorf("peer %s is listed twice", addr)
		}
	}
	switch {
	case c.Dir == "" || c.Name == "":
		return c, errors.New("a member needs a directory and the name of its group")
	case c.Store.FS != nil || c.Store.ReadOnly || len(c.Store.Tables) > 0:
		return c, remedy.WrongOptions(errors.New("a member does not support Store.FS, Store.ReadOnly or Store.Tables"))
	case c.Store.LockWait != 0:
		return c, storedir.ErrMemberWaits
	case !slices.Contains(c.Peers, c.Self):
		return c, fmt.Errorf("this member's address %q is not among the peers %v", c.Self, c.Peers)
	case c.ElectionTimeout < minElectionTimeout:
		return c, fmt.Errorf("the election timeout is %v, want %v or more", c.ElectionTimeout, minElectionTimeout)
	}
	return c, nil
}

// groupAddr returns the host:port on which the member with an address talks. A non-empty bind replaces the host.
func groupAddr(addr, bind string) (string, error) {
	const maxPort = math.MaxUint16 - PortOffset
	host, text, _ := net.SplitHostPort(addr)
	port, err := strconv.Atoi(text)
	if host == "" || err != nil || port < 1 || port > maxPort {
		return "", fmt.Errorf("invalid member address %q: want HOST:PORT with a port from 1 to %d", addr, maxPort)
	}
	return net.JoinHostPort(cmp.Or(bind, host), strconv.Itoa(port+PortOffset)), nil
}
