package replicated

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
)

// PortOffset is the distance from the port in a member's address up to the port that members talk on.
const PortOffset = 3

// Options configure a [Member]. Dir, Name, Peers and Self are required.
type Options struct {
	// Dir is the store directory. It is created if necessary.
	Dir string
	// Name is the name of the group.
	Name string
	// Peers holds the host:port of all members, the same list everywhere. Once the group exists, the list only serves to
	// find it; [Add] and [Remove] change the members.
	Peers []string
	// Self is this member's entry in Peers.
	Self string
	// BindAddress is the host to listen on and to connect from. Default: the host of Self.
	BindAddress string
	// Allowed lists the networks that may connect. Default: all.
	Allowed []netip.Prefix
	// Protection makes the member encrypt its connections and require credentials. A running group gets it by a restart of
	// one member after the other; see [ProtectionState]. Without it, a member listens only on loopback.
	Protection Protection
	// Store holds the store's options. A new member takes unset sizes, the dialect and the delay levels from the group.
	// FS, ReadOnly and LockWait are not supported; instead of Tables, use [Term.LoadTable].
	Store rocketstore.Options
	// ElectionTimeout is how long a leader may be silent. A failover takes one to three times as long. Default 750 ms.
	ElectionTimeout time.Duration
	// Lead is called each time this member becomes the leader, and must return soon after ctx ends. An error other than
	// [ErrNotLeader] before that stops the member.
	Lead func(ctx context.Context, t *Term) error
	// Logger receives elections, changes of members and failures. Default: only errors, to [slog.Default].
	Logger *slog.Logger
	// Findable reports whether clients could find this member if it led. It must not block. A leader for which it stays
	// false hands over to a member for which it is true. Default: no such handover.
	Findable func() bool
	// Relayed takes over each connection that a follower passes on with [Member.Relay]. Its RemoteAddr is the client's.
	// Relayed must not block. Default: such connections are refused.
	Relayed func(net.Conn)

	// Tests set these to simulate a hung disk.
	patience   time.Duration
	beforeWork func(name string)

	kinds []string // of change that the member can apply; tests set their own
}

const minElectionTimeout = 10 * time.Millisecond

func (o *Options) withDefaults() (Options, error) {
	var c Options
	if o != nil {
		c = *o
	}
	if c.kinds == nil {
		c.kinds = knownKinds()
	}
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
