package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/remote"
	"github.com/rocketstore/rocketstore/internal/assembly"
	"github.com/rocketstore/rocketstore/internal/service/statesync"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/network"
	"github.com/rocketstore/rocketstore/replica"
)

// loadHAKeys reads the files of HAProtection once, so that a member does not need them at a failover.
func (o *Options) loadHAKeys() (err error) {
	if o.haKeys == nil {
		o.haKeys, err = protect.Load(o.HAProtection, o.Logger)
	}
	return optionsError([]error{err})
}

// maxFollowers limits the connections to the HA port.
const maxFollowers = 64

// followers lists the running transfers.
type followers struct {
	mu   sync.Mutex // also guards the entries
	list []*remote.Follower
}

func (f *followers) locked(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// Followers returns the connected followers, oldest first.
func (h host) Followers() (all []remote.Follower) {
	h.followers.locked(func() {
		for _, f := range h.followers.list {
			all = append(all, *f)
		}
	})
	return all
}

// fillHA asks for the HA port if the options guard it. Outside a group, those options can mean no other port.
func (o *Options) fillHA() {
	guarded := len(o.HAAllowed) > 0 || o.HAProtection != network.Protection{}
	inGroup := len(o.Peers) > 0 || o.Self != ""
	if guarded && !inGroup && !o.noHA {
		o.HA = true
	}
}

// listenHA opens the HA port and records the outcome in o.HA and o.HAPort. It returns nil if the port stays closed.
func listenHA(ctx context.Context, o *Options) net.Listener {
	d, _ := o.filled() // New reports invalid options
	if !d.HA {
		return nil
	}
	o.HA, o.noHA = false, true
	if d.restrictsClients() && len(d.HAAllowed) == 0 && d.HAProtection == (network.Protection{}) {
		d.Logger.Warn("the HA port stays closed, because it would bypass the protection of the client port: set haSecretFile, haTLSDir or haAllowedAddresses to open it")
		return nil
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", joinHostPort(d.BindAddress, d.HAPort))
	if err != nil {
		d.Logger.Warn("cannot open the HA port, so this broker cannot be followed: set another haListenPort", "err", err)
		return nil
	}
	o.HA, o.noHA, o.HAPort = true, false, l.Addr().(*net.TCPAddr).Port
	return l
}

// serveHA feeds the followers that connect to l, until the broker stops.
func (b *Broker) serveHA(l net.Listener) {
	(*assembly.Store)(b.store).Retention().Readers.Expected.Store(true)
	b.opts.Logger.Info("HA port listening", "addr", l.Addr().String(), "protected", b.opts.haKeys != nil)
	b.tasks.Go(func() {
		<-b.ctx.Done()
		_ = l.Close() // ends Accept
	})
	var refusals protect.Refusals
	slots := make(chan struct{}, maxFollowers)
	protect.AcceptAll(b.ctx, l, b.opts.Logger, "cannot accept a follower", func(conn net.Conn) {
		b.tasks.Go(func() {
			if err := b.admitFollower(conn, slots); err != nil && b.ctx.Err() == nil && !errors.Is(err, io.EOF) {
				refusals.Log(b.opts.Logger, "HA", conn.RemoteAddr(), err)
			}
			_ = conn.Close()
		})
	})
}

// admitFollower feeds a follower, or returns why it is refused. Only a caller with the right credentials takes a slot.
func (b *Broker) admitFollower(conn net.Conn, slots chan struct{}) error {
	if _, ok := protect.Allows(b.opts.HAAllowed, conn); !ok {
		return errors.New("the follower is not in haAllowedAddresses")
	}
	if b.opts.haKeys != nil {
		secured, protected, err := protect.Accept(b.ctx, b.opts.haKeys, conn)
		if err != nil {
			return err
		}
		if !protected {
			return fmt.Errorf("%w; a RocketMQ slave cannot use this port", protect.ErrMissing)
		}
		conn = secured
	}
	select {
	case slots <- struct{}{}:
		b.feed(conn)
		<-slots
		return nil
	default:
		return errors.New("too many connections")
	}
}

func (b *Broker) feed(conn net.Conn) {
	all, f := &b.followers, &remote.Follower{Addr: conn.RemoteAddr().String(), Since: time.Now()}
	err := replica.Feed(b.ctx, b.store, conn, &replica.FeedOptions{
		Started: func(offset int64) {
			b.opts.Logger.Info("follower connected", "peer", f.Addr, "offset", offset)
			all.locked(func() { f.From, all.list = offset, append(all.list, f) })
		},
		Acknowledged: func(offset int64) { all.locked(func() { f.Acknowledged = offset }) },
	})
	all.locked(func() {
		all.list = slices.DeleteFunc(all.list, func(other *remote.Follower) bool { return other == f })
	})
	if b.ctx.Err() == nil && !errors.Is(err, statesync.ErrSent) {
		b.opts.Logger.Warn("follower disconnected", "peer", f.Addr, "err", err)
	}
}

// asksForHA makes a setting open the HA port too. So the settings of a RocketMQ master keep its slaves.
func asksForHA(s setting) setting {
	return then(s, func(o *Options) { o.HA = o.HA || !o.noHA })
}

// parseNetwork reads an item of haAllowedAddresses.
func parseNetwork(word string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(word); err == nil {
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	p, err := netip.ParsePrefix(word)
	if err != nil {
		return p, fmt.Errorf("%q is not an IP address or a network such as 10.0.3.0/24", word)
	}
	return p, nil
}
