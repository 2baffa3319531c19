package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/rocketstore/rocketstore"
	"github.com/rocketstore/rocketstore/internal/engine/storedir"
	"github.com/rocketstore/rocketstore/internal/wire/ownaddr"
	"github.com/rocketstore/rocketstore/internal/wire/protect"
	"github.com/rocketstore/rocketstore/network"
)

// forMember returns the options of the Broker that a member runs. The addresses default to its entry in Peers.
func (o *Options) forMember(ctx context.Context) (Options, error) {
	d := *cmp.Or(o, &Options{})
	var errs []error
	if d.Name == "" {
		errs = append(errs, errors.New("the members of a group need one name (brokerName)"))
	}
	if d.ID != 0 {
		errs = append(errs, errors.New("a group assigns brokerId itself: remove the setting"))
	}
	if d.Store.LockWait != 0 { // before the ports, which the old process may still have
		errs = append(errs, storedir.ErrMemberWaits)
	}
	if d.restrictsClients() && d.HAProtection == (network.Protection{}) {
		errs = append(errs, errors.New("the group's port would bypass the access rules, hook or TLS of the client port: "+protect.Advice))
	}
	if len(errs) > 0 {
		return d, optionsError(errs)
	}
	if err := d.loadHAKeys(); err != nil {
		return d, err
	}
	if err := ownaddr.Await(ctx, d.Logger, func() error { return d.takeOwnAddress(ctx) }); err != nil {
		return d, optionsError([]error{err})
	}
	d.Peers, d.SyncMaster, d.Store.Sync = nil, false, rocketstore.SyncGroup // every send waits for a majority's disks
	d, err := d.withDefaults()
	if err == nil {
		err = ownaddr.Await(ctx, d.Logger, func() error { return d.resolveOwnNames(ctx) })
	}
	return d, err
}

// resolveOwnNames looks the member's addresses up, so that it can take the lead while DNS fails.
func (o *Options) resolveOwnNames(ctx context.Context) error {
	bind, err := ownaddr.Bindable(ctx, o.BindAddress)
	if err == nil {
		o.BindAddress = bind
		o.knownIP, err = resolve(ctx, o.AdvertisedIP)
	}
	return err
}

// takeOwnAddress sets Self, and from it the addresses that are not set.
func (o *Options) takeOwnAddress(ctx context.Context) error {
	var own, names []string
	for _, peer := range o.Peers {
		host, port, err := splitPeer(peer)
		if err != nil {
			return err
		}
		portFits := o.Port == 0 || o.Port == port
		switch {
		case peer == o.Self, o.Self == "" && portFits && o.isOwnHost(ctx, host):
			own = append(own, peer)
		case portFits && hostName.MatchString(host):
			names = append(names, host)
		}
	}
	switch own = slices.Compact(own); {
	case len(own) == 0 && o.Self != "":
		return fmt.Errorf("this member's address %s is not among the peers %v", o.Self, o.Peers)
	case len(own) == 0 && len(names) > 0:
		return fmt.Errorf("for each of the peers %v, %w: check DNS, or name this broker's entry with Self (--self)", names, ownaddr.ErrNotYet)
	case len(own) != 1:
		return fmt.Errorf("%d of the peers %v match this broker's address and port, want 1: name its entry with Self (--self)", len(own), o.Peers)
	}
	host, port, _ := splitPeer(own[0])
	if o.Port != 0 && o.Port != port {
		return fmt.Errorf("the port is set to %d, but this member's address is %s", max(o.Port, 0), own[0])
	}
	o.Self, o.Port, o.BindAddress, o.AdvertisedIP = own[0], port, cmp.Or(o.BindAddress, host), cmp.Or(o.AdvertisedIP, host)
	return nil
}

func splitPeer(peer string) (host string, port int, err error) {
	host, text, _ := net.SplitHostPort(peer)
	if port, err = strconv.Atoi(text); err != nil || host == "" || port < 1 {
		return "", 0, fmt.Errorf("invalid peer %q: want HOST:PORT", peer)
	}
	return host, port, nil
}

// isOwnHost reports whether a host is the advertised or the bound one. Without those, any address of the machine counts.
func (o *Options) isOwnHost(ctx context.Context, host string) bool {
	if host == o.AdvertisedIP || host == o.BindAddress {
		return true
	}
	ip, err := resolve(ctx, host)
	if err != nil {
		return false // another member's name may not exist yet
	}
	if bound, err := resolve(ctx, cmp.Or(o.BindAddress, o.AdvertisedIP, "0.0.0.0")); err == nil && !bound.IsUnspecified() {
		return ip == bound
	}
	return ownaddr.IsLocal(ip)
}
