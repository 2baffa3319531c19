package broker

import (
	"context"
	"errors"
	"net"
	"strconv"
)

// Start listens, opens the store and serves until [Broker.Shutdown]. It waits up to three seconds for registration
// with the name servers, and keeps trying in the background after that.
func Start(ctx context.Context, o *Options) (*Broker, error) {
	o, err := o.awaitStore(ctx)
	if err != nil {
		return nil, err
	}
	port, err := listenGRPC(ctx, o, nil)
	if err != nil {
		return nil, err
	}
	opts := *o
	opts.grpcPort = port
	b, err := start(ctx, &opts, New)
	if err != nil {
		port.close()
	}
	return b, err
}

func start(ctx context.Context, o *Options, open func(context.Context, *Options) (*Broker, error)) (*Broker, error) {
	listeners, err := listen(ctx, o)
	if err != nil {
		return nil, err
	}
	opts := *o
	if err := opts.loadHAKeys(); err != nil {
		return nil, errors.Join(err, closeAll(listeners))
	}
	ha := listenHA(ctx, &opts)
	if tcp, ok := listeners[0].Addr().(*net.TCPAddr); ok {
		opts.Port = tcp.Port
	}
	b, err := open(ctx, &opts)
	if err != nil {
		if ha != nil {
			listeners = append(listeners, ha)
		}
		return nil, errors.Join(err, closeAll(listeners))
	}
	b.addr = listeners[0].Addr()
	if tcp, ok := b.addr.(*net.TCPAddr); ok {
		b.opts.warnUnreachable(tcp.AddrPort().Addr().Unmap(), b.core.Address().Addr)
	}
	if ha != nil {
		b.tasks.Go(func() { b.serveHA(ha) })
	}
	_ = b.serveGRPC(ctx) // only opening the port can fail, and it is open
	for _, l := range listeners {
		b.serving.Enter()
		b.own.Go(func() {
			defer b.serving.Leave()
			if err := b.serve(context.WithoutCancel(ctx), l); err != nil {
				b.opts.Logger.Error("listener stopped", "addr", l.Addr().String(), "err", err)
			}
		})
	}
	b.start.Do(b.startTimers)
	if !b.core.Follows() { // a follower must be free to lead at once
		b.registrar.Await(ctx)
	}
	return b, nil
}

// vipDistance is the distance from the main port down to the VIP port, which clients 4.0 to 4.4 use.
const vipDistance = 2

// listen opens the main port and, if enabled, the VIP port.
func listen(ctx context.Context, o *Options) (listeners []net.Listener, err error) {
	d, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", joinHostPort(d.BindAddress, max(d.Port, 0)))
	if err != nil {
		return nil, err
	}
	if err := d.checkListener(l.Addr()); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if d.VIP && d.Port > vipDistance {
		vip, err := lc.Listen(ctx, "tcp", joinHostPort(d.BindAddress, d.Port-vipDistance))
		if err == nil {
			return []net.Listener{l, vip}, nil
		}
		d.Logger.Warn("cannot open the VIP port: clients 4.0 to 4.4 need vipChannelEnabled=false", "err", err)
	}
	return []net.Listener{l}, nil
}

func closeAll(listeners []net.Listener) error {
	var errs []error
	for _, l := range listeners {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

// Addr returns the host:port that [Start] listens on.
func (b *Broker) Addr() string {
	if b.addr == nil {
		return ""
	}
	return b.addr.String()
}

// Serve handles connections on l and returns nil after [Broker.Shutdown]. If ctx ends first, Serve shuts the broker
// down at once. Serve closes l. It may be called for several listeners; the first call opens the gRPC port, if any,
// and starts registration and the timers. Serve refuses a listener beyond loopback as [Options].NoACL describes.
func (b *Broker) Serve(ctx context.Context, l net.Listener) error {
	if !b.serving.Enter() {
		return errors.Join(ErrClosed, l.Close())
	}
	if err := b.opts.checkListener(l.Addr()); err != nil {
		b.serving.Leave()
		return errors.Join(err, l.Close())
	}
	if tcp, ok := l.Addr().(*net.TCPAddr); ok && b.opts.Port < 0 {
		b.core.SetPort(int32(tcp.Port))
	}
	if err := b.serveGRPC(context.WithoutCancel(ctx)); err != nil {
		b.serving.Leave()
		return errors.Join(err, l.Close())
	}
	b.start.Do(b.startTimers)
	err := b.serve(ctx, l)
	b.serving.Leave()
	if ctx.Err() != nil {
		err = errors.Join(err, b.Shutdown(ctx))
	}
	return err
}

func (b *Broker) serve(ctx context.Context, l net.Listener) error {
	b.opts.Logger.Info("broker listening", "addr", l.Addr().String(), "advertised", host{b}.Identity().Addr)
	return b.front.Server.Serve(ctx, l)
}

func joinHostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
