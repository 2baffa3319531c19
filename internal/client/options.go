package client

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/rocketstore/rocketstore/network"
)

// ErrOptions is matched by all errors about invalid options.
var ErrOptions = errors.New("client options")

// DefaultInstance is a placeholder. The client replaces it with a name made of the process id and the time.
const DefaultInstance = "DEFAULT"

func withDefaults(o *network.ClientOptions) (network.ClientOptions, error) {
	var d network.ClientOptions
	if o != nil {
		d = *o
	}
	var errs []error
	if len(d.NameServers) == 0 && d.AddressServer == "" {
		errs = append(errs, ErrNoNameServer)
	}
	for _, addr := range d.NameServers {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			errs = append(errs, fmt.Errorf("NameServers: %w", err))
		}
	}
	for _, v := range []struct {
		name string
		n    int64
	}{
		{"RouteEvery", int64(d.RouteEvery)},
		{"HeartbeatEvery", int64(d.HeartbeatEvery)},
		{"CallTimeout", int64(d.CallTimeout)},
		{"MaxBody", int64(d.MaxBody)},
	} {
		if v.n < 0 {
			errs = append(errs, fmt.Errorf("%s is negative", v.name))
		}
	}
	d.NameServers = slices.Clone(d.NameServers)
	d.RouteEvery = cmp.Or(d.RouteEvery, 30*time.Second)
	d.HeartbeatEvery = cmp.Or(d.HeartbeatEvery, 30*time.Second)
	d.CallTimeout = cmp.Or(d.CallTimeout, 3*time.Second)
	d.MaxBody = cmp.Or(d.MaxBody, 64<<20)
	d.Logger = cmp.Or(d.Logger, slog.New(slog.DiscardHandler))
	if !d.IP.IsValid() {
		d.IP = localIP()
	}
	if d.InstanceName = cmp.Or(d.InstanceName, DefaultInstance); d.InstanceName == DefaultInstance && !d.KeepInstanceName {
		d.InstanceName = strconv.Itoa(os.Getpid()) + "#" + strconv.FormatInt(time.Now().UnixNano(), 10)
	}
	if err := errors.Join(errs...); err != nil {
		return d, fmt.Errorf("%w: %w", ErrOptions, err)
	}
	return d, nil
}

// idOf returns ip@instance[@unit].
func idOf(o *network.ClientOptions) string {
	id := o.IP.String() + "@" + o.InstanceName
	if o.Unit != "" {
		id += "@" + o.Unit
	}
	return id
}

// localIP returns the address to use in ids. Nothing binds to it.
func localIP() netip.Addr {
	fallback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return fallback
	}
	var six netip.Addr
	for _, a := range addrs {
		p, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		switch ip := p.Addr().Unmap(); {
		case ip.IsLoopback() || ip.IsLinkLocalUnicast():
		case ip.Is4():
			return ip
		case !six.IsValid():
			six = ip
		}
	}
	if six.IsValid() {
		return six
	}
	return fallback
}
