// Package ownaddr finds this machine's addresses, and waits for a server's own DNS name. In Kubernetes, a pod starts before
// its name exists, or while the name still leads to the previous pod.
package ownaddr

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/sys/wait"
)

// ErrNotYet marks the errors that a change in DNS may cure.
var ErrNotYet = errors.New("the name does not lead to this machine")

const retryEvery, logEvery = 500 * time.Millisecond, 30 * time.Second

// Await repeats try while it fails with [ErrNotYet] or a failed lookup, and logs why. It gives up when ctx ends.
func Await(ctx context.Context, log *slog.Logger, try func() error) error {
	for logged := (time.Time{}); ; {
		err := try()
		if _, lookup := errors.AsType[*net.DNSError](err); !lookup && !errors.Is(err, ErrNotYet) {
			return err
		}
		if log != nil && ctx.Err() == nil && time.Since(logged) >= logEvery {
			logged = time.Now()
			log.Warn("the member is waiting", "for", "its own DNS name", "err", err)
		}
		if !wait.For(ctx, retryEvery) {
			return fmt.Errorf("%w while the member waited for its own DNS name: %w", ctx.Err(), err)
		}
	}
}

// Bindable returns an address of host on which this machine can listen, preferably IPv4. It returns an IP address unchanged.
func Bindable(ctx context.Context, host string) (string, error) {
	if _, err := netip.ParseAddr(host); err == nil {
		return host, nil
	}
	if strings.ContainsAny(host, ":/ ") || strings.Trim(host, "0123456789.") == "" { // waiting would not help
		return "", fmt.Errorf("cannot listen on %q: want an IP address or a host name", host)
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return "", err
	}
	for _, v4 := range []bool{true, false} {
		for _, ip := range ips {
			if ip = ip.Unmap(); ip.Is4() != v4 {
				continue
			}
			var l net.Listener
			if l, err = new(net.ListenConfig).Listen(ctx, "tcp", netip.AddrPortFrom(ip, 0).String()); err == nil {
				return ip.String(), l.Close()
			}
		}
	}
	return "", fmt.Errorf("%s: %w: %w", host, ErrNotYet, err)
}

// localAddresses returns the addresses of this machine, or none if the system does not list them.
func localAddresses() (ips []netip.Addr) {
	addrs, _ := net.InterfaceAddrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			ips = append(ips, p.Addr())
		}
	}
	return ips
}

// Preferred returns the first address that other machines may reach, preferably IPv4, or else 127.0.0.1.
func Preferred() netip.Addr {
	ips := slices.DeleteFunc(localAddresses(), func(ip netip.Addr) bool { return !ip.IsGlobalUnicast() })
	if len(ips) == 0 {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return ips[max(slices.IndexFunc(ips, netip.Addr.Is4), 0)]
}

// IsLocal reports whether ip belongs to this machine.
func IsLocal(ip netip.Addr) bool { return ip.IsLoopback() || slices.Contains(localAddresses(), ip) }
