package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketstore/rocketstore/broker/internal/meta"
	"github.com/rocketstore/rocketstore/broker/internal/plug"
	"github.com/rocketstore/rocketstore/internal/remoting"
	"github.com/rocketstore/rocketstore/internal/text/properties"
	"github.com/rocketstore/rocketstore/network"
)

// DefaultGRPCPort is the default for Options.GRPCPort.
const DefaultGRPCPort = 8081

// GRPCFront serves the gRPC clients of RocketMQ 5. Only package grpcfront implements it.
type GRPCFront interface{ plug.Front }

// GRPCAddr returns the host:port on which the broker listens for gRPC clients, or "".
func (b *Broker) GRPCAddr() string { return b.grpc.port.Load().addr() }

// GRPCAddr returns the host:port on which the member listens for gRPC clients, or "". A follower passes them to its leader.
func (m *Member) GRPCAddr() string { return m.opts.grpcPort.addr() }

func grpcSettings() []setting {
	port := properties.Port("grpcServerPort", func(o *Options) *int { return &o.GRPCPort })
	port = printedAs("", func(o *Options) bool { return o.GRPCPort == 0 }, port)
	lifetime := properties.Time("grpcSignatureLifetimeSeconds", time.Second, func(o *Options) *time.Duration { return &o.grpcLimits.SignatureLifetime })
	return []setting{
		{Name: port.Name, Get: port.Get, Set: func(o *Options, v string) error {
			if v == "" {
				o.GRPCPort = 0
				return nil
			}
			return port.Set(o, v)
		}},
		properties.Text("grpcBindAddress", func(o *Options) *string { return &o.GRPCBindAddress }),
		properties.Text("grpcEndpoint", func(o *Options) *string { return &o.GRPCEndpoint }),
		properties.Bool("grpcAutoCreateTopicEnable", false, func(o *Options) *bool { return &o.GRPCAutoTopics }),
		properties.Number("grpcMaxPendingBytes", 16<<20, 1<<40, func(o *Options) *int64 { return &o.grpcLimits.MaxPending }),
		{Name: lifetime.Name, Get: lifetime.Get, Set: func(o *Options, v string) error {
			if v == "0" {
				o.grpcLimits.SignatureLifetime = 0
				return nil
			}
			return lifetime.Set(o, v)
		}},
		list("grpcSignatureZones", ",", (*time.Location).String, parseZone, func(o *Options) *[]*time.Location { return &o.grpcLimits.SignatureZones }),
	}
}

func parseZone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("allowed: a list such as UTC,Asia/Shanghai: %w", err)
	}
	return zone, nil
}

func (o *Options) checkGRPC() (errs []error) {
	if o.GRPC == nil && o.GRPCPort != 0 {
		errs = append(errs, errors.New("GRPCPort (grpcServerPort) is set, but this program has no gRPC: set Options.GRPC to grpcfront.New()"))
	}
	if o.GRPCPort > 65535 {
		errs = append(errs, fmt.Errorf("gRPC port %d is above 65535", o.GRPCPort))
	}
	if _, err := netip.ParseAddr(o.GRPCBindAddress); err != nil && o.GRPCBindAddress != "" && !hostName.MatchString(o.GRPCBindAddress) {
		errs = append(errs, fmt.Errorf("grpcBindAddress %q: want an IP address or a host name, without a port", o.GRPCBindAddress))
	}
	if _, ok := o.fixedEndpoint(); !ok && o.GRPCEndpoint != "" {
		errs = append(errs, fmt.Errorf("grpcEndpoint %q: want one HOST:PORT that clients can connect to", o.GRPCEndpoint))
	}
	return errs
}

func (o *Options) fixedEndpoint() (_ meta.Endpoint, ok bool) {
	host, digits, _ := net.SplitHostPort(o.GRPCEndpoint)
	port, err := strconv.ParseUint(digits, 10, 16)
	ip, _ := netip.ParseAddr(host)
	e := meta.Endpoint{Host: host, Port: uint16(port)}
	if err != nil || port == 0 {
		return e, false
	}
	specificIP := ip.IsValid() && !ip.IsUnspecified()
	return e, specificIP || hostName.MatchString(host)
}

// grpcPort is an open gRPC port. Nil means that gRPC is off.
type grpcPort struct {
	plug.Port
	public meta.Endpoint
}

func (p *grpcPort) addr() string {
	if p == nil {
		return ""
	}
	return p.Addr().String()
}

func (p *grpcPort) endpoint() meta.Endpoint {
	if p == nil {
		return meta.Endpoint{}
	}
	return p.public
}

func (p *grpcPort) close() {
	if p != nil {
		p.Close()
	}
}

// listenGRPC opens the gRPC port, if the options ask for one.
func listenGRPC(ctx context.Context, opts *Options, relay func(context.Context, net.Conn) error) (p *grpcPort, err error) {
	o, err := opts.withDefaults()
	if err != nil || o.GRPC == nil {
		return nil, err
	}
	po := &plug.PortOptions{Host: cmp.Or(o.GRPCBindAddress, o.BindAddress), Port: max(o.GRPCPort, 0), MaxConns: o.MaxConns, Relay: relay, Logger: o.Logger}
	if err := o.setGRPCEncryption(po); err != nil {
		return nil, optionsError([]error{err})
	}
	port, err := o.GRPC.Listen(ctx, po)
	if err != nil {
		return nil, fmt.Errorf("gRPC port (grpcServerPort): %w", err)
	}
	bound := port.Addr()
	if err := o.checkListener(bound); err != nil {
		port.Close()
		return nil, err
	}
	public, fixed := o.fixedEndpoint()
	if !fixed {
		public = meta.Endpoint{Host: o.AdvertisedIP, Port: uint16(bound.Port)}
		if po.Host != o.BindAddress && !bound.IP.IsUnspecified() {
			public.Host = bound.IP.String()
		}
	}
	public.TLS = po.TLS != nil
	o.Logger.Info("gRPC listening", "addr", port.Addr().String(), "advertised", joinHostPort(public.Host, int(public.Port)))
	return &grpcPort{port, public}, nil
}

// setGRPCEncryption applies the TLS settings. Most gRPC clients encrypt by default, so the port is permissive even without
// a certificate.
func (o *Options) setGRPCEncryption(po *plug.PortOptions) error {
	t := o.TLS
	if mode, _ := remoting.TLSModeOf(&t, remoting.TLSPermissive); mode == remoting.TLSPermissive { // checkAccess has reported errors
		t.Mode = "permissive"
	}
	if o.TLS == (network.TLS{}) {
		po.TLS = sync.OnceValues(func() (*tls.Config, error) { // making a key takes longer than all the rest of a start
			s, err := remoting.ServerTLSOf(&t, nil)
			return s.Config, err
		})
		return nil
	}
	s, err := remoting.ServerTLSOf(&t, o.Logger)
	po.OnlyTLS = s.Mode == remoting.TLSEnforcing
	if s.Mode != remoting.TLSDisabled {
		po.TLS = func() (*tls.Config, error) { return s.Config, nil }
	}
	return err
}

// grpcService is a broker's use of a gRPC port.
type grpcService struct {
	port atomic.Pointer[grpcPort]

	begin sync.Once // sets the fields below
	err   error
	stop  func(context.Context)
}

// serveGRPC starts to serve gRPC clients, once. It opens the port unless Start or the member has done so.
func (b *Broker) serveGRPC(ctx context.Context) error {
	g, o := &b.grpc, &b.opts
	g.begin.Do(func() {
		p := o.grpcPort
		if p == nil && o.GRPC != nil {
			p, g.err = listenGRPC(ctx, o, nil)
		}
		g.port.Store(p)
		if p == nil || b.core.Follows() {
			return
		}
		g.stop = p.Serve(b.ctx, &plug.Broker{
			Core: b.core, Self: p.public, Fixed: o.GRPCEndpoint != "", InBrokerGroup: b.inBrokerGroup, AutoTopics: o.GRPCAutoTopics,
			Sites: b.registrar.Sites, ClientTLS: o.NameServerTLS, Limits: o.grpcLimits,
		})
	})
	return g.err
}

// stopGRPC finishes the calls of gRPC clients. A member keeps its port.
func (b *Broker) stopGRPC(ctx context.Context) {
	b.grpc.begin.Do(func() {})
	if !b.inBrokerGroup {
		b.grpc.port.Load().close()
	}
	if b.grpc.stop != nil {
		b.grpc.stop(ctx)
	}
}
