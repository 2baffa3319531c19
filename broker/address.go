package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/rocketstore/rocketstore/internal/wire/ownaddr"
)

// hostName matches a DNS name. Its last label is not a number, so a mistyped IP address does not match.
var hostName = regexp.MustCompile(`^([\w-]+\.)*[\w-]*[A-Za-z][\w-]*\.?$`)

// advertised returns the IP address or host name that clients connect to.
func (o *Options) advertised() (string, error) {
	text := cmp.Or(o.AdvertisedIP, o.BindAddress)
	ip, err := netip.ParseAddr(text)
	switch {
	case hostName.MatchString(text):
		return text, nil
	case err != nil:
		return "", fmt.Errorf("advertised address %q (brokerIP1) is not an IP address or a host name", text)
	case ip.IsUnspecified() && o.AdvertisedIP == "" && o.bindSetting == text: // RocketMQ's default, with its meaning
		return ownaddr.Preferred().String(), nil
	case ip.IsUnspecified():
		return "", fmt.Errorf("clients cannot connect to %s: set the address to advertise (brokerIP1)", text)
	}
	return ip.String(), nil
}

// refreshTimeout is how long a lookup may delay a member's change of role.
const refreshTimeout = 200 * time.Millisecond

// resolveAdvertised returns the address for records and message ids. If DNS fails, a member uses the one from its start.
func (o *Options) resolveAdvertised(ctx context.Context) (netip.Addr, error) {
	if o.knownIP.IsValid() {
		ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
		ip, _ := resolve(ctx, o.AdvertisedIP)
		return cmp.Or(ip, o.knownIP), nil
	}
	ip, err := resolve(ctx, o.AdvertisedIP)
	if err != nil {
		return ip, fmt.Errorf("%w: brokerIP1: %w: give an IP address, or a name that this machine can resolve", ErrOptions, err)
	}
	return ip, nil
}

// resolve returns the address of a host. It prefers IPv4, which 3.1 requires.
func resolve(ctx context.Context, host string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip, nil
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	i := slices.IndexFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() })
	return ips[max(i, 0)].Unmap(), nil
}

// warnUnreachable logs each advertised address that does not lead to the listener. A proxy may connect the two, so the
// broker still starts. It does not listen more widely by itself.
func (o *Options) warnUnreachable(bound, advertised netip.Addr) {
	check := func(name string, ip netip.Addr) {
		if bound.IsUnspecified() || ip.Unmap() == bound {
			return
		}
		// An address of another machine may be a port mapping, but those do not reach the loopback interface.
		if bound.IsLoopback() || ownaddr.IsLocal(ip) {
			o.Logger.Warn("the broker does not listen on the address that it advertises: add --bind 0.0.0.0 or bindAddress=0.0.0.0",
				name, ip.String(), "bindAddress", bound.String())
		}
	}
	check("brokerIP1", advertised)
	if ha, err := netip.ParseAddr(o.advertisedHA); err == nil && o.HA && ha != advertised {
		check("brokerIP2", ha)
	}
	for _, addr := range o.NameServers {
		host, _, _ := net.SplitHostPort(addr)
		if ip, _ := netip.ParseAddr(host); advertised.IsLoopback() && !ip.IsLoopback() && host != "localhost" {
			o.Logger.Warn("only clients on this machine can reach the broker: for others, set --bind and --advertise (bindAddress, brokerIP1)",
				"brokerIP1", o.AdvertisedIP, "nameServer", addr)
			return
		}
	}
}
