package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketstore/rocketstore/internal/remoting"
)

// ErrOptions is matched by all errors about invalid options.
var ErrOptions = errors.New("client options")

// DefaultInstance is a placeholder. The client replaces it with a name made of the process id and the time.
const DefaultInstance = "DEFAULT"

// Options configure a [Client]. NameServers or AddressServer is required. Other zero fields select their defaults.
type Options struct {
	// NameServers lists the host:port of each name server. Java: namesrvAddr; see [ParseNameServers].
	NameServers []string
	// AddressServer is the URL of a page that lists the name servers. The client reads it at startup and every two minutes.
	// Java: rocketmq.namesrv.domain.
	AddressServer string
	// InstanceName distinguishes clients on one machine. Default: the process id and the time. A non-empty Unit is appended
	// to the client id. Java: instanceName, unitName.
	InstanceName, Unit string
	// KeepInstanceName keeps the name DEFAULT, so that a broadcast consumer finds its offsets after a restart.
	KeepInstanceName bool
	// IP is the address used in client and message ids. Default: the first non-loopback address, or 127.0.0.1.
	IP netip.Addr
	// Namespace is a prefix for topics and groups, as in NS%T. Java: namespace.
	Namespace string

	// RouteEvery and HeartbeatEvery are the intervals of route refreshes and heartbeats. Default 30 s each. A newly
	// discovered broker gets a heartbeat at once. Java: pollNameServerInterval, heartbeatBrokerInterval.
	RouteEvery, HeartbeatEvery time.Duration
	// CallTimeout limits each internal request, such as a route lookup. Default 3 s. Java: mqClientApiTimeout.
	CallTimeout time.Duration

	// TLS, if not nil, encrypts every connection. Java: tls.enable.
	TLS *tls.Config
	// Credentials, if not nil, sign every request. Java: AclClientRPCHook.
	Credentials *Credentials
	// Hooks are called in order for every request and response. Java: RPCHook.
	Hooks []RPCHook
	// Dial makes a connection. Default: TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// ConnectTimeout limits connecting. Default 3 s.
	ConnectTimeout time.Duration
	// Idle is the time without traffic after which a connection is closed. Default 120 s.
	Idle time.Duration
	// MaxAsync and MaxOneway limit such requests in flight. Default 65 535 each. Java: com.rocketmq.remoting.clientAsyncSemaphoreValue,
	// com.rocketmq.remoting.clientOnewaySemaphoreValue.
	MaxAsync, MaxOneway int
	// SocketBuffer is the size of each socket's buffers, bytes. Default: the system's. Java: com.rocketmq.remoting.socket.sndbuf.size.
	SocketBuffer int
	// MaxBody limits the decompressed size of a received body, in bytes. Default 64 MiB.
	MaxBody int
	// Logger receives route changes and errors, never a line per message. Default: discard.
	Logger *slog.Logger
}

// Credentials sign requests for a broker that checks them.
type Credentials = remoting.Credentials

// RPCHook observes a client's requests. Its methods may be called from many goroutines.
type RPCHook interface {
	// BeforeRequest may change the request's fields; it is signed afterwards.
	BeforeRequest(addr string, req *remoting.Command)
	// AfterResponse is called for each response.
	AfterResponse(addr string, req, resp *remoting.Command)
}

// ParseNameServers splits a list of host:port separated by semicolons, commas or white space.
func ParseNameServers(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(";, \t\r\n", r) })
}

func (o *Options) withDefaults() (Options, error) {
	var d Options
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
	if slices.Contains(d.Hooks, nil) {
		errs = append(errs, errors.New("a hook is nil"))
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

// id returns ip@instance[@unit].
func (o *Options) id() string {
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
